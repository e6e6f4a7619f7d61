//! Reads and writes the table in `docs/development/benchmarks.md`, which contains the expected number of instructions
//! and a limit for each loop.

use std::fmt::Write as _;
use std::fs;
use std::path::PathBuf;

/// The lines before and after the table in the document.
const MARKS: [&str; 2] = [
    "<!-- instructions: written by benches/instructions with TOPICFS_BLESS=1 -->\n",
    "<!-- end of instructions -->\n",
];

/// The limit as a multiple of the measured count. Another compiler version can cause such a difference.
const ROOM: f64 = 1.3;

/// A row of the table.
#[derive(Debug, Clone, PartialEq)]
pub struct Line {
    /// The name of the loop.
    pub name: String,
    /// The unit of work.
    pub unit: String,
    /// Instructions per unit.
    pub counted: f64,
    /// The largest accepted number of instructions per unit.
    pub most: f64,
}

impl Line {
    /// Creates the row for a new measurement.
    pub fn new(name: &str, unit: &str, counted: f64) -> Self {
        Self { name: name.to_owned(), unit: unit.to_owned(), counted, most: counted * ROOM }
    }

    fn parse(line: &str) -> Option<Self> {
        let mut cells = line.split('|').skip(1).map(str::trim);
        let mut cell = || cells.next().map(str::to_owned);
        let (name, unit) = (cell()?, cell()?);
        let mut number = || cell()?.parse().ok();
        Some(Self { name, unit, counted: number()?, most: number()? })
    }
}

fn path() -> PathBuf {
    PathBuf::from(concat!(env!("CARGO_MANIFEST_DIR"), "/docs/development/benchmarks.md"))
}

/// Splits the document into the text before the table, the table, and the text after it.
fn parts(document: &str) -> (&str, &str, &str) {
    let (before, rest) = document.split_once(MARKS[0]).expect("where the table begins");
    let (table, after) = rest.split_once(MARKS[1]).expect("where the table ends");
    (before, table, after)
}

/// Reads the table.
pub fn read() -> Vec<Line> {
    let document = fs::read_to_string(path()).expect("docs/development/benchmarks.md");
    parts(&document).1.lines().filter_map(Line::parse).collect()
}

/// Replaces the table.
pub fn write(lines: &[Line]) {
    let document = fs::read_to_string(path()).expect("docs/development/benchmarks.md");
    let (before, _, after) = parts(&document);
    let mut table = "\n| what | for each | instructions | at most |\n|---|---|---|---|\n".to_owned();
    for Line { name, unit, counted, most } in lines {
        writeln!(table, "| {name} | {unit} | {} | {} |", shown(*counted), shown(*most)).expect("a string");
    }
    let new = [before, MARKS[0], &table, "\n", MARKS[1], after].concat();
    fs::write(path(), new).expect("the document can be written");
}

/// Formats a number with three significant digits.
pub fn shown(number: f64) -> String {
    let digits = match number {
        ..10.0 => 2,
        ..100.0 => 1,
        _ => 0,
    };
    format!("{number:.digits$}")
}
