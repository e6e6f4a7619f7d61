//! The small text files, which are made anew at each open.

use crate::catalog::coordinators::TRANSACTIONS_TOPIC;
use crate::fs::attributes::rights::{Origin, disclosure};
use crate::fs::call::Call;
use crate::fs::content::{files, overview, readmes};
use crate::fs::coordinators::{answers, transactions};
use crate::fs::error::FsError;
use crate::fs::mounted::Fs;
use crate::fs::names::node::{AllItem, Item, Node};
use crate::fs::names::{grammar, offsets};
use crate::fs::schemas;
use crate::view::formats::format::Format;
use crate::view::reports::configs::TopicDetails;
use crate::view::reports::info;

/// Returns the text of a file that is made anew at each open.
pub(crate) fn small_file(fs: &Fs, call: &Call<'_>, node: &Node) -> Result<Vec<u8>, FsError> {
    Ok(match node {
        Node::Readme => {
            let begin = if call.is_writable { readmes::FOR_APPENDING } else { readmes::READ_ONLY };
            let text = [begin, readmes::README].concat();
            if call.source.brokers().is_some() { readmes::of_cluster(&text) } else { text }.into_bytes()
        }
        Node::TopicReadme(_) => readmes::TOPIC.into(),
        Node::Ignore => ignore_file(call),
        Node::ControlFile(file) => files::control_file(fs, *file),
        Node::Topics(_) | Node::TopicInfo(..) => overview::text(call, &fs.rights, node)?,
        Node::Brokers(form) => super::brokers::text(call, *form)?,
        Node::Coordinator(node) => answers::file(call, node)?,
        Node::Of(_, Item::ByOffsetReadme) => readmes::BY_OFFSET.into(),
        Node::Of(_, Item::ByKeyReadme) | Node::OfAll(_, AllItem::ByKeyReadme) => readmes::BY_KEY.into(),
        Node::Of(_, Item::ByTimeReadme) | Node::OfAll(_, AllItem::ByTimeReadme) => readmes::BY_TIME.into(),
        Node::Of(_, Item::OffsetsReadme) => readmes::OFFSETS.into(),
        Node::Of(key, Item::Number(number)) => offsets::number_file(call, key, *number)?,
        Node::Of(key, Item::Info { json }) => {
            let own = Origin::Partition(key.topic.clone(), key.label.clone());
            let ((id, configs), known) = (
                disclosure::configs_for(call, &fs.rights, &key.topic, &own),
                transactions::transactional_ids(call),
            );
            let state = Origin::Topic(TRANSACTIONS_TOPIC.into());
            let may_tell = || disclosure::may_tell(call, &fs.rights, &own, &state);
            let (ids, snapshot) = (|producer| may_tell().then(|| known(producer))?, call.snapshot(key)?);
            let elsewhere = || {
                if may_tell() {
                    transactions::open_elsewhere(call, &snapshot.partition)
                } else {
                    info::OpenElsewhere::Unknown
                }
            };
            info::render(&snapshot, &TopicDetails { id, configs: &configs }, (&ids, &elsewhere), *json)?
        }
        Node::Of(key, Item::Problems) => {
            schemas::try_decoding(call, key)?;
            files::partition_problems(call, &call.view(key)?)
        }
        Node::Schema(topic, name) => schemas::text(call, topic, name)?,
        _ => return Err(FsError::IsADirectory),
    })
}

/// Returns the content of `.ignore`. Of the listed formats, only one is left to search: text, if it is listed.
fn ignore_file(call: &Call<'_>) -> Vec<u8> {
    let (options, formats) = (call.options.of_topic(""), call.formats());
    let listed = || options.formats_listed.iter().filter_map(|name| formats.of_extension(name));
    let searched = listed().filter(|format| !format.is_of_batches()).min().unwrap_or(Format::Text);
    let others = listed().filter(|format| *format != searched).map(|format| formats.extension(format));
    readmes::ignore(&grammar::listed_name("log", searched, formats), others).into_bytes()
}
