//! The envelope of Connect's `JsonConverter`: `{"schema":..,"payload":..}`. It is shown as its payload, with decimals, dates and times
//! as text.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

use crate::decode::decimal;
use crate::decode::fault::MAX_PAYLOAD_BYTES;
use crate::decode::json::{close, push_text};
use crate::decode::logical::{Logical, VARIABLE_SCALE_DECIMAL};
use crate::decode::numbers::Numbers;
use crate::decode::tree::Json;

/// The name in `value_schema`.
pub(super) const NAME: &str = "connect-json";

/// A quick test that all other values fail.
#[inline]
pub(crate) fn may_be_envelope(bytes: &[u8]) -> bool {
    bytes.strip_prefix(b"{").is_some_and(|rest| rest.trim_ascii_start().starts_with(b"\"schema\""))
}

/// Returns the payload as `--pretty` shows it. `None` if the bytes are not an envelope.
#[inline]
pub(crate) fn payload_of_envelope(bytes: &[u8]) -> Option<Vec<u8>> {
    let mut payload = may_be_envelope(bytes).then(Vec::new)?;
    decode(bytes, Numbers::default(), &mut payload).map(|()| payload)
}

/// Appends the payload. `None` if the bytes are no envelope; then nothing is appended.
pub(super) fn decode(bytes: &[u8], numbers: Numbers, out: &mut Vec<u8>) -> Option<()> {
    let text = std::str::from_utf8(bytes)
        .ok()
        .filter(|_| may_be_envelope(bytes) && bytes.len() <= MAX_PAYLOAD_BYTES)?;
    let envelope =
        Json::parse(text).ok().filter(|json| matches!(json, Json::Object(members) if members.len() == 2))?;
    let schema = envelope.get("schema").filter(|schema| schema.get("type").is_some())?;
    push(schema, envelope.get("payload")?, numbers, out);
    Some(())
}

fn push(schema: &Json<'_>, value: &Json<'_>, numbers: Numbers, out: &mut Vec<u8>) {
    if push_logical(schema, value, numbers, out).is_some() {
        return;
    }
    match (value, schema.get("items")) {
        (Json::List(items), Some(of)) => {
            out.push(b'[');
            for item in items {
                push(of, item, numbers, out);
                out.push(b',');
            }
            close(b']', out);
        }
        (Json::Object(members), _) => {
            let fields = if let Some(Json::List(fields)) = schema.get("fields") { &**fields } else { &[] };
            out.push(b'{');
            for (index, (name, member)) in members.iter().enumerate() {
                let is_named = |field: &&Json<'_>| field.get("field").and_then(Json::as_text) == Some(name);
                let field = fields.get(index).filter(is_named).or_else(|| fields.iter().find(is_named));
                push_text(name, out);
                out.push(b':');
                push(field.or(schema.get("values")).unwrap_or(&Json::Null), member, numbers, out);
                out.push(b',');
            }
            close(b'}', out);
        }
        _ => value.push(out),
    }
}

fn push_logical(schema: &Json<'_>, value: &Json<'_>, numbers: Numbers, out: &mut Vec<u8>) -> Option<()> {
    let name = schema.get("name")?.as_text()?;
    let bytes = |json: &Json<'_>| STANDARD.decode(json.as_text()?).ok();
    if name == VARIABLE_SCALE_DECIMAL {
        let Json::Number(scale) = value.get("scale")? else { return None };
        return decimal::push(&bytes(value.get("value")?)?, scale.parse().ok()?, numbers, out);
    }
    let scale = schema.get("parameters").and_then(|parameters| parameters.get("scale")?.as_text());
    let logical = Logical::of_connect(name, scale)?;
    match value {
        Json::Number(number) => logical.push_number(number.parse().ok()?, out),
        _ => logical.push_bytes(&bytes(value)?, numbers, out),
    }
}
