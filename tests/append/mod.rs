//! Appending records to a data directory, with and without a mount.

mod crash;
mod faults;
mod guards;
mod inputs;
mod kill;
mod lock;
mod losses;
mod mount;
mod without_mount;
