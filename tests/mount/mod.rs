//! Reading through a mount: contents, sizes, read-ahead, and slow or remote sources.

mod ahead;
mod cut_copies;
mod downloads;
mod estimates;
mod files;
mod hanging;
mod listings;
mod log_ends;
mod sizes;
mod tiered;
mod whole_copies;
