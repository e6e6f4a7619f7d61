//! Collects rows in the eight columns, and writes them as record batches.

use std::io::{self, BufWriter, Write};

use super::column::Column;
use super::ipc;
use super::json::{Doubt, Filling};
use super::rows::{Form, Row, Types};
use crate::decode::{ColumnType, Digits, Misfit, Part, advice_for_number};
use crate::format::record::Headers;
use crate::units::Timestamp;

/// The key in the stream's metadata whose value `--types` takes.
const TYPES_KEY: &str = "topicfs.types";
/// A batch is written when it has about this size.
const BATCH_BYTES: usize = 2 << 20;
/// The usual bytes of a null.
const NULL_BYTES: usize = 8;

/// An Arrow IPC stream. Unless it is finished, it ends in a way that its reader refuses.
pub(crate) struct ArrowStream<W: Write> {
    out: BufWriter<W>,
    columns: [Column; 8],
    is_complete: [bool; 2],
    /// The least bytes of a row, and the bytes of those that wait.
    row_bytes: usize,
    bytes: usize,
    /// The kinds of doubts that the user was told of.
    reported: Vec<Doubt>,
    /// Whether the user was told of a timestamp that is left out.
    has_dropped_time: bool,
    is_finished: bool,
}

impl<W: Write> ArrowStream<W> {
    /// Writes the schema at once.
    pub(crate) fn new(types: &Types, out: W) -> io::Result<Self> {
        let of_part =
            |part: Part| Column::new(part.name(), types.of(part).cloned().unwrap_or(ColumnType::Binary));
        let header = vec![("key".to_owned(), ColumnType::Text), ("value".to_owned(), ColumnType::Binary)];
        let columns = [
            of_part(Part::Key),
            of_part(Part::Value),
            Column::new("topic", ColumnType::Text),
            Column::new("partition", ColumnType::Int32),
            Column::new("offset", ColumnType::Int64),
            Column::new("timestamp", ColumnType::Timestamp(Digits::Micros)),
            Column::new("timestampType", ColumnType::Int32),
            Column::new("headers", ColumnType::List(ColumnType::Struct(header).into())),
        ];
        let mut row_bytes = 0;
        columns.iter().for_each(|column| column.visit(&mut |_| row_bytes += NULL_BYTES));
        let mut out = BufWriter::new(out);
        ipc::write_schema(&columns, &[(TYPES_KEY, serde_json::to_string(types)?)], &mut out)?;
        out.flush()?;
        Ok(Self {
            out,
            columns,
            is_complete: Part::BOTH.map(|part| types.is_complete(part)),
            row_bytes,
            bytes: 0,
            reported: Vec::new(),
            has_dropped_time: false,
            is_finished: false,
        })
    }

    /// Takes whole rows. Fails for a record that doesn't fit the types.
    pub(crate) fn add(&mut self, mut rows: &[u8]) -> io::Result<()> {
        while let Some(row) = Row::take(&mut rows) {
            self.add_row(&row).map_err(|cause| io::Error::other(format!("{}: {cause}", path_of(&row))))?;
            let stored = row.parts[0].1.len() + row.parts[1].1.len() + row.headers.bytes().len();
            self.bytes += self.row_bytes + stored;
            if self.bytes >= BATCH_BYTES {
                self.flush()?;
            }
        }
        Ok(())
    }

    /// Writes the rows that wait.
    pub(crate) fn flush(&mut self) -> io::Result<()> {
        if std::mem::take(&mut self.bytes) > 0 {
            ipc::write_batch(&self.columns, &mut self.out)?;
            self.columns.iter_mut().for_each(Column::clear);
        }
        self.out.flush()
    }

    /// Tells the reader that it has all records.
    pub(crate) fn finish(mut self) -> io::Result<()> {
        self.flush()?;
        self.warn_of_absent_fields();
        self.is_finished = true;
        self.out.write_all(&ipc::END)?;
        self.out.flush()
    }

    /// In a type that the user has written, a field that no record has is usually a typing error.
    fn warn_of_absent_fields(&self) {
        for part in Part::BOTH.into_iter().filter(|part| !part.choose(self.is_complete)) {
            for path in self.columns[part as usize].absent_fields() {
                tracing::warn!("no record has the field {}{path}, so its column is null", part.name());
            }
        }
    }

    fn add_row(&mut self, row: &Row<'_>) -> Result<(), String> {
        for part in Part::BOTH {
            let doubt = self.add_part(row, part).map_err(|misfit| {
                let (form, bytes) = part.choose(row.parts);
                let advice =
                    advice_for_number(part, bytes).filter(|_| form == Form::Stored).unwrap_or_default();
                format!(
                    "{}{advice}; docs/python.md says how to choose another type",
                    misfit.below(part.name())
                )
            })?;
            if let Some((kind, cause)) = doubt.filter(|(kind, _)| !self.reported.contains(kind)) {
                self.reported.push(kind);
                tracing::warn!("{}: {}", path_of(row), cause.below(part.name()));
            }
        }
        self.add_metadata(row).map_err(|misfit| misfit.below("headers"))
    }

    fn add_part(&mut self, row: &Row<'_>, part: Part) -> Result<Option<(Doubt, Misfit)>, Misfit> {
        let column = &mut self.columns[part as usize];
        let (form, bytes) = part.choose(row.parts);
        if form == Form::Null || form == Form::Stored && column.of == ColumnType::Binary {
            return column.push_bytes((form != Form::Null).then_some(bytes)).map(|()| None);
        }
        if form == Form::Cells {
            let pushed = column.push_cells(&mut &*bytes);
            return pushed
                .map(|()| None)
                .ok_or_else(|| Misfit::new("it has a field twice, or is larger than 2 GiB"));
        }
        let text = std::str::from_utf8(bytes)
            .map_err(|_| Misfit::new("it matches no schema, and is not valid UTF-8"))?;
        if form == Form::Stored && matches!(column.of, ColumnType::Text | ColumnType::Json) {
            let doubt = Doubt::BinaryNumber(part);
            let is_suspect = bytes.first() == Some(&0) && !self.reported.contains(&doubt);
            let advice = is_suspect.then(|| advice_for_number(part, bytes)).flatten();
            column.push_bytes(Some(bytes))?;
            return Ok(advice
                .map(|advice| (doubt, Misfit::new(format!("its text begins with a zero byte{advice}")))));
        }
        Filling::new(part.choose(self.is_complete)).push(column, text)
    }

    fn add_metadata(&mut self, row: &Row<'_>) -> Result<(), Misfit> {
        let head = &row.head;
        let micros = head.timestamp_ms.checked_mul(1000);
        if micros.is_none() && !std::mem::replace(&mut self.has_dropped_time, true) {
            let ms = head.timestamp_ms;
            tracing::warn!(
                "{}: the timestamp {ms} ms is out of range for the column, so such timestamps are null",
                path_of(row)
            );
        }
        let micros = micros.filter(|_| Timestamp(head.timestamp_ms) != Timestamp::NONE).map(i64::to_le_bytes);
        let [_, _, topic, partition, offset, timestamp, timestamp_type, headers] = &mut self.columns;
        topic.push_bytes(Some(row.topic))?;
        partition.push_bytes(Some(&head.partition.to_le_bytes()))?;
        offset.push_bytes(Some(&head.offset.to_le_bytes()))?;
        timestamp.push_bytes(micros.as_ref().map(|bytes| &bytes[..]))?;
        timestamp_type.push_bytes(Some(&i32::from(head.timestamp_type).to_le_bytes()))?;
        push_headers(headers, row.headers)
    }
}

impl<W: Write> Drop for ArrowStream<W> {
    fn drop(&mut self) {
        if !self.is_finished {
            // The command has an error to report already.
            let _ = self.out.write_all(&ipc::BROKEN_END);
        }
    }
}

/// As in Spark, a record without headers has null, and bytes of a name that are not UTF-8 are replaced.
fn push_headers(column: &mut Column, headers: Headers<'_>) -> Result<(), Misfit> {
    if headers.is_empty() {
        return column.push_bytes(None);
    }
    let pairs = &mut column.children[0];
    for header in headers.iter() {
        pairs.children[0].push_bytes(Some(String::from_utf8_lossy(header.name).as_bytes()))?;
        pairs.children[1].push_bytes(header.value)?;
        pairs.end_value()?;
    }
    column.end_value()
}

fn path_of(row: &Row<'_>) -> String {
    format!("{}/{}/by-offset/{}", String::from_utf8_lossy(row.topic), row.head.partition, row.head.offset)
}
