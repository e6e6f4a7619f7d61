//! The content of a single record's file.

use std::io;
use std::sync::Arc;
use std::time::SystemTime;

use crate::format::batch::Decoder;
use crate::format::record::Record;
use crate::fs::attributes::record_time;
use crate::fs::attributes::xattrs::Xattrs;
use crate::fs::names::grammar::RecordForm;
use crate::fs::names::node::PartitionKey;
use crate::log::LogError;
use crate::log::transactions::Labels;
use crate::storage::files::memory;
use crate::view::dump;
use crate::view::dump::entry::Tools;
use crate::view::formats::format::Format;
use crate::view::formats::record_json;
use crate::view::formats::record_json::RecordPlace;
use crate::view::records::partition_view::PartitionView;

/// The content and the attributes of a single record's file.
#[derive(Debug)]
pub(crate) struct RecordContent {
    pub(crate) bytes: Arc<Vec<u8>>,
    pub(crate) mtime: SystemTime,
    pub(crate) xattrs: Xattrs,
}

impl RecordContent {
    /// Renders `record` in `form`.
    pub(crate) fn new(
        view: &PartitionView,
        key: &PartitionKey,
        form: RecordForm,
        record: &Record<'_>,
        place: &RecordPlace<'_>,
    ) -> Result<Self, LogError> {
        let bytes = match form {
            RecordForm::Value => memory::copy(record.value.unwrap_or_default()),
            RecordForm::Key => memory::copy(record.key.unwrap_or_default()),
            RecordForm::Json => {
                let renderer = view.renderer.of_format(key.shown(Format::Jsonl)).0;
                Ok(record_json::render(renderer, record, place, label_of(view, record, place)))
            }
            RecordForm::Rendered(Format::Log) => memory::copy(place.batch.bytes),
            RecordForm::Rendered(Format::Dump) => dump_of(place),
            RecordForm::Rendered(format) => {
                let mut out = format.header().to_vec();
                view.renderer.try_render(key.shown(format), record, &mut out).map(|()| out)
            }
        };
        let bytes = bytes.map_err(|error| place.segment.error(error))?;
        let (mtime, xattrs) = (record_time(record.timestamp), Xattrs::of(record, place));
        Ok(Self { bytes: Arc::new(bytes), mtime, xattrs })
    }
}

/// The bytes of a file must not change, and a running broker may still end a transaction. So its records get no label.
fn label_of(view: &PartitionView, record: &Record<'_>, place: &RecordPlace<'_>) -> Option<&'static str> {
    if !place.batch.header.is_transactional || view.partition.has_running_broker() {
        return None;
    }
    // A later segment that can't be read must not hide this record.
    Labels::find(&view.partition, record.offset, 0).ok()?.of(record.offset)
}

/// Returns the text of the batch that holds a record.
fn dump_of(place: &RecordPlace<'_>) -> io::Result<Vec<u8>> {
    let (mut out, decoder, limits) = (Vec::new(), &mut Decoder::default(), &place.segment.limits());
    dump::push_sound(place.batch, place.position, &mut Tools { decoder, limits }, &mut out);
    memory::check(decoder).map(|()| out)
}
