//! Defaults that break Avro's specification. Registries have accepted them, and Java's readers give them a value
//! (`ResolvingGrammarGenerator.encode`).

use crate::decode::avro::schema::Type;
use crate::decode::tree::Json;

/// A schema may claim any size for a `fixed`, so a default that lacks more bytes stays invalid.
const MAX_PADDING_BYTES: usize = 1024;

/// Returns the valid default that Java reads in place of `json`. `None` if `json` needs no correction, or Java has none.
pub(super) fn corrected_default<'a>(of: &Type, json: &'a Json<'a>) -> Option<Json<'a>> {
    Some(match (of, json) {
        (Type::Float | Type::Double, Json::Text(text)) if text.trim().parse().is_ok_and(f64::is_finite) => {
            Json::Number(text.trim())
        }
        (Type::Int(_) | Type::Long(_), Json::Number(text)) if !text.contains(['e', 'E']) => {
            Json::Number(text.split_once('.').filter(|(_, fraction)| *fraction != "0")?.0)
        }
        (Type::Bytes(_) | Type::Fixed { .. }, Json::Text(text)) => {
            let len = if let Type::Fixed { len, .. } = of { *len } else { text.chars().count() };
            let letters = text.chars().map(|letter| if letter > '\u{ff}' { '?' } else { letter });
            let padded: String =
                letters.chain(std::iter::repeat_n('\0', MAX_PADDING_BYTES)).take(len).collect();
            (padded != *text).then_some(Json::Text(padded))?
        }
        (Type::Array(_), Json::Object(members)) => {
            Json::List(members.iter().map(|(_, value)| value.clone()).collect())
        }
        (Type::Record { fields, .. }, Json::Object(members)) => {
            let known = members.iter().filter(|(name, _)| fields.iter().any(|field| *field.name == **name));
            (known.clone().count() < members.len()).then(|| Json::Object(known.cloned().collect()))?
        }
        (Type::Array(_), Json::List(_)) | (Type::Map(_), Json::Object(_)) => return None,
        (Type::Map(_), Json::List(items)) if !items.is_empty() => return None,
        (Type::Array(_), _) => Json::List(Vec::new()),
        (Type::Map(_) | Type::Record { .. }, _) => Json::Object(Vec::new()),
        _ => return None,
    })
}
