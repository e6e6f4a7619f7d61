//! Compares what the ids in copied records mean in their source and in their destination.

use std::collections::BTreeSet;
use std::sync::Arc;

use parking_lot::Mutex;

use crate::decode::answers::TopicSchemas;
use crate::decode::framing::{Frame, may_be_framed};
use crate::decode::ids::{IdKind, Part, SchemaId};
use crate::decode::places::Miss;
use crate::decode::reading::Reader;
use crate::decode::style::Style;
use crate::format::record::Record;

/// Binary data may seem to have any number of ids.
const MAX_IDS: usize = 1000;

/// The ids of one copy.
pub(crate) struct Meanings {
    source: Arc<TopicSchemas>,
    /// Called for the first id that the source knows, since it may connect to a cluster.
    open_destination: Box<dyn Fn() -> Result<Arc<TopicSchemas>, String> + Send + Sync>,
    seen: Mutex<BTreeSet<SchemaId>>,
}

/// The first key or value with an id.
pub(crate) struct FirstUse {
    id: SchemaId,
    bytes: Vec<u8>,
    is_in_header: bool,
}

impl Meanings {
    pub(crate) fn new(
        source: Arc<TopicSchemas>,
        open_destination: impl Fn() -> Result<Arc<TopicSchemas>, String> + Send + Sync + 'static,
    ) -> Self {
        Self { source, open_destination: Box::new(open_destination), seen: Mutex::default() }
    }

    /// Returns the ids that no earlier records had, without any I/O.
    pub(crate) fn first_uses<'a>(&self, records: impl Iterator<Item = Record<'a>>) -> Vec<FirstUse> {
        let mut last = [None; 2];
        let mut new = Vec::new();
        for record in records.filter(may_be_framed) {
            for (part, last) in Part::BOTH.into_iter().zip(&mut last) {
                let Some(bytes) = part.of(&record) else { continue };
                let in_header = Frame::of_headers(part, bytes, record.headers.iter());
                let Some(Frame { id, .. }) = in_header.or_else(|| Frame::of_prefix(part, bytes)) else {
                    continue;
                };
                // Other ids are hashes of their schema, or unique in the world.
                let is_counted = matches!(
                    id.kind,
                    IdKind::Registry | IdKind::Global | IdKind::ContentHeader | IdKind::GlobalHeader
                );
                if last.replace(id) != Some(id) && is_counted && id.is_probable() {
                    let mut seen = self.seen.lock();
                    if seen.len() < MAX_IDS && seen.insert(id) {
                        new.push(FirstUse { id, bytes: bytes.to_vec(), is_in_header: in_header.is_some() });
                    }
                }
            }
        }
        new
    }

    /// Returns a warning if readers of the copy would get another schema for an id, or none. This may wait for two registries.
    pub(crate) fn check(&self, FirstUse { id, bytes, is_in_header }: &FirstUse) -> Option<String> {
        let own = id.part.name();
        let unchecked = |cause: &dyn std::fmt::Display| {
            Some(format!("the schema {id} of {own}s is not compared with the destination's: {cause}"))
        };
        let schema = match self.source.find(*id) {
            Ok(schema) => schema,
            Err(Miss::Failed(cause)) => return unchecked(&cause),
            Err(_) => return None,
        };
        let find = |_| Some(schema.clone());
        let style = Style { is_readable: true, ..Style::default() };
        let is_number = !is_in_header
            && bytes.len() == size_of::<i64>()
            && Reader::new(id.part, style, &find).read(bytes, &std::iter::empty(), &mut Vec::new()).is_err();
        let destination = match (self.open_destination)() {
            Ok(destination) if is_number || !destination.places.know_ids() => return None,
            Ok(destination) => destination,
            Err(cause) => return unchecked(&cause),
        };
        match destination.find_registered(*id) {
            Ok(other) if other.means_same(&schema) => None,
            Ok(_) => Some(format!(
                "the id {id} means another schema in the destination's registry than in the source's. The copy keeps the ids in its \
                 {own}s, so its consumers will read them wrongly or fail"
            )),
            Err(Miss::Unknown(cause)) => Some(format!(
                "{own}s have the schema {id}, which the destination lacks: {cause}. Its consumers can't read them until it is registered with this id"
            )),
            Err(miss) => unchecked(&miss),
        }
    }
}
