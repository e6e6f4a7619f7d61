//! A user who searches the manual for a message, or in their own words, finds the right page.

use super::pages::{Section, files, sections};
use crate::cli::cookbook::document;

/// Ranks a section that has all the words: first by those in its heading, then by those in its page's title,
/// then by how often they occur.
fn score(title: &str, section: &Section, words: &[&str]) -> Option<[usize; 3]> {
    let title = title.to_lowercase();
    let heading = section.heading.to_lowercase();
    let text = format!("{heading}\n{}", section.text.to_lowercase());
    let found_in = |text: &str| words.iter().filter(|word| text.contains(**word)).count();
    let has_all = words.iter().all(|word| text.contains(word) || title.contains(word));
    let occurrences = words.iter().map(|word| text.matches(word).count()).sum();
    has_all.then_some([found_in(&heading), found_in(&title), occurrences])
}

/// Returns the pages for users that have all the words in one section, the best one first.
fn search(question: &str) -> Vec<String> {
    let question = question.to_lowercase();
    let words: Vec<_> = question.split_whitespace().collect();
    let mut found = Vec::new();
    for path in files("docs", ".md") {
        let page = path.trim_start_matches("docs/");
        if page.contains('/') || ["README.md", "commands.md"].contains(&page) {
            continue;
        }
        let sections = sections(&document(&path));
        let scores = sections.iter().filter_map(|section| score(&sections[0].heading, section, &words));
        found.extend(scores.max().map(|best| (best, page.to_owned())));
    }
    found.sort();
    found.into_iter().rev().map(|(_, page)| page).collect()
}

#[test]
fn questions_from_the_trackers_of_other_tools_lead_to_the_right_page() {
    let questions: Vec<_> =
        include_str!("questions.tsv").lines().filter(|line| !line.starts_with('#')).collect();
    assert!(questions.len() >= 20, "{} questions", questions.len());
    let mut misses = Vec::new();
    for line in questions {
        let cells: Vec<_> = line.split('\t').collect();
        let [words, page, _origin] = cells.try_into().expect("three columns");
        let found = search(words);
        if found.first().is_none_or(|first| first != page) {
            misses.push(format!("{words:?} should lead to {page}, but finds {found:?}"));
        }
    }
    assert!(misses.is_empty(), "{}", misses.join("\n"));
}

#[test]
fn the_words_of_newcomers_are_in_the_manual() {
    for (words, page) in [
        ("default cluster", "connect.md"),
        ("rebalance", "groups.md"),
        ("rate limit", "large.md"),
        ("cache size", "cache.md"),
        ("basic auth", "schemas.md"),
        ("macOS", "install.md"),
        ("hot keys", "cookbook.md"),
        ("duplicate messages", "cookbook.md"),
        ("largest messages", "cookbook.md"),
        ("per hour", "cookbook.md"),
        ("replay fixed rate", "cookbook.md"),
    ] {
        assert!(search(words).iter().take(3).any(|found| found == page), "{words}: {:?}", search(words));
    }
}

/// Returns the source code, with each string on one line and without its escaped quotes.
fn source_code() -> String {
    let text: String = files("src", ".rs").iter().map(|file| document(file)).collect();
    let joined: String = text.split("\\\n").map(str::trim_start).collect();
    joined.replace("\\\"", "\"")
}

#[test]
fn troubleshooting_quotes_messages_that_the_program_has() {
    let source = source_code();
    let page = document("docs/troubleshooting.md");
    let tables = page.split("| message | cause | remedy |\n").skip(1);
    let rows: Vec<_> =
        tables.flat_map(|table| table.lines().skip(1).take_while(|row| row.starts_with('|'))).collect();
    assert!(rows.len() >= 30, "{} messages", rows.len());
    for row in rows {
        let (cell, _) = row.trim_start_matches("| ").split_once(" | ").expect("three cells");
        for part in cell.trim_matches('`').split("...").map(str::trim) {
            assert!(source.contains(part), "no message has {part:?}");
        }
    }
}
