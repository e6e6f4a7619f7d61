//! The escapes of JSON's strings. `M\u00fcller` and `a\/b` are other spellings of a text, and a search finds them by that text.

/// Appends JSON with each escape replaced by its character.
pub(super) fn push_unescaped(mut json: &[u8], out: &mut Vec<u8>) {
    while let Some(at) = memchr::memchr(b'\\', json) {
        out.extend_from_slice(&json[..at]);
        let (letter, len) = escape_at(&json[at..]).unwrap_or(('\\', 1));
        out.extend_from_slice(letter.encode_utf8(&mut [0; 4]).as_bytes());
        json = &json[at + len..];
    }
    out.extend_from_slice(json);
}

/// Whether `bytes` have an escape of a character with a byte that `is_wanted`, also within JSON that is itself a string.
#[inline]
pub(super) fn has_escape(bytes: &[u8], is_wanted: impl Fn(u8) -> bool) -> bool {
    memchr::memchr_iter(b'\\', bytes).any(|at| match escape_at(&bytes[at..]) {
        // These may be a part of an escape of the next level. No usual encoder writes them so.
        Some((letter, 6)) if letter == '\\' || letter.is_ascii_alphanumeric() => true,
        Some((letter, _)) => letter.encode_utf8(&mut [0; 4]).bytes().any(&is_wanted),
        // Within such a string, the second half of a pair has two backslashes.
        None => bytes[at..].starts_with(b"\\ud") || bytes[at..].starts_with(b"\\uD"),
    })
}

/// Returns the character and the length of the escape with which `bytes` begin.
#[inline]
fn escape_at(bytes: &[u8]) -> Option<(char, usize)> {
    let letter = match bytes.get(1)? {
        same @ (b'"' | b'\\' | b'/') => *same,
        b'b' => 0x08,
        b'f' => 0x0c,
        b'n' => b'\n',
        b'r' => b'\r',
        b't' => b'\t',
        b'u' => {
            let units = [0, 6].into_iter().map_while(|at| code_unit(bytes.get(at..at + 6)?));
            let letter = char::decode_utf16(units).next()?.ok()?;
            return Some((letter, 6 * letter.len_utf16()));
        }
        _ => return None,
    };
    Some((letter.into(), 2))
}

fn code_unit(escape: &[u8]) -> Option<u16> {
    let digits = escape.strip_prefix(b"\\u")?;
    digits.iter().try_fold(0, |unit, digit| Some(unit << 4 | char::from(*digit).to_digit(16)? as u16))
}
