//! `.csv` files, read back by an independent parser.

use topicfs::internals::view::scope::Effort;

use crate::common::model::Numbers;
use crate::common::process::lossy;
use crate::common::{sample, shown};

/// Read back by another program's rules: quotes, null and empty.
fn csv_rows(text: &str) -> Vec<Vec<Option<String>>> {
    let (mut rows, mut row, mut chars) = (Vec::new(), Vec::new(), text.chars().peekable());
    while chars.peek().is_some() {
        let (mut field, mut is_quoted, mut has_quotes) = (String::new(), false, false);
        let end = loop {
            match chars.next() {
                Some('"') if is_quoted && chars.peek() == Some(&'"') => field.extend(chars.next()),
                Some('"') => (is_quoted, has_quotes) = (!is_quoted, true),
                Some(end @ (',' | '\n')) if !is_quoted => break end,
                Some(other) => field.push(other),
                None => panic!("a field without an end"),
            }
        };
        row.push((has_quotes || !field.is_empty()).then_some(field));
        if end == '\n' {
            rows.push(std::mem::take(&mut row));
        }
    }
    rows
}

#[test]
fn csv_has_a_header_line_and_the_records_of_the_log() {
    let data = sample::data();
    let fs = shown::open_default(data.path().join("data"));
    for (csv, jsonl) in [
        ("customers/0/log.csv", "customers/0/log.jsonl"),
        ("customers/0/tail-7.csv", "customers/0/tail-7.jsonl"),
        ("customers/0/by-time/2026-11-28.csv", "customers/0/by-time/2026-11-28.jsonl"),
        ("orders/all/log.csv", "orders/all/log.jsonl"),
        ("orders/all/by-time/2026-11-28.csv", "orders/all/by-time/2026-11-28.jsonl"),
        ("orders/0/by-key/order-5556.csv", "orders/0/by-key/order-5556.jsonl"),
        ("orders/0/by-offset/1000.csv", "orders/0/by-offset/1000.jsonl"),
    ] {
        let bytes = shown::read(&fs, csv);
        let size = fs.attributes(0, &fs.resolve(csv).expect("a path"), Effort::All).expect("a size").size;
        assert_eq!(size, bytes.len() as u64, "{csv}");
        shown::check_slices(&fs, csv, &bytes, &mut Numbers::new(7), 50);
        let rows = csv_rows(&lossy(&bytes));
        let (header, rows) = rows.split_first().expect("a header");
        let header: Vec<_> = header.iter().flatten().map(String::as_str).collect();
        assert_eq!(header, ["partition", "offset", "timestamp", "key", "value"], "{csv}");
        let records = shown::records(&shown::read(&fs, jsonl));
        assert_eq!(rows.len(), records.len(), "{csv}");
        assert!(!rows.is_empty(), "{csv}");
        for (row, record) in rows.iter().zip(&records) {
            let field = |bytes: &Option<Vec<u8>>| bytes.as_deref().map(lossy);
            assert_eq!(row[1], Some(record.offset.to_string()), "{csv}");
            assert_eq!((&row[3], &row[4]), (&field(&record.key), &field(&record.value)), "{csv}");
        }
    }
}
