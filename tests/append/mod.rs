//! Appending records to a data directory, with and without a mount.

mod copy;
mod crash;
mod faults;
mod formulas;
mod guards;
mod inputs;
mod interruptions;
mod kill;
mod lock;
mod losses;
mod meanings;
mod mount;
mod topics;
mod without_mount;
