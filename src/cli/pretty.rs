//! `--pretty`: shows records to people.
//!
//! ```text
//! orders/0  offset 1505  2026-11-29 00:37:24.158 CET
//! key     order-5556
//! header  source=warehouse
//! value   {
//!           "status": "packed"
//!         }
//! ```
//! The text is made from the lines of `.jsonl`, so it works for every file of records. All bytes of a record are escaped or indented,
//! so they can neither drive a terminal nor pass for another record.

use std::io::{self, Write};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use clap::ColorChoice;
use jiff::tz::TimeZone;
use serde::Deserialize;
use serde_json::value::RawValue;

use super::args::PrintArgs;
use super::messages::has_colours;
use super::output::Stdout;
use crate::config::local_timezone;
use crate::fs::mounted::Fs;
use crate::fs::names::walk::ExistingPath;
use crate::opened::source::Opened;
use crate::opened::transaction_labels::TransactionLabels;
use crate::query::search::line::{Lines, PATH_COLOUR, TIME_COLOUR, push_escaped};
use crate::units::Offset;
use crate::units::printable::escape_json;
use crate::view::formats::json::as_json;

/// Parameters of the escape sequence SGR. The members of JSON have the colours of jq.
const LABEL_COLOUR: &str = "2";
const NAME_COLOUR: &str = "1;34";
const STRING_COLOUR: &str = "32";
/// The column at which keys and values begin.
const MARGIN: usize = 8;
/// Deeper JSON is not indented further, so that the output grows no faster than the value.
const MAX_DEPTH: usize = 32;

/// How a command prints records.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Look {
    /// As the bytes of their file.
    Plain,
    Pretty,
}

impl Look {
    pub(super) const fn of(args: &PrintArgs) -> Self {
        if args.pretty { Self::Pretty } else { Self::Plain }
    }

    /// Returns advice for a user who sees the bytes of values that have a schema.
    pub(super) fn schema_hint(self, fs: &Fs, file: &ExistingPath) -> Option<String> {
        match self {
            Self::Plain => fs.decoding_hint(file),
            Self::Pretty => fs.missing_schema(&file.node),
        }
    }
}

impl PrintArgs {
    pub(super) fn has_colours(&self) -> bool {
        self.color == ColorChoice::Always || self.color == ColorChoice::Auto && has_colours()
    }

    /// Returns the writer for the content of files.
    pub(super) fn output<'a>(&self, opened: &'a Opened) -> Output<'a> {
        if !self.pretty {
            return Box::new(Stdout);
        }
        let local = local_timezone().unwrap_or(TimeZone::UTC);
        Box::new(PrettyOutput {
            opened,
            transactions: TransactionLabels::default(),
            topic: String::new(),
            zone: local.clone(),
            local,
            colours: Lines { has_colours: self.has_colours(), only_matching: false },
            unfinished: Vec::new(),
        })
    }
}

pub(super) type Output<'a> = Box<dyn Write + Send + 'a>;

/// Takes `.jsonl`, and prints each complete line as a record.
struct PrettyOutput<'a> {
    opened: &'a Opened,
    transactions: TransactionLabels,
    /// The topic of the last record, and its timezone. That is the local one, unless the user has chosen another.
    topic: String,
    zone: TimeZone,
    local: TimeZone,
    colours: Lines,
    unfinished: Vec<u8>,
}

/// A line of `.jsonl`. With `-o value=json`, a value that is JSON has only `value_json`.
#[derive(Deserialize)]
struct Record<'a> {
    topic: String,
    partition: i32,
    offset: i64,
    timestamp: Option<i64>,
    key: Option<Payload>,
    value: Option<Payload>,
    #[serde(borrow)]
    key_json: Option<&'a RawValue>,
    #[serde(borrow)]
    value_json: Option<&'a RawValue>,
    key_schema: Option<serde_json::Value>,
    value_schema: Option<serde_json::Value>,
    headers: Vec<(Payload, Option<Payload>)>,
}

/// The forms that bytes have in `.jsonl`.
#[derive(Deserialize)]
#[serde(untagged)]
enum Payload {
    Text(String),
    Base64 {
        base64: String,
    },
    Hex {
        hex: String,
    },
    Number {
        #[serde(alias = "int", alias = "long", alias = "bigint")]
        number: i64,
    },
}

impl Write for PrettyOutput<'_> {
    fn write(&mut self, piece: &[u8]) -> io::Result<usize> {
        let mut out = Vec::new();
        for line in piece.split_inclusive(|byte| *byte == b'\n') {
            self.unfinished.extend_from_slice(line);
            if line.ends_with(b"\n") {
                let record: Record<'_> = serde_json::from_slice(&self.unfinished)?;
                if record.topic != self.topic {
                    self.zone = self
                        .opened
                        .options
                        .chosen_for(&record.topic)
                        .timezone
                        .unwrap_or_else(|| self.local.clone());
                    self.topic.clone_from(&record.topic);
                }
                let warning =
                    self.transactions.of(self.opened, &record.topic, record.partition, Offset(record.offset));
                self.push_record(&record, warning, &mut out);
                self.unfinished.clear();
            }
        }
        Stdout.write_all(&out).map(|()| piece.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl PrettyOutput<'_> {
    fn push_record(&self, record: &Record<'_>, transaction: Option<&str>, out: &mut Vec<u8>) {
        let place = format!("{}/{}  offset {}", record.topic, record.partition, record.offset);
        self.colours.paint(PATH_COLOUR, out, |out| push_escaped(place.as_bytes(), out));
        out.extend_from_slice(b"  ");
        self.colours.paint(TIME_COLOUR, out, |out| out.extend(self.time(record.timestamp).bytes()));
        for (label, schema) in [("key schema", &record.key_schema), ("schema", &record.value_schema)] {
            let Some(schema) = schema else { continue };
            let name = schema.as_str().map_or_else(|| schema.to_string(), str::to_owned);
            push_escaped(format!("  {label} {name}").as_bytes(), out);
        }
        if let Some(state) = transaction {
            out.extend(format!("  in an {state} transaction").bytes());
        }
        if record.key.is_some() || record.key_json.is_some() {
            self.push_label("key", out);
            self.push_part(record.key.as_ref(), record.key_json, out);
        }
        for (name, value) in &record.headers {
            self.push_label("header", out);
            push_escaped(&name.bytes(), out);
            if let Some(value) = value {
                out.push(b'=');
                self.push_header(&name.bytes(), value, out);
            }
        }
        let is_tombstone = record.value.is_none() && record.value_json.is_none();
        self.push_label(if is_tombstone { "tombstone" } else { "value" }, out);
        self.push_part(record.value.as_ref(), record.value_json, out);
        out.extend_from_slice(b"\n\n");
    }

    /// Dead letters have a time in milliseconds, and a stack trace of many lines.
    fn push_header(&self, name: &[u8], value: &Payload, out: &mut Vec<u8>) {
        match value {
            Payload::Number { number } if name.ends_with(b"timestamp") => {
                out.extend(format!("{number} ({})", self.time(Some(*number))).bytes());
            }
            Payload::Text(text) if name.ends_with(b"stacktrace") => {
                for (index, line) in text.lines().enumerate() {
                    if index > 0 {
                        push_new_line(1, out);
                    }
                    push_escaped(line.replace('\t', "  ").as_bytes(), out);
                }
            }
            _ => push_escaped(&value.bytes(), out),
        }
    }

    fn time(&self, ms: Option<i64>) -> String {
        let Some(ms) = ms else { return "no time".to_owned() };
        let Ok(time) = jiff::Timestamp::from_millisecond(ms) else { return format!("{ms} ms") };
        time.to_zoned_datetime(self.zone.clone()).strftime("%Y-%m-%d %H:%M:%S%.3f %Z").to_string()
    }

    fn push_label(&self, label: &str, out: &mut Vec<u8>) {
        out.push(b'\n');
        self.colours.paint(LABEL_COLOUR, out, |out| drop(write!(out, "{label:MARGIN$}")));
    }

    fn push_part(&self, payload: Option<&Payload>, decoded: Option<&RawValue>, out: &mut Vec<u8>) {
        match (decoded, payload) {
            (Some(json), _) => self.push_json(json.get(), out),
            (None, Some(Payload::Text(text))) if as_json(text.as_bytes()).is_some() => {
                self.push_json(text, out);
            }
            (None, Some(Payload::Text(text))) => {
                for (index, line) in text.split('\n').enumerate() {
                    if index > 0 {
                        push_new_line(0, out);
                    }
                    push_escaped(line.as_bytes(), out);
                }
            }
            (None, Some(bytes)) => push_escaped(&bytes.bytes(), out),
            (None, None) => {}
        }
    }

    /// Indents valid JSON. Its tokens stay as they are, so numbers keep their digits, and members their order and repetitions.
    fn push_json(&self, json: &str, out: &mut Vec<u8>) {
        let (mut tokens, mut depth) = (tokens(json).peekable(), 0);
        while let Some(token) = tokens.next() {
            match token {
                "{" | "[" => {
                    out.extend(token.bytes());
                    if let Some(end) = tokens.next_if(|next| ["}", "]"].contains(next)) {
                        out.extend(end.bytes());
                    } else {
                        depth += 1;
                        push_new_line(depth, out);
                    }
                }
                "}" | "]" => {
                    depth -= 1;
                    push_new_line(depth, out);
                    out.extend(token.bytes());
                }
                "," => {
                    out.push(b',');
                    push_new_line(depth, out);
                }
                ":" => out.extend_from_slice(b": "),
                _ if token.starts_with('"') => {
                    let colour = if tokens.peek() == Some(&":") { NAME_COLOUR } else { STRING_COLOUR };
                    self.colours.paint(colour, out, |out| out.extend(escape_json(token).bytes()));
                }
                _ => out.extend(token.bytes()),
            }
        }
    }
}

impl Payload {
    fn bytes(&self) -> Vec<u8> {
        match self {
            Self::Text(text) | Self::Hex { hex: text } => text.clone().into_bytes(),
            Self::Number { number } => number.to_string().into_bytes(),
            Self::Base64 { base64 } => {
                STANDARD.decode(base64).unwrap_or_else(|_| base64.clone().into_bytes())
            }
        }
    }
}

fn push_new_line(depth: usize, out: &mut Vec<u8>) {
    out.push(b'\n');
    out.resize(out.len() + MARGIN + 2 * depth.min(MAX_DEPTH), b' ');
}

/// Splits valid JSON into its tokens, without white space.
fn tokens(mut json: &str) -> impl Iterator<Item = &str> {
    std::iter::from_fn(move || {
        json = json.trim_ascii_start();
        let len = match json.bytes().next()? {
            b'"' => {
                let mut end = 1;
                while *json.as_bytes().get(end)? != b'"' {
                    end += if json.as_bytes()[end] == b'\\' { 2 } else { 1 };
                }
                end + 1
            }
            b'{' | b'[' | b'}' | b']' | b',' | b':' => 1,
            _ => json.find([',', '}', ']', ' ', '\t', '\r', '\n']).unwrap_or(json.len()),
        };
        let (token, rest) = json.split_at(len);
        json = rest;
        Some(token)
    })
}
