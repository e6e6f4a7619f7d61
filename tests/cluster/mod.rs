//! A live cluster as the source, with a fake broker. `simulated` and `brokers` have more such tests.

mod fetched;
mod groups;
mod writes;
