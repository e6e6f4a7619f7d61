//! Tests all targets without libFuzzer: their seeds, and some thousand mutations of these. The mutations are
//! the same in each run.
//!
//! `smoke [RUNS] [WORD..]` runs RUNS mutations of each target whose name contains one of the words. `smoke
//! FILE TARGET` runs a single input. After the first failure the exit status is 1, and the input is in
//! `fuzz/artifacts/`.

#[expect(dead_code, reason = "the integration tests use more of it")]
#[path = "../../tests/common/size.rs"]
mod size;

use std::fs;
use std::panic;
use std::path::Path;
use std::process::Command;

use topicfs_fuzz::archive::Archive;
use topicfs_fuzz::damage::{self, Numbers};
use topicfs_fuzz::{TARGETS, Target, oracle, seeds};

/// The number of mutations for each target at full size, unless an argument gives it.
const RUNS: usize = 20_000;
/// The number of `directory` mutations for each thousand mutations of other targets, since they are slow.
const DIRECTORIES: usize = 25;
/// A long run reports its progress after this many mutations.
const PROGRESS_INTERVAL: usize = 5000;

fn main() {
    let words: Vec<String> = std::env::args().skip(1).collect();
    // This test is not among the ignored ones.
    if words.iter().any(|word| word == "--ignored") {
        return;
    }
    if let [file, target] = words.as_slice()
        && let Ok(input) = fs::read(file)
    {
        let (name, check, _) = TARGETS.iter().find(|(name, ..)| name == target).expect("a target");
        return run(name, *check, &input);
    }
    let runs = words.iter().find_map(|word| word.parse().ok()).unwrap_or_else(|| size::scaled(RUNS));
    // Ignore options of the test harness, such as `--nocapture`.
    let is_name = |word: &&String| word.parse::<usize>().is_err() && !word.starts_with('-');
    let names: Vec<&String> = words.iter().filter(is_name).collect();
    // The `directory` target takes as long as all others together, so run it at the same time. It needs a
    // process of its own, since memory is counted for a whole process.
    let directories = names.is_empty().then(|| {
        let program = std::env::current_exe().expect("this program has a path");
        Command::new(program).args([&runs.to_string(), "directory"]).spawn().expect("it can be started again")
    });
    let corpora = seeds::all();
    let is_wanted = |name: &str| match names.as_slice() {
        [] => name != "directory",
        names => names.iter().any(|wanted| name.contains(wanted.as_str())),
    };
    for target in TARGETS.iter().filter(|(name, ..)| is_wanted(name)) {
        let seeds: Vec<Vec<u8>> = corpora[target.0].values().cloned().collect();
        try_all(target, &seeds, runs);
    }
    if let Some(mut directories) = directories {
        let status = directories.wait().expect("it ends");
        assert!(status.success(), "directory: {status}");
    }
}

/// Runs a target with its seeds, and with this many mutations of them.
fn try_all((name, check, max_len): &Target, seeds: &[Vec<u8>], runs: usize) {
    let runs = if *name == "directory" { runs * DIRECTORIES / 1000 } else { runs };
    let mut numbers = Numbers::new(1);
    for seed in size::some_of(seeds) {
        run(name, *check, seed);
    }
    for number in 1..=runs {
        let seed = &seeds[numbers.below(seeds.len())];
        run(name, *check, &mutated(name, seed, *max_len, &mut numbers));
        if *name == "directory" && number % PROGRESS_INTERVAL == 0 {
            eprintln!("{name}: {number} of {runs} mutations");
        }
    }
    println!("{name}: {} seeds and {runs} mutations", size::some_of(seeds).count());
}

fn mutated(name: &str, seed: &[u8], max_len: usize, numbers: &mut Numbers) -> Vec<u8> {
    let rounds = 1 + numbers.below(4);
    if name == "directory" {
        let mut archive = Archive::decode(seed);
        (0..rounds).for_each(|_| damage::mutate(&mut archive, numbers));
        return archive.encode();
    }
    let mut input = seed.to_vec();
    (0..rounds).for_each(|_| damage::change_bytes(&mut input, numbers));
    input.truncate(max_len);
    input
}

fn run(name: &str, check: fn(&[u8]), input: &[u8]) {
    if panic::catch_unwind(|| check(input)).is_err() {
        let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("artifacts").join(name);
        let file = directory.join(format!("smoke-{:08x}", oracle::crc32c(input)));
        fs::create_dir_all(&directory).and_then(|()| fs::write(&file, input)).expect("it can be kept");
        eprintln!("{name}: the input is in {}", file.display());
        std::process::exit(1);
    }
}
