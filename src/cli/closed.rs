//! Checks whether an unmounted file system has stored all input, and has closed its logs cleanly.
//!
//! The process of the mount closes the logs after unmounting, when it can no longer report errors through the
//! mount. So `topicfs umount` looks for errors in two ways: with a sync through the mount before unmounting,
//! and with the clean-shutdown file in the data directories afterwards.

use std::fs::File;
use std::io;
use std::path::Path;
use std::sync::mpsc;
use std::time::Duration;

use anyhow::anyhow;

use super::job::with_warnings;
use crate::jobs::directories::locking;
use crate::log::problem::Kind;
use crate::mount::FS_TYPE;
use crate::mount::mountinfo::Mounts;

/// How long the sync may take. After that time the file system is unmounted without it.
const SYNC_TIMEOUT: Duration = Duration::from_secs(60);

/// The refused and lost input of a mount, read just before it is unmounted.
#[derive(Default)]
pub(super) struct Synced {
    /// The partition and the cause of each recent refusal.
    refusals: Vec<String>,
    /// Whether input is lost without its writer's knowledge, or still unfinished.
    has_losses: bool,
}

/// Syncs all appended records of a writable topicfs mount. Does nothing for other mounts.
///
/// # Errors
/// If records can't be made durable, or the data directory was moved.
pub(super) fn sync(mountpoint: &Path) -> io::Result<Synced> {
    let point = mountpoint.canonicalize()?;
    let is_ours =
        |mounts: Mounts| mounts.at(&point).is_some_and(|mount| mount.fs_type == FS_TYPE && mount.is_writable);
    if !Mounts::read().is_ok_and(is_ours) {
        return Ok(Synced::default());
    }
    let (sender, receiver) = mpsc::channel();
    // Use a separate thread, since the sync hangs if the mount doesn't answer.
    std::thread::spawn(move || sender.send(sync_through(&point)));
    receiver.recv_timeout(SYNC_TIMEOUT).unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()))
}

fn sync_through(point: &Path) -> io::Result<Synced> {
    let sync = |path: &Path| File::open(path)?.sync_all();
    // A topic can be named `.topicfs`, but not like this.
    let control = point.join("@topicfs");
    let has_losses = sync(&control).is_err();
    if has_losses {
        // Unlike `.topicfs`, the root doesn't fail again for input that was lost earlier.
        sync(point)?;
    }
    let read = |name: &str| std::fs::read_to_string(control.join(name)).unwrap_or_default();
    // `problems` takes long on a large cluster.
    if read("metrics").lines().any(|line| line == "topicfs_append_refusals_total 0") {
        return Ok(Synced { refusals: Vec::new(), has_losses });
    }
    let refusal = |line: &str| match line.split('\t').collect::<Vec<_>>()[..] {
        [partition, _, _, _, kind, cause] if kind == Kind::Refused.name() => {
            Some(format!("{partition}: {cause}"))
        }
        _ => None,
    };
    let mut refusals: Vec<_> = read("problems").lines().filter_map(refusal).collect();
    refusals.dedup();
    Ok(Synced { refusals, has_losses })
}

/// Reports the result of [`sync`] after the file system was unmounted. A refusal for which `write` has failed is named
/// too, but is no error.
///
/// # Errors
/// If the sync has failed, or input is lost.
pub(super) fn report(source: &str, synced: io::Result<Synced>) -> anyhow::Result<()> {
    let written = format!("unmounted, but not all that was written to {source}");
    let Synced { refusals, has_losses } =
        synced.map_err(|error| anyhow!("{written} could be synced ({error}); the mount's log says why"))?;
    refusals.iter().for_each(|refusal| eprintln!("topicfs: refused: {refusal}"));
    match (has_losses, refusals.is_empty()) {
        (false, _) => Ok(()),
        (true, true) => Err(anyhow!(
            "{written} is stored: a file was still open with an unfinished record, or input was refused; the mount's log says more"
        )),
        (true, false) => Err(anyhow!("{written} is stored; the mount's log has every refusal")),
    }
}

/// Waits until the process of an unmounted file system has closed its logs. Then a broker may start. `synced`
/// is the result of [`sync`].
///
/// # Errors
/// If the sync has failed, or the logs were not closed cleanly.
pub(super) fn wait(source: &str, synced: io::Result<Synced>) -> anyhow::Result<()> {
    with_warnings(|observer| locking::wait_until_closed(source, observer));
    match (report(source, synced), check_closed(source)) {
        (Err(first), Err(second)) => {
            eprintln!("topicfs: {first}");
            Err(second)
        }
        (first, second) => first.and(second),
    }
}

fn check_closed(source: &str) -> anyhow::Result<()> {
    let Some(directory) = locking::first_unclean(source) else { return Ok(()) };
    Err(anyhow!(
        "unmounted, but the logs in {} were not closed cleanly; the mount's log says why. The next mount, or a \
         broker, recovers them when it starts",
        directory.display()
    ))
}
