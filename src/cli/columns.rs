//! Tables for people.

use std::fmt::Display;

use crate::units::printable::Printable;

/// Returns one line for each row, with aligned columns. The cells are escaped.
pub(super) fn lines(rows: &[Vec<String>]) -> Vec<String> {
    let rows: Vec<Vec<_>> =
        rows.iter().map(|row| row.iter().map(|cell| Printable(cell).to_string()).collect()).collect();
    let width =
        |column: usize| rows.iter().filter_map(|row| row.get(column)).map(|cell| cell.chars().count()).max();
    let widths: Vec<_> = (0..).map_while(width).collect();
    let line = |row: &Vec<String>| {
        row.iter().zip(&widths).map(|(cell, width)| format!("{cell:<width$}  ")).collect::<String>()
    };
    rows.iter().map(|row| line(row).trim_end().to_owned()).collect()
}

/// Returns the text of rows below a header.
pub(super) fn table(header: &[&str], rows: impl Iterator<Item = Vec<String>>) -> String {
    let header = header.iter().copied().map(str::to_owned).collect();
    lines(&std::iter::once(header).chain(rows).collect::<Vec<_>>()).join("\n") + "\n"
}

/// An unknown value is `-`.
pub(super) fn cell(value: Option<impl Display>) -> String {
    value.map_or_else(|| "-".to_owned(), |value| value.to_string())
}

/// Returns the two largest units of a duration, as in `3d4h` and `12m5s`. The second is left out if it is zero.
///
/// jiff's spans end at 20,000 years, but people set `retention.ms` to the largest `long`.
pub(super) fn duration(seconds: i64) -> String {
    let (minutes, hours, days) = (seconds / 60, seconds / 3600, seconds / 86_400);
    let (first, rest, unit) = match seconds {
        ..60 => return format!("{seconds}s"),
        60..3600 => (format!("{minutes}m"), seconds % 60, 's'),
        3600..86_400 => (format!("{hours}h"), minutes % 60, 'm'),
        _ => (format!("{days}d"), hours % 24, 'h'),
    };
    if rest == 0 { first } else { format!("{first}{rest}{unit}") }
}
