//! Limits the bytes that one request of a mount downloads before it answers (`download_limit`).

use std::sync::atomic::{AtomicU64, Ordering};

use indicatif::HumanBytes;

/// Names the files that need no long download.
pub(crate) const CHEAP_PATHS: &str = "Read a part, such as tail-100, by-offset/A..B.jsonl or by-time/last-15m...jsonl, \
    or stream the log with `cat log | PROGRAM`";

/// The downloads of one request.
#[derive(Debug)]
pub(super) struct Allowance {
    limit_bytes: u64,
    spent_bytes: AtomicU64,
    /// The probable total, if the cache has none of the rest.
    expected_bytes: AtomicU64,
}

/// A request needs a larger download than `download_limit`.
#[derive(Debug, Clone, Copy, thiserror::Error)]
#[error("the answer needs a download of {} than download_limit ({}). {CHEAP_PATHS}", self.amount(), HumanBytes(self.limit_bytes))]
pub struct OverLimit {
    limit_bytes: u64,
    /// `None` if the request has found out by downloading.
    expected_bytes: Option<u64>,
}

impl Allowance {
    pub(super) const fn new(limit_bytes: u64) -> Self {
        Self { limit_bytes, spent_bytes: AtomicU64::new(0), expected_bytes: AtomicU64::new(0) }
    }

    pub(super) fn expect(&self, rest_bytes: u64) {
        let total = rest_bytes.saturating_add(self.spent_bytes.load(Ordering::Relaxed));
        self.expected_bytes.store(total, Ordering::Relaxed);
    }

    /// A request doesn't choose the size of a fetch, so the one that crosses the limit is still allowed.
    pub(super) fn spend(&self, bytes: u64) -> Result<(), OverLimit> {
        let limit_bytes = self.limit_bytes;
        let expected_bytes = self.expected_bytes.load(Ordering::Relaxed);
        if expected_bytes > limit_bytes {
            return Err(OverLimit { limit_bytes, expected_bytes: Some(expected_bytes) });
        }
        if self.spent_bytes.fetch_add(bytes, Ordering::Relaxed) > limit_bytes {
            return Err(OverLimit { limit_bytes, expected_bytes: None });
        }
        Ok(())
    }
}

impl OverLimit {
    fn amount(&self) -> String {
        match self.expected_bytes {
            Some(bytes) => format!("about {}, which is more", HumanBytes(bytes)),
            None => "more".to_owned(),
        }
    }
}
