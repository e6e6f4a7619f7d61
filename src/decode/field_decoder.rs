//! Decodes the records of one batch for a filter or a table.
//!
//! The first record of each type takes the topic's decoder, which finds its schema and gives all warnings. The others reuse that
//! schema, and so take no lock that other threads share.

use std::cell::{Cell, RefCell};
use std::io;
use std::rc::Rc;
use std::sync::Arc;

use prost_reflect::MessageDescriptor;

use crate::decode::columns::ColumnType;
use crate::decode::compiled::Compiled;
use crate::decode::decoder::SchemaDecoder;
use crate::decode::field_use::FieldUse;
use crate::decode::framing::Frame;
use crate::decode::ids::{Part, SchemaId};
use crate::decode::protobuf::Fields;
use crate::decode::reading::{Reading, frames};
use crate::format::record::Record;

/// The types are searched one by one.
const MAX_KNOWN: usize = 32;

pub(crate) struct FieldDecoder<'a> {
    decoder: SchemaDecoder,
    user: &'a dyn FieldUse,
    known: RefCell<Vec<Known>>,
}

/// The full name of a record's type. It is empty if the type has none.
pub(crate) type TypeName = Rc<str>;

struct Known {
    id: SchemaId,
    compiled: Arc<Compiled>,
    message: Option<MessageDescriptor>,
    name: TypeName,
    /// False once a value had no cells, since the next ones would probably fail too.
    has_cells: Cell<bool>,
}

impl<'a> FieldDecoder<'a> {
    pub(crate) fn new(decoder: SchemaDecoder, user: &'a dyn FieldUse) -> Self {
        Self { decoder, user, known: RefCell::default() }
    }

    /// Appends the JSON of a key or value; `None` if it can't be decoded. This may wait for a registry.
    pub(crate) fn push_json(
        &self,
        record: &Record<'_>,
        part: Part,
        out: &mut Vec<u8>,
    ) -> io::Result<Option<TypeName>> {
        let start = out.len();
        if let Some(name) = self.push_known(record, part, out) {
            return Ok(Some(name));
        }
        out.truncate(start);
        self.decoder.prepare_for(record, part)?;
        Ok(self.decoder.read_and_note(record, part, out).map(|reading| self.learn(reading)))
    }

    /// Appends the cells of a key or value, which fill a column faster than JSON does. Returns false if it has none.
    pub(crate) fn push_cells(
        &self,
        record: &Record<'_>,
        part: Part,
        column: &ColumnType,
        out: &mut Vec<u8>,
    ) -> bool {
        let Some(frame) = self.frame_of(record, part) else { return false };
        let all = self.known.borrow();
        let Some(known) = all.iter().find(|known| known.id == frame.id && known.has_cells.get()) else {
            return false;
        };
        let start = out.len();
        if known.compiled.push_cells(frame, column, out).is_none() {
            known.has_cells.set(false);
            out.truncate(start);
        }
        known.has_cells.get()
    }

    fn push_known(&self, record: &Record<'_>, part: Part, out: &mut Vec<u8>) -> Option<TypeName> {
        let frame = self.frame_of(record, part)?;
        let all = self.known.borrow();
        let mut types = all.iter().filter(|known| known.id == frame.id).peekable();
        let findings = types.peek()?.compiled.decode(frame, self.decoder.style.into(), out).ok()?;
        let known = types.find(|known| known.message == findings.message)?;
        (findings.fields == Fields::All && findings.unresolved.is_none()).then(|| known.name.clone())
    }

    fn learn(&self, reading: Reading) -> TypeName {
        let Reading::Schema { id, schema, message, unresolved: None, .. } = reading else {
            return TypeName::default();
        };
        let name = TypeName::from(schema.type_name(message.as_ref()).unwrap_or_default());
        self.decoder.schemas.check_version(self.user, id, &schema, &name);
        let mut all = self.known.borrow_mut();
        let is_new = !all.iter().any(|known| known.id == id && known.message == message);
        // Each `Any` may need another schema.
        if is_new
            && !schema.has_any
            && all.len() < MAX_KNOWN
            && let Ok(compiled) = schema.compiled()
        {
            all.push(Known { id, compiled, message, name: name.clone(), has_cells: Cell::new(true) });
        }
        name
    }

    fn frame_of<'r>(&self, record: &Record<'r>, part: Part) -> Option<Frame<'r>> {
        frames(
            part,
            self.decoder.schemas.rule(part),
            self.decoder.style,
            part.of(record)?,
            record.headers.iter(),
        )
        .next()
    }
}
