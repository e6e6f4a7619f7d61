//! Shows the new offsets of a group, and with `--execute` commits them.

use std::collections::BTreeMap;
use std::io::Write;
use std::process::ExitCode;

use anyhow::{Context as _, bail, ensure};

use super::plan::{self, Change, NO_COMMIT};
use crate::catalog::coordinators::groups::{Group, GroupType};
use crate::cli::args::GroupsArgs;
use crate::cli::columns::{self, cell};
use crate::cli::messages::{counted, result_bytes};
use crate::cli::named;
use crate::cli::output::Stdout;
use crate::cli::status::COULD_NOT_RUN;
use crate::client::{BrokerId, Cluster, ErrorCode};
use crate::fs::mounted::Fs;
use crate::units::Offset;
use crate::view::reports::coordinators::files::push_json_line;
use crate::view::reports::coordinators::lag::GroupLag;

/// The coordinator's answer if a member has joined meanwhile.
const UNKNOWN_MEMBER_ID: ErrorCode = ErrorCode(25);

pub(super) fn run(fs: &Fs, args: &GroupsArgs, lag: &GroupLag) -> anyhow::Result<ExitCode> {
    let group = &lag.group;
    ensure!(
        group.kind != GroupType::Share,
        "{} is a share group, whose offsets only kafka-share-groups can move",
        group.name
    );
    let coordinator = coordinator(fs, group);
    if args.reset.execute {
        let coordinator = coordinator?;
        return execute(coordinator, group, &plan::changes(fs, &args.reset, lag)?, args);
    }
    let changes = plan::changes(fs, &args.reset, lag)?;
    result_bytes(if args.json { json(&changes) } else { (table(&changes).join("\n") + "\n").into_bytes() });
    match coordinator {
        Ok(_) => eprintln!("topicfs: nothing is changed; --execute commits these offsets"),
        Err(obstacle) => eprintln!("topicfs: nothing is changed, and {obstacle}"),
    }
    Ok(ExitCode::SUCCESS)
}

/// Returns the broker that takes the group's commits, or the reason why none does. That of a new group is not known yet.
fn coordinator<'a>(fs: &'a Fs, group: &Group) -> anyhow::Result<(&'a Cluster, Option<BrokerId>)> {
    let Some(cluster) = fs.source.brokers() else { bail!("--execute needs a live cluster as SOURCE") };
    match group.member_count() {
        Some(0) => Ok((cluster, group.coordinator)),
        Some(count) => bail!(
            "--execute needs a group without members, but {} has {}: stop them first",
            group.name,
            counted(count, "member")
        ),
        None => {
            bail!("--execute needs a group without members, but the members of {} are unknown", group.name)
        }
    }
}

/// Standard output gets only the old offsets, so that it can be saved for `--from-file`.
fn execute(
    (cluster, broker): (&Cluster, Option<BrokerId>),
    group: &Group,
    changes: &[Change],
    args: &GroupsArgs,
) -> anyhow::Result<ExitCode> {
    let old = changes
        .iter()
        .map(|one| format!("{},{},{}", one.topic, one.partition, one.old_offset.unwrap_or(NO_COMMIT.0)));
    let (printed, messages) = match args.json {
        true => (json(changes), old.collect()),
        false => (old.map(|line| line + "\n").collect::<String>().into_bytes(), table(changes)),
    };
    Stdout.write_all(&printed).context("nothing is changed, since the old offsets can't be printed")?;
    messages.iter().for_each(|line| eprintln!("{line}"));
    let moved = changes.iter().filter(|one| one.old_offset != one.new_offset);
    let (names, offsets): (Vec<_>, Vec<_>) =
        moved.map(|one| (one.name(), one.new_offset.map_or(NO_COMMIT, Offset))).unzip();
    for name in &names {
        let old =
            group.offsets.get(&(name.topic.clone(), name.partition)).filter(|old| !old.metadata.is_empty());
        if let Some(old) = old {
            eprintln!(
                "topicfs: {}: the new commit drops the old commit's metadata: {}",
                named::text(name),
                old.metadata
            );
        }
    }
    let wanted: Vec<_> = names.iter().zip(offsets).map(|(name, offset)| (name, offset, "")).collect();
    let results =
        if wanted.is_empty() { Ok(Vec::new()) } else { cluster.commit(broker, &group.name, &wanted) };
    let results = results.context("the offsets may or may not be committed")?;
    let mut failed = BTreeMap::<String, Vec<String>>::new();
    for (name, error) in
        names.iter().zip(&results).filter_map(|(name, result)| Some((name, result.as_ref().err()?)))
    {
        let cause =
            if error.code() == Some(UNKNOWN_MEMBER_ID) { "; a member has joined the group" } else { "" };
        failed.entry(format!("{error}{cause}")).or_default().push(named::text(name));
    }
    for (cause, partitions) in failed {
        eprintln!("topicfs: can't commit {}: {cause}", partitions.join(", "));
    }
    let committed = results.iter().flatten().count();
    eprintln!(
        "topicfs: committed {}; to undo this, pass the old offsets to --from-file",
        counted(committed, "new offset")
    );
    Ok(ExitCode::from(if committed == results.len() { 0 } else { COULD_NOT_RUN }))
}

fn table(changes: &[Change]) -> Vec<String> {
    let header =
        ["TOPIC", "PARTITION", "OLD-OFFSET", "NEW-OFFSET", "SKIPPED", "REPEATED"].map(str::to_owned).to_vec();
    let row = |Change { topic, partition, old_offset, new_offset, skipped, repeated }: &Change| {
        vec![
            topic.clone(),
            partition.to_string(),
            cell(*old_offset),
            cell(*new_offset),
            skipped.to_string(),
            repeated.to_string(),
        ]
    };
    columns::lines(&std::iter::once(header).chain(changes.iter().map(row)).collect::<Vec<_>>())
}

fn json(changes: &[Change]) -> Vec<u8> {
    let mut out = Vec::new();
    changes.iter().for_each(|change| push_json_line(change, &mut out));
    out
}
