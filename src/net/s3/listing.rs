//! The requests and answers of `ListObjectsV2`.

use std::io;
use std::time::SystemTime;

use percent_encoding::percent_decode_str;
use serde::Deserialize;

use crate::net::aws;

/// How far a listing goes below its prefix.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Depth {
    All,
    /// Only keys without another slash.
    OneLevel,
}

/// One version of an object.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub(crate) struct ListedObject {
    pub(crate) key: String,
    pub(crate) len: u64,
    /// Without quotes. Some servers list none.
    pub(crate) etag: Option<String>,
    pub(crate) modified: SystemTime,
    /// Whether its storage class can't be read at once. The class stays the same while a thawed copy exists.
    pub(crate) is_cold: bool,
}

impl ListedObject {
    /// Describes an object that is known without a listing.
    pub(crate) const fn new(key: String, len: u64) -> Self {
        Self { key, len, etag: None, modified: SystemTime::UNIX_EPOCH, is_cold: false }
    }
}

/// Objects, and with [`Depth::OneLevel`] also the prefixes of the directories. These end with a slash.
pub(crate) type Level = (Vec<ListedObject>, Vec<String>);

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Page {
    /// It is required, so that no other document passes for an empty listing.
    is_truncated: bool,
    next_continuation_token: Option<String>,
    encoding_type: Option<String>,
    #[serde(default)]
    contents: Vec<Entry>,
    #[serde(default)]
    common_prefixes: Vec<Directory>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Directory {
    #[serde(default)]
    prefix: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Entry {
    key: String,
    size: u64,
    e_tag: Option<String>,
    last_modified: Option<String>,
    storage_class: Option<String>,
}

/// Returns the query for the first page behind the key `after`, or for the page that `token` names.
pub(super) fn query(prefix: &str, after: &str, depth: Depth, token: Option<&str>) -> String {
    // XML can't hold all the characters of keys.
    let mut parameters = vec![("list-type", "2"), ("encoding-type", "url"), ("prefix", prefix)];
    parameters.extend((depth == Depth::OneLevel).then_some(("delimiter", "/")));
    match token {
        Some(token) => parameters.push(("continuation-token", token)),
        None if after.is_empty() => {}
        None => parameters.push(("start-after", after)),
    }
    aws::query(&parameters.into_iter().map(|(name, value)| (name, value.to_owned())).collect::<Vec<_>>())
}

/// Returns the content of a page, and the token of the next one.
pub(super) fn parse(document: &[u8]) -> io::Result<(Level, Option<String>)> {
    let page: Page = quick_xml::de::from_reader(document).map_err(|_| {
        io::Error::other("the answer is not a bucket listing; check that s3.endpoint points to the S3 API")
    })?;
    let next = page.next_continuation_token.filter(|token| page.is_truncated && !token.is_empty());
    if page.is_truncated && next.is_none() {
        return Err(io::Error::other("the server can't continue a listing: it lacks ListObjectsV2"));
    }
    let is_escaped = page.encoding_type.as_deref() == Some("url");
    let time = |text: String| SystemTime::try_from(text.parse::<jiff::Timestamp>().ok()?).ok();
    let decoded = |key: String| match is_escaped {
        true => percent_decode_str(&key.replace('+', " ")).decode_utf8_lossy().into_owned(),
        false => key,
    };
    let object = |entry: Entry| ListedObject {
        key: decoded(entry.key),
        len: entry.size,
        etag: entry.e_tag.map(|etag| plain_etag(&etag).to_owned()).filter(|etag| !etag.is_empty()),
        modified: entry.last_modified.and_then(time).unwrap_or(SystemTime::UNIX_EPOCH),
        is_cold: matches!(entry.storage_class.as_deref(), Some("GLACIER" | "DEEP_ARCHIVE")),
    };
    let objects = page.contents.into_iter().map(object).collect();
    let directories = page.common_prefixes.into_iter().map(|directory| decoded(directory.prefix)).collect();
    Ok(((objects, directories), next))
}

pub(super) fn plain_etag(etag: &str) -> &str {
    etag.trim_start_matches("W/").trim_matches('"')
}

#[cfg(test)]
mod tests {
    use super::*;

    fn keys(head: &str) -> io::Result<Vec<String>> {
        let page = format!("<R>{head}<Contents><Key>a+b%2Bc</Key><Size>1</Size></Contents></R>");
        Ok(parse(page.as_bytes())?.0.0.into_iter().map(|object| object.key).collect())
    }

    #[test]
    fn keys_are_decoded_only_if_the_server_has_encoded_them() {
        assert_eq!(
            keys("<IsTruncated>false</IsTruncated><EncodingType>url</EncodingType>").unwrap(),
            ["a b+c"]
        );
        assert_eq!(keys("<IsTruncated>false</IsTruncated>").unwrap(), ["a+b%2Bc"]);
    }

    #[test]
    fn a_page_that_may_be_incomplete_is_an_error() {
        assert!(keys("<IsTruncated>true</IsTruncated>").unwrap_err().to_string().contains("ListObjectsV2"));
        assert!(keys("").unwrap_err().to_string().contains("not a bucket listing"));
    }
}
