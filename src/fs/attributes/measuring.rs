//! Finds the exact size of a file while a program waits for it.

use std::cell::LazyCell;
use std::time::{Duration, Instant};

use crate::caller::Caller;
use crate::fs::attributes::estimates;
use crate::fs::attributes::forecast::Forecast;
use crate::fs::attributes::profiles::Sampling;
use crate::fs::call::Call;
use crate::fs::content::opening;
use crate::fs::error::FsError;
use crate::fs::gaps;
use crate::fs::log_ends::program::is_named_tail;
use crate::fs::metrics::requests::{Requests, WaitsFor};
use crate::fs::mounted::Fs;
use crate::fs::names::node::{AllItem, Item, Node};
use crate::fs::names::paths::path_of;
use crate::fs::open_files::handles::Content;
use crate::fs::open_files::measuring::Measurable;
use crate::log::retry::retry_if_overtaken;
use crate::view::scope::Effort;

/// How much more of a file is downloaded after its caller has gone, at most.
const DOWNLOAD_STEP: u64 = 4 << 20;
/// A download of this size is worth some samples, to tell how long it will be.
const LONG_DOWNLOAD: u64 = 4 * DOWNLOAD_STEP;
/// A larger download is logged at once, and not only after `measure_wait`.
const HUGE_DOWNLOAD: u64 = 1 << 30;
const REPORT_INTERVAL: Duration = Duration::from_millis(500);

/// A program's request for the exact size of a file.
pub(super) struct SizeRequest<'a> {
    pub(super) fs: &'a Fs,
    pub(super) call: &'a Call<'a>,
    pub(super) node: &'a Node,
    pub(super) caller: &'a Caller,
    pub(super) ino: u64,
}

impl SizeRequest<'_> {
    /// Finds the size, however long that takes.
    pub(super) fn answer(&self) -> Result<Option<u64>, FsError> {
        let Self { fs, call, node, caller, ino, .. } = *self;
        let handles = &fs.open_files.handles;
        let open = match node {
            _ if fs.names.inodes.opens(ino) == 0 => None,
            // These files may grow, so their contents are renewed. The measurement must not pin their segments either.
            Node::Of(_, Item::Records(_) | Item::Dump(_)) | Node::OfAll(_, AllItem::Records(_)) => {
                fs.contents.shared_file(call, handles, node)?
            }
            _ => handles.content_of(|handle| handle.ino == ino),
        };
        let content = open.map_or_else(|| opening::content(fs, call, ino, node), Ok)?;
        let report = self.reporter();
        match &content {
            Content::Bytes(text) => {
                return Ok(Some(fs.open_files.reported_sizes.promise(caller.thread(), ino, text)));
            }
            Content::Manifest(_) => return self.manifest_size(&content).map(Some),
            _ if !fs.source.read_cost().is_far() => self.measure(&content, &report)?,
            // A download runs in the request's own thread, so that it ends with its caller.
            _ => self.download(&content, &report)?,
        }
        // This adds the records that came meanwhile, or meets the error at which the measurement has ended.
        let size = retry_if_overtaken(|| content.size(Effort::All))?;
        Ok(size.map(|size| gaps::shown_size(&call.anew(), node, &content, size)))
    }

    /// Returns a function that reports the progress. The wait is listed from its first call until it is dropped.
    fn reporter(&self) -> impl Fn(Sampling) {
        let Self { fs, call, node, caller, .. } = *self;
        let began = Instant::now();
        let wait = LazyCell::new(move || {
            let program = caller.name().map_or_else(
                || "an unknown program".to_owned(),
                |name| format!("{name} (pid {})", caller.thread()),
            );
            let path =
                path_of(call, node).unwrap_or_else(|| format!("a file in {}", node.directory_in_messages()));
            fs.open_files.size_waits.begin(&program, &path)
        });
        move |sampling| {
            let forecast = Forecast::of(fs, call, node, sampling);
            let rest_stored = forecast.map_or(0, |forecast| forecast.rest_stored);
            caller.expect_download(|| rest_stored);
            let (done, expected) = match forecast {
                Some(Forecast { measured, rest, .. }) => (measured, measured.saturating_add(rest)),
                None => (fs.contents.progress(node).len, estimates::estimate(call, node).unwrap_or(0)),
            };
            let mut wait = wait.lock();
            wait.update(done, expected);
            let is_huge = fs.source.read_cost().is_far() && rest_stored >= HUGE_DOWNLOAD;
            if is_huge || began.elapsed() >= fs.options.reading.measure_wait {
                wait.log();
            }
        }
    }

    /// Measures a file of a local source in the background.
    fn measure(&self, content: &Content, report: &dyn Fn(Sampling)) -> Result<(), FsError> {
        let Self { fs, caller, ino, .. } = *self;
        let measurement =
            fs.open_files.measuring.begin(ino, &fs.data_directory_of(ino), Measurable::File(content.clone()));
        let overdue = Instant::now() + fs.options.reading.measure_wait;
        let mut deadline = overdue.min(Instant::now() + REPORT_INTERVAL);
        while !fs.waiting(caller).wait_for(&measurement, WaitsFor::Size, Some(deadline)) {
            let has_last_size = fs.open_files.reported_sizes.last_exact(caller.thread(), ino).is_some();
            if !caller.is_waiting() {
                return Err(FsError::Abandoned);
            }
            if has_last_size && Instant::now() >= overdue {
                return Err(FsError::SizeOverdue);
            }
            // A report reads the source, and a follower must get its last size in time even if the disk hangs.
            if !has_last_size {
                report(Sampling::Local);
            }
            deadline = if has_last_size { overdue } else { Instant::now() + REPORT_INTERVAL };
        }
        Ok(())
    }

    /// Downloads the rest of a file in steps, as long as the caller waits.
    fn download(&self, content: &Content, report: &dyn Fn(Sampling)) -> Result<(), FsError> {
        let Self { fs, call, node, caller, ino } = *self;
        let _wait = Requests::of_process().waits(WaitsFor::Size);
        let last_size =
            fs.open_files.reported_sizes.last_exact(caller.thread(), ino).map_or(0, |last| last.size);
        let from = last_size.max(fs.contents.progress(node).len);
        let is_follower = last_size > 0 || fs.open_files.end_readers.contains(ino);
        let has_limit = fs.options.reading.download_limit.is_some();
        let mut done = 0;
        loop {
            if done > 0 || !is_follower {
                report(if has_limit || done >= LONG_DOWNLOAD { Sampling::Anywhere } else { Sampling::Local });
            }
            done += DOWNLOAD_STEP;
            if content.read(call, from + done, 1)?.is_empty() {
                return Ok(());
            }
            if !caller.is_waiting() {
                return Err(FsError::Abandoned);
            }
            if done == LONG_DOWNLOAD && node.is_log() && !is_follower && is_named_tail(caller) {
                let directory = node.directory_in_messages();
                tracing::warn!(
                    "this `tail` downloads the whole log of {directory}; the file {directory}/tail has only the last records"
                );
            }
        }
    }

    /// Generates a manifest to its end, as long as the caller waits.
    fn manifest_size(&self, manifest: &Content) -> Result<u64, FsError> {
        let mut size = 0;
        while self.caller.is_waiting() {
            match manifest.read(self.call, size, usize::MAX)?.len() {
                0 => return Ok(size),
                len => size += len as u64,
            }
        }
        Err(FsError::Abandoned)
    }
}
