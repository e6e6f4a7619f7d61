//! Rules for the source code that the compiler doesn't check: import directions and circles, files with unsafe code,
//! module documentation, and file sizes.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

use crate::cli::cookbook::document;

/// The layers from top to bottom. Each may only import from the ones after it.
const LAYERS: [&str; 25] = [
    "cli", "jobs", "reader", "config", "mount", "fuse", "fs", "opened", "query", "input", "view", "decode",
    "inspect", "write", "catalog", "live", "archive", "log", "storage", "client", "net", "format", "threads",
    "caller", "units",
];

/// No layer of one group may import from the other group. So a backup or a search doesn't depend on the file system.
const APART: [&[&str]; 2] = [&["jobs", "reader", "config"], &["mount", "fuse", "fs"]];

/// The parts of `view`. Each may only import from itself and the ones before it.
const VIEW: [&str; 9] =
    ["formats", "error", "scope", "caches", "dump", "records", "files", "find", "reports"];

/// The same for `query`.
const QUERY: [&str; 3] = ["condition", "columns", "search"];

/// The most files that may import each other in one circle, and in all circles together.
const MAX_CIRCLE: usize = 12;
const MAX_IN_CIRCLES: usize = 60;

/// The only files that may contain unsafe code.
const UNSAFE_FILES: [&str; 7] = [
    "net/kerberos/sys.rs",
    "decode/json_string.rs",
    "storage/files/sys.rs",
    "log/sidecar.rs",
    "mount/sys.rs",
    "net/sys.rs",
    "threads/sys.rs",
];

/// The maximum number of lines in a file, without its tests.
const MAX_LINES: usize = 600;

fn sources() -> Vec<(PathBuf, String)> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    let mut found = Vec::new();
    let mut directories = vec![root.clone()];
    while let Some(directory) = directories.pop() {
        for entry in fs::read_dir(&directory).expect("src can be listed") {
            let path = entry.expect("an entry").path();
            if path.is_dir() {
                directories.push(path);
            } else if path.extension().is_some_and(|extension| extension == "rs") {
                let text = fs::read_to_string(&path).expect("a source file is text");
                found.push((path.strip_prefix(&root).expect("below src").to_owned(), text));
            }
        }
    }
    found.sort();
    assert!(found.len() > 40, "only {} files found", found.len());
    found
}

fn layer_of(path: &Path) -> Option<usize> {
    let first = path.iter().next()?.to_str()?.trim_end_matches(".rs").to_owned();
    LAYERS.iter().position(|layer| *layer == first)
}

#[test]
fn a_module_imports_only_from_modules_to_its_right() {
    let mut wrong = Vec::new();
    for (path, text) in sources() {
        // The tests of `live` open their cluster through the catalog, as the program does.
        let is_exempt = path == Path::new("live/tests.rs");
        let Some(own) = layer_of(&path).filter(|_| !is_exempt) else { continue };
        for (number, line) in text.lines().enumerate().filter(|(_, line)| line.contains("crate::")) {
            let code = line.split("//").next().unwrap_or_default();
            for (other, layer) in LAYERS.iter().enumerate() {
                let named = ["::", ";"].iter().any(|end| code.contains(&format!("crate::{layer}{end}")));
                let beside = APART[0].contains(&LAYERS[own]) && APART[1].contains(layer);
                if named && (other < own || beside) {
                    wrong.push(format!("{}:{}: {} imports {layer}", path.display(), number + 1, LAYERS[own]));
                }
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn the_documents_and_the_folders_have_the_same_layers() {
    for name in ["src/lib.rs", "ARCHITECTURE.md"] {
        let text = document(name).replace("//! ", "");
        let (_, rest) = text.split_once("```text\ncommands ").expect("the block of layers");
        let (block, _) = rest.split_once("```").expect("its end");
        let block = format!("commands {block}");
        let words = block.lines().flat_map(|row| row.split_whitespace().skip(1));
        assert_eq!(words.filter(|word| *word != ">").collect::<Vec<_>>(), LAYERS, "{name}");
    }
    for (path, _) in sources() {
        let is_root = ["lib.rs", "main.rs", "internals.rs"].iter().any(|name| path == Path::new(name));
        assert!(is_root || layer_of(&path).is_some(), "{} is in no layer", path.display());
    }
}

#[test]
fn only_the_root_and_the_door_for_tests_are_public() {
    let root = document("src/lib.rs");
    assert_eq!(
        Vec::from_iter(root.lines().filter(|line| line.starts_with("pub mod"))),
        ["pub mod internals;"]
    );
    for (path, text) in sources() {
        let is_root = path == Path::new("lib.rs");
        assert!(is_root || !text.contains("doc(hidden)"), "{} hides an item", path.display());
        assert!(!text.contains("#[deprecated"), "{} keeps an item for old programs", path.display());
    }
}

/// Splits `a::{b, c::{d, e}}` into whole paths.
fn expand(tree: &str) -> Vec<String> {
    let Some((prefix, list)) = tree.split_once('{') else { return vec![tree.trim().to_owned()] };
    let mut depth = 0;
    let is_separator = |letter| {
        depth += i32::from(letter == '{') - i32::from(letter == '}');
        letter == ',' && depth == 0
    };
    let items = list
        .rsplit_once('}')
        .expect("a closing brace")
        .0
        .split(is_separator)
        .filter(|item| !item.trim().is_empty());
    items.flat_map(expand).map(|item| format!("{}{item}", prefix.trim())).collect()
}

/// Returns the modules that each module imports from. Tests don't count.
fn imports() -> BTreeMap<String, BTreeSet<String>> {
    let name = |path: &Path| {
        path.to_string_lossy().trim_end_matches(".rs").trim_end_matches("/mod").replace('/', "::")
    };
    let modules: BTreeMap<_, _> = sources().into_iter().map(|(path, text)| (name(&path), text)).collect();
    let imports_of = |module: &str, text: &str| {
        let code = text.split("#[cfg(test)]\nmod tests").next().unwrap_or_default();
        let lines: Vec<_> =
            code.lines().map(|line| line.split("//").next().unwrap_or_default().trim()).collect();
        let code = lines.join("\n").replace("(in crate", "(");
        let statements = code
            .split("use ")
            .skip(1)
            .filter_map(|rest| rest.split_once(';'))
            .filter(|(tree, _)| !tree.contains(['(', '"']));
        let words = code.split(|letter: char| !letter.is_alphanumeric() && !"_:".contains(letter));
        let paths = statements
            .flat_map(|(tree, _)| expand(tree))
            .chain(words.filter(|word| word.contains("::") && !word.ends_with(':')).map(str::to_owned));
        let resolve = |path: String| {
            let parent = module.rsplit_once("::").map_or("", |(parent, _)| parent);
            let mut path = match path.split_once("::")? {
                ("crate", rest) => rest.to_owned(),
                ("super", rest) => format!("{parent}::{rest}"),
                _ => format!("{module}::{}", path.trim_start_matches("self::")),
            };
            while !modules.contains_key(&path) {
                path.truncate(path.rfind("::")?);
            }
            (path != module).then_some(path)
        };
        paths.filter_map(resolve).collect()
    };
    let is_exempt = |module: &str| module.split("::").any(|part| part == "tests" || part == "internals");
    let kept = modules.iter().filter(|(module, _)| !is_exempt(module));
    kept.map(|(module, text)| (module.clone(), imports_of(module, text))).collect()
}

#[test]
fn a_part_of_view_or_query_imports_only_from_those_before_it() {
    for (layer, parts) in [("view", &VIEW[..]), ("query", &QUERY)] {
        let rank = |module: &str| parts.iter().position(|part| module.split("::").nth(1) == Some(part));
        for (module, imported) in
            imports().iter().filter(|(module, _)| module.starts_with(&format!("{layer}::")))
        {
            for other in imported.iter().filter(|other| other.starts_with(layer)) {
                assert!(rank(other).is_some() && rank(other) <= rank(module), "{module} imports {other}");
            }
        }
    }
}

#[test]
fn few_files_import_each_other_in_circles() {
    let imports = imports();
    let reach = |start| {
        let (mut reached, mut next) = (BTreeSet::new(), vec![start]);
        while let Some(module) = next.pop() {
            next.extend(imports.get(module).into_iter().flatten().filter(|other| reached.insert(*other)));
        }
        (start, reached)
    };
    let reached: BTreeMap<&String, BTreeSet<&String>> = imports.keys().map(reach).collect();
    let leads_to = |from: &String, to: &String| reached.get(from).is_some_and(|all| all.contains(to));
    let circle_of = |(module, all): (&&String, &BTreeSet<&String>)| {
        all.iter().filter(|other| leads_to(other, module)).map(|other| (*other).clone()).collect()
    };
    let circles: BTreeSet<Vec<String>> = reached.iter().map(circle_of).collect();
    assert!(reached.values().any(|all| all.len() > 100), "the imports were not understood");
    assert!(circles.iter().all(|circle| circle.len() <= MAX_CIRCLE), "{circles:#?}");
    assert!(circles.iter().map(Vec::len).sum::<usize>() <= MAX_IN_CIRCLES, "{circles:#?}");
}

#[test]
fn only_the_binary_and_its_layers_use_fuser_and_clap() {
    for (path, text) in sources() {
        let Some(own) = layer_of(&path) else { continue };
        let fs = LAYERS.iter().position(|layer| *layer == "fs").expect("a layer");
        for library in ["fuser::", "clap::", "anyhow::"] {
            // The traits of `kafka-protocol` have anyhow's error in their signatures.
            let is_forced = library == "anyhow::" && text.contains("impl Decodable for");
            assert!(own < fs || is_forced || !text.contains(library), "{} uses {library}", path.display());
        }
    }
}

#[test]
fn format_does_no_input_or_output() {
    for (path, text) in sources() {
        let name = path.to_string_lossy();
        if name.starts_with("format/") && !name.ends_with("testing.rs") {
            let code = text.split("#[cfg(test)]").next().unwrap_or_default();
            for word in ["std::fs", "std::path", "std::time", "tracing::", " File::"] {
                assert!(!code.contains(word), "{name} uses {word}");
            }
        }
    }
}

#[test]
fn what_is_above_the_log_reads_any_source() {
    for (path, text) in sources() {
        let name = path.to_string_lossy();
        if name.starts_with("view/") {
            let code = text.split("#[cfg(test)]").next().unwrap_or_default();
            for word in ["FileId", "SourceFile", "FilePool", "LocalSource", "MetadataExt", "std::fs"] {
                assert!(!code.contains(word), "{name} uses {word}, which only local files have");
            }
        }
        if name.starts_with("log/batches/") {
            for (layer, allowed) in [("crate::log::", "batches::"), ("crate::storage::", "files::")] {
                for import in text.split(layer).skip(1) {
                    let import = import.lines().next().unwrap_or_default();
                    assert!(import.starts_with(allowed), "{name} uses {layer}{import}");
                }
            }
        }
    }
}

#[test]
fn commands_leave_reading_to_the_reader_and_the_reader_never_prints() {
    let rules = [
        ("cli", &["Cursor", "announce", "take_gone", "is_live()", "archives.gap"][..]),
        // Locking and recovering data directories is the work of `jobs`.
        ("cli", &["DirectoryLock", "OwnedDirectory", "append::owned", "append::closing", "written_down"]),
        ("jobs", &["println!", "clap", "Cursor", "announce"]),
        ("reader", &["println!", "clap", "anyhow"]),
    ];
    for (path, text) in sources() {
        for word in rules.iter().filter(|(layer, _)| path.starts_with(layer)).flat_map(|(_, words)| *words) {
            assert!(!text.contains(word), "{} uses {word}", path.display());
        }
    }
}

#[test]
fn one_module_asks_proc_about_other_programs_and_none_decides_by_an_errno_of_ours() {
    for (path, text) in sources() {
        let code = text.split("#[cfg(test)]").next().unwrap_or_default();
        let asks_proc = code.contains("\"/proc/{") || code.contains("\"/proc\"");
        assert!(!asks_proc || path == Path::new("caller/thread.rs"), "{} reads /proc", path.display());
        assert!(
            !code.contains(".errno()") || path == Path::new("fuse/calls.rs"),
            "{} uses an errno",
            path.display()
        );
    }
}

/// A warning is no cure for a wrong answer. So each one has one of these kinds in `tests/warnings.tsv`:
///
/// | kind | meaning |
/// |---|---|
/// | `failure` | It logs an error that the reader gets too. |
/// | `notice` | It changes no answer. |
/// | `limit` | Kafka or the files don't tell more. |
/// | `write` | It is about a destination, and no reader gets it. |
#[test]
fn every_warning_is_listed_with_its_reason() {
    let marks = ["warn!(", "observer.warn(", "Cause::Unexplained", "Cause::OtherReplica"];
    let warns =
        |line: &&str| line.trim().starts_with(".warn(") || marks.iter().any(|mark| line.contains(mark));
    let table = document("tests/warnings.tsv");
    let mut listed = BTreeMap::new();
    for row in table.lines().skip(1) {
        let [place, count, kind, reason] = Vec::from_iter(row.split('\t'))[..] else { panic!("{row}") };
        assert!(["failure", "notice", "limit", "write"].contains(&kind) && reason.ends_with('.'), "{row}");
        listed.insert(PathBuf::from(place), count.parse::<usize>().unwrap());
    }
    let mut found = BTreeMap::new();
    for (path, text) in sources() {
        let place = listed.keys().find(|place| path.starts_with(place)).unwrap_or(&path);
        *found.entry(place.clone()).or_default() += text.lines().filter(warns).count();
    }
    found.retain(|_, count| *count > 0);
    let changed = Vec::from_iter(found.iter().filter(|(place, count)| listed.get(*place) != Some(count)));
    assert!(changed.is_empty() && found.len() == listed.len(), "judge the warnings in {changed:?}");
}

#[test]
fn unsafe_code_is_in_few_files() {
    for (path, text) in sources() {
        let allowed = UNSAFE_FILES.iter().any(|file| path == Path::new(file));
        let code =
            text.lines().filter(|line| !line.trim_start().starts_with("//")).collect::<Vec<_>>().join("\n");
        assert!(allowed || !code.contains("unsafe "), "{} has unsafe code", path.display());
    }
}

#[test]
fn every_module_has_documentation() {
    for (path, text) in sources() {
        assert!(text.starts_with("//! "), "{} has no module documentation", path.display());
    }
}

#[test]
fn files_stay_readable() {
    for (path, text) in sources() {
        let lines = text.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default().lines().count();
        assert!(lines <= MAX_LINES, "{} has {lines} lines", path.display());
    }
}
