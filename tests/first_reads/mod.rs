//! Whole topics, read once as people type it. A model and kcat say what is right.

mod alike;
mod long;
mod topic;
