//! Commands as people type them, and files as they have them. kcat, jq, `date` and Python say what is right.
//!
//! | module | content |
//! |---|---|
//! | `encodings` | text files with a byte-order mark |
//! | `first_tries` | the lines of `first-tries.txt`, on a real broker |
//! | `hints` | the first mistakes of a new user |
//! | `reading` | patterns, `head`, `--count`, tables and times |
//! | `reports` | reports as JSON |
//! | `rules` | wrong command lines that no table knows |
//! | `short_answers` | answers that lack records, or may |
//! | `writing` | documents, keys and the exports of other tools |
//! | `brokers` | deleted records, kcat's own exports, and a log shipper |

mod brokers;
mod encodings;
mod first_tries;
mod hints;
mod reading;
mod reports;
mod rules;
mod short_answers;
mod writing;
