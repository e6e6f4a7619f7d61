//! `topicfs demo`: mounts sample data of a real broker. The data is deleted when the command ends.

mod sample;
mod tour;

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use super::args::DemoArgs;
use super::logging::{self, Level, LogDestination};
use super::messages::with_causes;
use super::mount::{self, open};

use crate::config::Config;
use crate::mount::checks::{self, MountpointOptions};
use crate::mount::session::{MountPlan, Mounted};
use crate::mount::signals::Signals;
use crate::mount::sys::{self, ClosedPipe};

use sample::Sample;
use tour::{TourLocation, say};

/// Runs `topicfs demo`.
///
/// # Errors
/// If the sample data can't be unpacked.
pub(crate) fn run(args: &DemoArgs, level: Option<Level>) -> anyhow::Result<ExitCode> {
    sys::on_closed_pipe(ClosedPipe::Fails);
    logging::start(LogDestination::Stderr, level, Level::Warn)?;
    let sample = Sample::unpack()?;
    match mount(&sample) {
        Ok(mounted) if args.tour => {
            let code = tour::run(&TourLocation::Mount(&sample.mountpoint))?;
            mounted.unmounter().unmount()?;
            mounted.wait()?;
            Ok(code)
        }
        Ok(mounted) => {
            say(&welcome(&sample))?;
            mounted.wait()?;
            Ok(ExitCode::SUCCESS)
        }
        Err(error) => {
            say(&format!(
                "The demo can't mount here: {}.\nThe tour uses commands instead.\n",
                with_causes(&error)
            ))?;
            tour::run(&TourLocation::Source(&sample.directory))
        }
    }
}

fn mount(sample: &Sample) -> anyhow::Result<Mounted> {
    let mountpoint = checks::mountpoint(&sample.mountpoint, MountpointOptions::default())?;
    let directory = sample.directory.clone();
    let signals = Signals::take(move || sample::remove(&directory))?;
    let source_name = sample.data.display().to_string();
    let mut config = Config::default();
    config.options.stops_at_faults = true;
    let fs = open(&source_name, &config)?;
    let plan = MountPlan { path: mountpoint.path, source_name, allow_other: false, is_writable: false };
    Ok(signals.hold_during(|| mount::mount(fs, &plan))?)
}

/// Returns the lines to paste into another terminal. They fit 80 x 24, and have no comments, which zsh would take for arguments.
fn welcome(sample: &Sample) -> String {
    let quoted = |path: &Path| {
        let text = path.to_string_lossy();
        shlex::try_quote(&text).unwrap_or_default().into_owned()
    };
    let export =
        directory_to_add().map(|directory| format!("  export PATH={}:\"$PATH\"\n", quoted(&directory)));
    format!(
        "\
A tea shop's Kafka data is mounted on this directory. In another terminal:

  cd {}
{}
Each topic is a directory, and any program can read it:

  ls . orders/0
  tail -n 3 orders/0/log
  grep -c payment-failed orders/*/log
  cat orders/by-key/order-4711.txt
  tail -n 2 sensors/0@decoded/log

The commands of topicfs need no mount:

  topicfs tail -n 1 --pretty ../data shipments
  topicfs grep order-5511 ../data
  topicfs groups --summary ../data

Press Ctrl-C here to unmount and delete the sample data.
",
        quoted(&sample.mountpoint),
        export.unwrap_or_default()
    )
}

/// Returns the directory of this program, unless a shell finds the program already. After `cargo run`, it doesn't.
fn directory_to_add() -> Option<PathBuf> {
    let program = std::env::current_exe().ok()?;
    let path = std::env::var_os("PATH").unwrap_or_default();
    let found = std::env::split_paths(&path).find_map(|one| one.join("topicfs").canonicalize().ok());
    program.parent().filter(|_| found.as_ref() != Some(&program)).map(Path::to_owned)
}
