//! Processes that are killed while they append. Each line whose write returned must be in the log exactly
//! once, complete and in order.

use std::fs;
use std::io::Write;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use super::guards::signal;
use crate::common::model::Numbers;
use crate::common::mounted::{Mounted, topicfs};
use crate::common::process::Run;
use crate::common::story;
use crate::common::story::problems;

const KILLS: usize = 12;
/// Segments are so small that several are rolled between two kills.
const OPTIONS: &str = "segment.bytes=65536,index.interval.bytes=512";

/// Returns a pause before a kill. It only varies the moment.
fn random_time(numbers: &mut Numbers, most_ms: usize) -> Duration {
    Duration::from_millis(u64::try_from(numbers.below(most_ms)).unwrap())
}

/// The line with this number. Its length depends on the number.
fn line(number: usize) -> String {
    let len = Numbers::new(number as u64).below(300);
    format!("{number} {}", "x".repeat(len))
}

/// Recovers the directory by opening it for appending.
fn recover(data: &Path) {
    topicfs().args(["append", "-o", OPTIONS]).arg(data).arg("notes/0").succeed();
}

#[test]
fn a_killed_topicfs_append_leaves_complete_lines_in_order() {
    let root = tempfile::tempdir().unwrap();
    let (data, mut numbers) = (root.path(), Numbers::new(1));
    let mut count = 0;
    for kill in 0..20 * KILLS {
        // On a busy machine, many kills come before the first line.
        if kill >= KILLS && count > 100 {
            break;
        }
        let mut command = topicfs();
        command.args(["append", "--create", "-o", OPTIONS]).arg(data).arg("notes/0");
        let mut process = command.stdin(Stdio::piped()).stderr(Stdio::null()).start();
        let mut input = process.stdin.take().unwrap();
        let feeder = std::thread::spawn(move || {
            for number in count.. {
                if input.write_all(format!("{}\n", line(number)).as_bytes()).is_err() {
                    return number;
                }
            }
            count
        });
        std::thread::sleep(Duration::from_millis(50) + random_time(&mut numbers, 250));
        drop(process);
        let fed = feeder.join().unwrap();
        if !data.join("notes-0").exists() {
            continue;
        }
        recover(data);
        let values = story::values(&data.join("notes-0"));
        assert!((count..=fed).contains(&values.len()), "kill {kill}: {} of {count}..={fed}", values.len());
        for (number, value) in values.iter().enumerate() {
            assert!(*value == line(number).as_bytes(), "kill {kill}: line {number}");
        }
        count = values.len();
    }
    assert!(count > 100, "{count} lines");
    assert_eq!(problems(data), [""; 0]);
}

/// A program that writes numbered lines to one partition.
#[derive(Debug)]
struct Writer {
    name: usize,
    partition: usize,
    next: usize,
}

impl Writer {
    fn line(&self, number: usize) -> String {
        format!("writer {} {}\n", self.name, line(number))
    }

    /// Writes until an error. Returns the smallest and the largest number of lines that may be in the log now.
    fn write(&self, mount: &Mounted) -> (usize, usize) {
        let path = mount.path(&format!("notes/{}/append", self.partition));
        let mut numbers = Numbers::new((self.name + self.next) as u64);
        let mut options = fs::OpenOptions::new();
        let Ok(mut file) = options.append(true).open(path) else { return (self.next, self.next) };
        let mut next = self.next;
        loop {
            let end = next + 1 + numbers.below(4);
            let text: String = (next..end).map(|number| self.line(number)).collect();
            match file.write(text.as_bytes()) {
                Ok(written) => assert_eq!(written, text.len(), "all valid lines are appended"),
                Err(_) => return (next, end),
            }
            next = end;
        }
    }

    /// Checks that the writer's lines are complete and in order, and returns their number.
    fn check(&self, data: &Path) -> usize {
        let values = story::values(&data.join(format!("notes-{}", self.partition)));
        let prefix = format!("writer {} ", self.name);
        let own = values.iter().filter(|value| value.starts_with(prefix.as_bytes()));
        let mut count = 0;
        for (number, value) in own.enumerate() {
            assert!(*value == self.line(number).trim_end_matches('\n').as_bytes(), "{self:?}: line {number}");
            count += 1;
        }
        count
    }
}

#[test]
fn a_mount_that_is_killed_keeps_every_line_whose_write_returned() {
    let root = tempfile::tempdir().unwrap();
    let (data, mut numbers) = (root.path(), Numbers::new(2));
    let mut writers: Vec<Writer> = (0..4).map(|name| Writer { name, partition: name % 2, next: 0 }).collect();
    for kill in 0..20 * KILLS {
        if kill >= KILLS && writers.iter().map(|writer| writer.next).sum::<usize>() > 100 {
            break;
        }
        let Some(mount) = Mounted::with(data, &format!("append,{OPTIONS}")) else { return };
        if kill == 0 {
            fs::create_dir(mount.path("notes")).unwrap();
            fs::create_dir(mount.path("notes/1")).unwrap();
        }
        // Mounting has recovered the logs. They must hold exactly the lines counted after the last kill.
        for writer in &mut writers {
            assert_eq!(writer.check(data), writer.next, "{writer:?} after kill {kill}");
        }
        let reached: Vec<(usize, usize)> = std::thread::scope(|scope| {
            let threads: Vec<_> = writers.iter().map(|writer| scope.spawn(|| writer.write(&mount))).collect();
            std::thread::sleep(Duration::from_millis(20) + random_time(&mut numbers, 200));
            signal(&mount, "KILL");
            threads.into_iter().map(|thread| thread.join().unwrap()).collect()
        });
        drop(mount);
        recover(data);
        for (writer, (fewest, most)) in writers.iter_mut().zip(reached) {
            let count = writer.check(data);
            assert!(
                (fewest..=most).contains(&count),
                "{writer:?} after kill {kill}: {count} of {fewest}..={most}"
            );
            writer.next = count;
        }
    }
    let count: usize = writers.iter().map(|writer| writer.next).sum();
    assert!(count > 100, "{count} lines");
    assert_eq!(problems(data), [""; 0]);
}
