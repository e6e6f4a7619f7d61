//! The words of a text as the search in the help compares them.

/// These say nothing about a job.
const FILLERS: [&str; 14] =
    ["all", "and", "as", "by", "data", "for", "in", "no", "of", "on", "only", "the", "to", "with"];

/// Words of the help, and other words that people have for them.
const SYNONYMS: [(&str, &str); 18] = [
    ("authentication", "user username password sasl ssl tls auth login cert mechanism"),
    ("backwards", "reverse desc descending"),
    ("configuration", "config settings retention"),
    ("decoded", "deserialize deserializer proto"),
    ("delete", "rm remove drop destroy erase"),
    ("disk", "df space"),
    ("every", "all"),
    ("export", "save download extract"),
    ("fields", "jq path project values"),
    ("first", "sample peek start earliest"),
    ("health", "ping offline unavailable"),
    ("partitions", "leader replicas isr watermarks"),
    ("pattern", "filter match regex prefix"),
    ("prune", "forget expire gc older"),
    ("rename", "mv move as"),
    ("reset", "rewind seek replay set"),
    ("sql", "query duckdb ksql"),
    ("time", "at after before since until timestamp date point snapshot run"),
];

/// Returns the words of a text without their endings, so that `deleted` finds `delete`.
pub(super) fn stems(text: &str) -> Vec<String> {
    let words = text.split(|letter: char| !letter.is_ascii_alphanumeric()).map(str::to_lowercase);
    words
        .filter(|word| word.len() > 1 && !FILLERS.contains(&word.as_str()))
        .map(|word| stem(&word).to_owned())
        .collect()
}

fn stem(word: &str) -> &str {
    let mut shorter = ["ing", "ed", "es", "e", "s"].iter().filter_map(|ending| word.strip_suffix(ending));
    shorter.find(|stem| stem.len() >= 3).unwrap_or(word)
}

/// Returns the stems of the help's words that mean the same as a word of `text`.
pub(super) fn synonyms(text: &str) -> Vec<String> {
    let is_typed = |other: &str| text.split('-').any(|word| stem(word) == stem(other));
    let rows = SYNONYMS.iter().filter(|(_, others)| others.split(' ').any(is_typed));
    rows.map(|(ours, _)| stem(ours).to_owned()).collect()
}

/// Whether one long word begins with the other, as `compress` and `compression` do.
pub(super) fn are_akin(one: &str, other: &str) -> bool {
    one.len().min(other.len()) >= 5 && (one.starts_with(other) || other.starts_with(one))
}

/// Returns the name of which `word` may be a misspelling. People get the first letter right: `send` doesn't mean `head`.
pub(super) fn misspelled<'a>(word: &str, names: impl Iterator<Item = &'a str>) -> Option<&'a str> {
    crate::opened::hints::near(word, names.filter(|name| name.get(..1) == word.get(..1)))
}
