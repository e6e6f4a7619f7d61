//! Reading sources that are damaged, incomplete or unusual.

mod completeness;
mod forensics;
mod huge_batches;
mod leftovers;
mod segments;
mod suspects;
mod too_large;
mod unreadable;
