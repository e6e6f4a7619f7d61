//! Reading through a mount: contents, sizes, read-ahead, and slow or remote sources.

mod ahead;
mod files;
mod hanging;
mod listings;
mod sizes;
mod tiered;
mod whole_copies;
