//! Progress bars. They appear on stderr, and only if that is a terminal.

use std::io::{self, IsTerminal};
use std::path::Path;

use indicatif::{ProgressBar, ProgressStyle};

use crate::units::printable::Printable;

/// A progress bar that counts partitions. Hidden if stderr is no terminal.
pub fn counter(partitions: u64) -> ProgressBar {
    styled(partitions, "{bar:40} {pos}/{len} {eta}  {msg}")
}

/// A progress bar that counts bytes. Hidden if stderr is no terminal.
pub fn bar(bytes: u64) -> ProgressBar {
    styled(bytes, "{bar:40} {bytes}/{total_bytes} {bytes_per_sec} {eta}  {msg}")
}

/// A progress bar that shows a share. Hidden if stderr is no terminal.
pub(super) fn percentage() -> ProgressBar {
    styled(0, "{bar:40} {percent} % {eta}  {msg}")
}

/// Shows how much of a tar file was unpacked, or searched for headers. The bar vanishes when the result is dropped.
pub(super) fn of_archive(path: &Path, bytes: u64) -> Box<dyn Fn(u64)> {
    let name = Printable(path.file_name().unwrap_or_default().display()).to_string();
    let bar = bar(bytes).with_message(name);
    Box::new(move |done| bar.set_position(done))
}

fn styled(len: u64, template: &str) -> ProgressBar {
    if !io::stderr().is_terminal() {
        return ProgressBar::hidden();
    }
    let style = ProgressStyle::with_template(template).unwrap_or_else(|_| ProgressStyle::default_bar());
    ProgressBar::new(len).with_style(style)
}
