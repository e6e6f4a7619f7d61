//! Shows the progress of all commands on stderr: as one changing line on a terminal, and for jobs as lines in their log.

use std::io::{self, IsTerminal};
use std::sync::mpsc::{self, RecvTimeoutError, Sender};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use indicatif::{HumanBytes, HumanDuration};

use super::terminal;
use crate::mount::sys::{self, SignalSet};
use crate::threads::progress::{self, Standing, Step, Total};

const TICK: Duration = Duration::from_millis(200);
/// A command that ends sooner shows nothing on a terminal.
const QUIET_TIME: Duration = Duration::from_secs(1);
/// A step that has read less only waits, and its rate would say nothing.
const LEAST_BYTES: u64 = 64 << 10;
/// The estimates of a younger step are too rough for a line that stays.
const SETTLING_TIME: Duration = Duration::from_secs(3);
/// A job without a terminal prints a line this often. One that ends sooner prints none.
const LOG_INTERVAL: Duration = Duration::from_secs(60);
/// A larger scan says how to narrow it.
const LARGE_BYTES: u64 = 10_000_000_000;

/// Where a command shows its progress.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Audience {
    Terminal,
    /// The command is a job that schedulers run.
    TerminalOrLog,
}

/// Shows the progress until it is dropped.
pub(super) struct Display {
    thread: Option<(Sender<()>, JoinHandle<()>)>,
    /// Counts the work that has no step of its own.
    _reading: Step,
}

/// The lines that a display has printed.
struct Printed {
    begun: Instant,
    last_line: Option<Instant>,
    has_advised: bool,
}

impl Display {
    /// Without a thread, the command runs without a display.
    pub(super) fn start(audience: Audience) -> Self {
        let (running, ended) = mpsc::channel();
        let (starting, started) = mpsc::channel::<()>();
        let show = move || {
            // A command may wait for these signals later. This thread must not take them.
            let _ = SignalSet::block(&sys::ending_signals());
            drop(starting);
            let mut printed = Printed { begun: Instant::now(), last_line: None, has_advised: false };
            while ended.recv_timeout(TICK) == Err(RecvTimeoutError::Timeout) {
                printed.update(audience);
            }
            terminal::show("");
        };
        let thread = std::thread::Builder::new().name("progress".to_owned()).spawn(show);
        let _ = started.recv();
        Self {
            thread: thread.ok().map(|thread| (running, thread)),
            _reading: Step::begin("reading", Total::Bytes(0)),
        }
    }
}

impl Drop for Display {
    fn drop(&mut self) {
        if let Some((running, thread)) = self.thread.take() {
            drop(running);
            let _ = thread.join();
        }
    }
}

impl Printed {
    fn update(&mut self, audience: Audience) {
        let is_busy = |standing: &Standing| standing.bytes() >= LEAST_BYTES || standing.share().is_some();
        let Some(standing) = progress::current().filter(is_busy) else { return terminal::show("") };
        let (is_terminal, age) = (io::stderr().is_terminal(), standing.begun.elapsed());
        if !self.has_advised
            && let Some(advice) = advice(&standing, age).filter(|_| terminal::has_room_for_advice())
        {
            eprintln!("topicfs: {advice}");
            self.has_advised = true;
        }
        if is_terminal && self.begun.elapsed() >= QUIET_TIME {
            terminal::show(&line(&standing, age));
        }
        let is_first_due = self.last_line.is_none() && is_long(&standing, age);
        let is_due = is_first_due || self.last_line.unwrap_or(self.begun).elapsed() >= LOG_INTERVAL;
        if !is_terminal && audience == Audience::TerminalOrLog && is_due {
            eprintln!("topicfs: {}", line(&standing, age));
            self.last_line = Some(Instant::now());
        }
    }
}

/// Describes a step that began `age` ago, as in `saving: 1.20 GiB of about 960.00 GiB, 310.00 MiB/s, 53 minutes left`.
fn line(standing: &Standing, age: Duration) -> String {
    let bytes = standing.bytes();
    let mut parts = Vec::new();
    if let Total::Partitions(all) = standing.total {
        parts.push(format!("{} of {all} partitions", standing.done()));
    }
    if bytes > 0 {
        parts.push(amount(standing));
        parts.push(format!("{}/s", HumanBytes((bytes as f64 / age.max(TICK).as_secs_f64()) as u64)));
    }
    parts.extend(time_left(standing, age).map(|left| format!("{} left", HumanDuration(left))));
    format!("{}: {}", standing.label, parts.join(", "))
}

fn amount(standing: &Standing) -> String {
    let bytes = HumanBytes(standing.bytes());
    match (standing.all_bytes().map(|all| HumanBytes(all.max(bytes.0))), standing.total) {
        (Some(all), Total::Bytes(_)) => format!("{bytes} of {all}"),
        (Some(all), _) => format!("{bytes} of about {all}"),
        (None, _) => bytes.to_string(),
    }
}

fn time_left(standing: &Standing, age: Duration) -> Option<Duration> {
    Duration::try_from_secs_f64(age.as_secs_f64() * (1.0 / standing.share()? - 1.0)).ok()
}

/// Whether a step will probably outlast the interval of a log.
fn is_long(standing: &Standing, age: Duration) -> bool {
    let is_settled = age >= SETTLING_TIME && standing.bytes() >= LEAST_BYTES;
    is_settled && time_left(standing, age).is_some_and(|left| left >= LOG_INTERVAL)
}

fn advice(standing: &Standing, age: Duration) -> Option<String> {
    let advice = standing.advice.filter(|_| age >= SETTLING_TIME)?;
    match standing.all_bytes() {
        Some(all) => {
            (all > LARGE_BYTES).then(|| format!("this may read about {}. {advice}", HumanBytes(all)))
        }
        None => (standing.bytes() > LARGE_BYTES)
            .then(|| format!("this has read {} so far. {advice}", HumanBytes(standing.bytes()))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const GIB: u64 = 1 << 30;
    const MINUTE: Duration = Duration::from_secs(60);

    fn scan(total: Total, bytes: u64, offsets: u64) -> Standing {
        let mut standing = Standing::new("reading", total);
        standing.advice = Some("Read less.");
        standing.add_batches(bytes, offsets);
        standing
    }

    #[test]
    fn a_line_has_a_total_only_while_the_total_is_believable() {
        let shown = |total| line(&scan(total, 6 * GIB, 100), MINUTE);
        let with_total = "reading: 6.00 GiB of about 60.00 GiB, 102.40 MiB/s, 9 minutes left";
        assert_eq!(shown(Total::ScannedOffsets(1000)), with_total);
        assert_eq!(shown(Total::ScannedBytes(60 * GIB)), with_total);
        assert_eq!(shown(Total::Offsets(1000)), "reading: 6.00 GiB of about 60.00 GiB, 102.40 MiB/s");
        for unknown in [Total::ScannedOffsets(0), Total::ScannedOffsets(99), Total::ScannedBytes(GIB)] {
            assert_eq!(shown(unknown), "reading: 6.00 GiB, 102.40 MiB/s");
        }
    }

    #[test]
    fn only_large_scans_get_advice_and_only_long_ones_an_early_line() {
        let small = scan(Total::ScannedOffsets(11), 8 * GIB, 10);
        let large = scan(Total::ScannedOffsets(1000), GIB, 10);
        assert_eq!((advice(&small, MINUTE), is_long(&small, MINUTE)), (None, false));
        assert_eq!((advice(&large, TICK), is_long(&large, TICK)), (None, false));
        assert_eq!(advice(&large, SETTLING_TIME).unwrap(), "this may read about 100.00 GiB. Read less.");
        assert!(is_long(&large, SETTLING_TIME));
        let endless = scan(Total::ScannedOffsets(0), 10 * GIB, 10);
        assert_eq!(advice(&endless, MINUTE).unwrap(), "this has read 10.00 GiB so far. Read less.");
    }
}
