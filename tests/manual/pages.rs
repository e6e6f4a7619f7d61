//! The links between the pages work, and the pages that the code names exist.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use crate::cli::cookbook::document;

/// A heading and the text below it, up to the next heading.
pub struct Section {
    pub heading: String,
    pub text: String,
    /// The text without its code blocks.
    prose: String,
}

pub fn sections(page: &str) -> Vec<Section> {
    let mut sections: Vec<Section> = Vec::new();
    let mut is_code = false;
    // A generated page has a comment before its title.
    for line in page.split_inclusive('\n').skip_while(|line| !line.starts_with('#')) {
        is_code ^= line.trim_start().starts_with("```");
        if !is_code && line.starts_with('#') {
            let heading = line.trim_start_matches('#').trim().to_owned();
            sections.push(Section { heading, text: String::new(), prose: String::new() });
            continue;
        }
        let section = sections.last_mut().expect("a page begins with its title");
        section.text.push_str(line);
        if !is_code {
            section.prose.push_str(line);
        }
    }
    sections
}

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

/// Returns the paths of all files with this extension below a folder, relative to the repository.
pub fn files(folder: &str, extension: &str) -> Vec<String> {
    let mut found = Vec::new();
    for entry in fs::read_dir(root().join(folder)).unwrap() {
        let path = format!("{folder}/{}", entry.unwrap().file_name().to_string_lossy());
        if root().join(&path).is_dir() {
            found.extend(files(&path, extension));
        } else if path.ends_with(extension) {
            found.push(path);
        }
    }
    found.sort();
    found
}

/// Returns the anchor that GitHub gives a heading.
fn anchor(heading: &str) -> String {
    let kept = heading.chars().filter(|letter| letter.is_alphanumeric() || " -_".contains(*letter));
    kept.collect::<String>().to_lowercase().replace(' ', "-")
}

/// Returns the file and the anchor of each link within the repository.
fn links(page: &str) -> Vec<(PathBuf, String)> {
    let path = root().join(page);
    let prose: String = sections(&document(page)).into_iter().map(|section| section.prose).collect();
    let targets = prose.split("](").skip(1).filter_map(|rest| Some(rest.split_once(')')?.0));
    let resolve = |target: &str| {
        let (file, anchor) = target.split_once('#').unwrap_or((target, ""));
        let file = if file.is_empty() { path.clone() } else { path.with_file_name(file) };
        (file, anchor.to_owned())
    };
    targets.filter(|target| !target.contains("://")).map(resolve).collect()
}

#[test]
fn each_link_leads_to_a_file_and_a_heading() {
    let mut pages = files("docs", ".md");
    let others = ["README", "ARCHITECTURE", "CONTRIBUTING", "CHANGELOG", "benches/README", "examples/README"];
    pages.extend(others.map(|name| format!("{name}.md")));
    let mut count = 0;
    for page in pages {
        for (file, wanted) in links(&page) {
            count += 1;
            assert!(file.exists(), "{page} links to {}", file.display());
            if !wanted.is_empty() {
                let sections = sections(&fs::read_to_string(&file).unwrap());
                let is_there = sections.iter().any(|section| anchor(&section.heading) == wanted);
                assert!(is_there, "{page} links to {}#{wanted}", file.display());
            }
        }
    }
    assert!(count > 300, "only {count} links were found");
}

#[test]
fn the_table_of_contents_lists_each_page() {
    let listed: BTreeSet<_> = links("docs/README.md").into_iter().map(|(file, _)| file).collect();
    for page in files("docs", ".md").iter().filter(|page| *page != "docs/README.md") {
        assert!(listed.contains(&root().join(page)), "docs/README.md lacks {page}");
    }
}

#[test]
fn the_pages_that_messages_and_comments_name_exist() {
    let mut count = 0;
    for file in [files("src", ".rs"), files("python", ".py"), files("mount-configs", ".yaml")].concat() {
        for rest in document(&file).split("docs/").skip(1) {
            let Some((name, _)) = rest.split_once(".md").filter(|(name, _)| !name.contains(' ')) else {
                continue;
            };
            count += 1;
            assert!(root().join(format!("docs/{name}.md")).exists(), "{file} names docs/{name}.md");
        }
    }
    assert!(count > 10, "only {count} names were found");
}
