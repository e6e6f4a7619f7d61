//! Commands that examine a source and change nothing: `verify`, `diff` and `manifest`.

mod auditing;
mod diff;
mod manifest;
mod start;
mod verify;
mod verify_sources;
