//! Reading sources that are damaged, incomplete or unusual.

mod cases;
mod forensics;
mod hidden;
mod huge_batches;
mod segments;
mod suspects;
mod too_large;
mod unreadable;
