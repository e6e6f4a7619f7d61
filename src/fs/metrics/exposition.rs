//! Writes metrics in Prometheus' text format 0.0.4. Samples form families, which have a help text and a type.

use std::fmt::{Display, Write};

use crate::units::printable::is_printable;

/// The text written so far.
#[derive(Debug, Default)]
pub(super) struct Exposition {
    text: String,
}

/// The family that samples are added to.
pub(super) struct Family<'a> {
    text: &'a mut String,
    name: &'static str,
}

impl Exposition {
    /// Begins a family of counters, which only grow. By convention, `name` ends in `_total`.
    pub(super) fn counter(&mut self, name: &'static str, help: &'static str) -> Family<'_> {
        self.family(name, "counter", help)
    }

    /// Begins a family of gauges, which go up and down.
    pub(super) fn gauge(&mut self, name: &'static str, help: &'static str) -> Family<'_> {
        self.family(name, "gauge", help)
    }

    fn family(&mut self, name: &'static str, kind: &str, help: &str) -> Family<'_> {
        let help = help.replace('\\', "\\\\").replace('\n', "\\n");
        self.text.push_str(&format!("# HELP {name} {help}\n# TYPE {name} {kind}\n"));
        Family { text: &mut self.text, name }
    }

    /// Returns the text as bytes.
    pub(super) fn into_bytes(self) -> Vec<u8> {
        self.text.into_bytes()
    }
}

impl Family<'_> {
    /// Adds a single sample without labels.
    pub(super) fn one(mut self, value: impl Display) {
        self.add(&[], value);
    }

    /// Adds a single sample without labels, if there is a value.
    pub(super) fn maybe(self, value: Option<impl Display>) {
        if let Some(value) = value {
            self.one(value);
        }
    }

    /// Adds a sample for each pair of a label value and a sample value. All have the label `label`.
    pub(super) fn each<L: AsRef<str>, V: Display>(
        mut self,
        label: &str,
        samples: impl IntoIterator<Item = (L, V)>,
    ) {
        for (value, sample) in samples {
            self.add(&[(label, value.as_ref())], sample);
        }
    }

    /// Adds a sample with these pairs of label names and values.
    pub(super) fn add(&mut self, labels: &[(&str, &str)], value: impl Display) {
        self.text.push_str(self.name);
        for (index, (label, text)) in labels.iter().enumerate() {
            self.text.push_str(if index == 0 { "{" } else { "," });
            self.text.push_str(label);
            self.text.push_str("=\"");
            text.chars().for_each(|c| self.push_escaped(c));
            self.text.push('"');
        }
        // Writing to a string doesn't fail.
        let _ = writeln!(self.text, "{} {value}", if labels.is_empty() { "" } else { "}" });
    }

    fn push_escaped(&mut self, c: char) {
        match c {
            '\\' => self.text.push_str("\\\\"),
            '"' => self.text.push_str("\\\""),
            '\n' => self.text.push_str("\\n"),
            // The format has no other escapes, so this one becomes a part of the value.
            other if other != '\t' && !is_printable(other) => {
                self.text.push_str(&format!("\\{}", other.escape_default()));
            }
            c => self.text.push(c),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn families_are_written_one_after_another() {
        let mut text = Exposition::default();
        text.counter("a_total", "Things.").one(u64::MAX);
        text.gauge("b_seconds", "Times.").each("of", [("x", 0.25), ("y", 1e-9), ("z", 2e9)]);
        text.gauge("c", "Nothing yet.").each("of", [("", 0); 0]);
        let expected = "\
            # HELP a_total Things.\n# TYPE a_total counter\na_total 18446744073709551615\n\
            # HELP b_seconds Times.\n# TYPE b_seconds gauge\n\
            b_seconds{of=\"x\"} 0.25\nb_seconds{of=\"y\"} 0.000000001\nb_seconds{of=\"z\"} 2000000000\n\
            # HELP c Nothing yet.\n# TYPE c gauge\n";
        assert_eq!(String::from_utf8(text.into_bytes()).unwrap(), expected);
    }

    #[test]
    fn special_characters_are_escaped() {
        let mut text = Exposition::default();
        text.gauge("a", "One \"line\",\na \\.").add(&[("b", "\"\\\n\tä{}"), ("c", "")], 1);
        let expected =
            "# HELP a One \"line\",\\na \\\\.\n# TYPE a gauge\na{b=\"\\\"\\\\\\n\tä{}\",c=\"\"} 1\n";
        assert_eq!(String::from_utf8(text.into_bytes()).unwrap(), expected);
    }
}
