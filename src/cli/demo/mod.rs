//! `topicfs demo`: mounts sample data of a real broker. The data is deleted when the command ends.

mod sample;
mod tour;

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
pub fn run(args: &DemoArgs, level: Option<Level>) -> anyhow::Result<ExitCode> {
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
    let fs = open(&source_name, &Config::default())?;
    let plan = MountPlan { path: mountpoint.path, source_name, allow_other: false, is_writable: false };
    Ok(signals.hold_during(|| mount::mount(fs, &plan))?)
}

/// The welcome text, with commands that the user can copy.
fn welcome(sample: &Sample) -> String {
    let mountpoint = sample.mountpoint.display();
    let mut text = format!(
        "A tea shop's Kafka data, from a real broker, is mounted on {mountpoint}\n\n\
         In another terminal:\n\n  cd {mountpoint}\n"
    );
    for step in tour::STEPS {
        text.push_str(&format!("  {:56} # {}\n", step.mounted, step.about));
    }
    text.push_str("\nPress Ctrl-C here to unmount and delete the sample data.\n");
    text
}
