//! The display of progress keeps out of records, pagers and the logs of short jobs.

use std::fs;

use super::{Running, size_after};
use crate::common::mounted::{has, wait_until};
use crate::common::simulated::SimulatedCluster;
use crate::common::simulated::computed::{TERABYTE, lines};

/// Returns the text that a terminal shows in the end. A carriage return leads back to the start of its line.
fn screen(output: &str) -> String {
    let overwrite = |old: String, new: &str| new.to_owned() + old.get(new.len()..).unwrap_or_default();
    let lines = output.split('\n').map(|line| line.split('\r').fold(String::new(), overwrite));
    Vec::from_iter(lines.map(|line| line.trim_end().to_owned())).join("\n")
}

/// Searches 5 MB in about five seconds. Only three records match, so there are pauses in which progress is shown.
fn slow_search(cluster: &SimulatedCluster) -> String {
    format!("topicfs cat -o max_rate=1M --format tsv --where '.offset % 2400 == 0' {} t", cluster.spec())
}

fn matches() -> String {
    lines(0..1) + &lines(2400..2401) + &lines(4800..4801)
}

#[test]
#[ignore = "waits for progress"]
fn progress_leaves_no_trace_between_the_records_on_a_terminal() {
    if !has("script") {
        return;
    }
    let cluster = SimulatedCluster::computed(1, 5000);
    let running = ["", " | cat", " | cat > file; cat file"]
        .map(|rest| Running::on_terminal(&(slow_search(&cluster) + rest)));
    for output in running.map(Running::finish) {
        assert!(output.contains("iB/s"), "{output}");
        assert_eq!(screen(&output), matches());
    }
}

#[test]
#[ignore = "waits for progress"]
fn a_terminal_shows_no_progress_in_a_pager_or_from_the_background() {
    if !has("script") || !has("less") {
        return;
    }
    let cluster = SimulatedCluster::computed(1, 5000);
    let search = slow_search(&cluster);
    let background = format!("set -m; {search} & wait 2> /dev/null");
    let pager = format!("stty rows 20; TERM=vt100; {search} | LESSHISTFILE=- less -S +Gq");
    for output in [&pager, &background].map(|script| Running::on_terminal(script)).map(Running::finish) {
        assert!(output.contains("4800\t") || output.contains("4800 "), "{output}");
        assert!(!output.contains("iB/s"), "{output}");
    }
}

#[test]
#[ignore = "waits for progress"]
fn an_export_shows_its_progress_while_it_writes() {
    if !has("script") {
        return;
    }
    let cluster = SimulatedCluster::computed(3, TERABYTE);
    // As an interactive shell does, this one gives the pipeline a process group.
    let script = format!("set -m; topicfs cat -o max_rate=4M {} t/1 | wc -c > count; exit", cluster.spec());
    let shown = Running::on_terminal(&script).wait_for(" left");
    assert!((0.9e12..1.1e12).contains(&size_after(" of about ", &shown)), "{shown}");
}

#[test]
#[ignore = "waits for progress"]
fn a_follower_shows_no_progress_once_it_has_caught_up() {
    if !has("script") {
        return;
    }
    let cluster = SimulatedCluster::computed(1, 100);
    let spec = cluster.spec();
    let scripts = [
        format!("topicfs tail -f {spec} t/0/log"),
        format!("topicfs tail -f --where true {spec} t"),
        format!("topicfs cat {spec} t/follow"),
        format!("topicfs grep --follow x {spec}"),
    ];
    cluster.growing(|| {
        let running = scripts.map(|script| Running::on_terminal(&format!("{script} > file")));
        for one in &running {
            let printed = || fs::metadata(one.path().join("file")).map_or(0, |file| file.len());
            wait_until("the records of three seconds are printed", || printed() > 400_000);
        }
        let before = running.each_ref().map(Running::output);
        let end = cluster.with(|state| state.logs[0].end);
        wait_until("another second has passed", || cluster.with(|state| state.logs[0].end > end + 100));
        assert_eq!(running.each_ref().map(Running::output), before);
        assert!(before.iter().all(|output| screen(output).is_empty()), "{before:?}");
    });
}

#[test]
#[ignore = "waits for progress"]
fn only_long_jobs_print_their_progress_into_a_log() {
    let (long, short) = (SimulatedCluster::computed(3, TERABYTE), SimulatedCluster::computed(1, 5000));
    let jobs = [("backup $k b", "saving"), ("copy --create $k t c", "copying"), ("verify $k", "verifying")];
    let start = |cluster: &SimulatedCluster, job: &str| {
        Running::without_terminal(&format!("topicfs {} -o max_rate=1M", job.replace("$k", &cluster.spec())))
    };
    let silent = ["verify -q $k", "verify --format json $k"].map(|job| start(&long, job));
    let running = jobs.map(|(job, step)| (start(&long, job), start(&short, job), step));
    for (mut long, short, step) in running {
        let log = long.wait_for(" left\n");
        assert!((2.7e12..3.3e12).contains(&size_after(" of about ", &log)), "{log}");
        let quiet = short.finish();
        assert!(!quiet.contains("iB/s,"), "{quiet}");
        let log = long.output();
        assert!(log.contains(&format!("topicfs: {step}: ")) && !log.contains('\r'), "{log}");
    }
    assert_eq!(silent.each_ref().map(Running::output), ["", ""]);
}

#[test]
#[ignore = "waits for progress"]
fn advice_stays_out_of_an_export_that_gets_the_messages_too() {
    let cluster = SimulatedCluster::computed(1, TERABYTE);
    let cat = format!("topicfs cat -o max_rate=1M --format tsv {} t", cluster.spec());
    let together = Running::without_terminal(&cat);
    let mut apart = Running::without_terminal(&format!("{cat} > /dev/null"));
    apart.wait_for("this may read about ");
    let expected = lines(0..5000);
    let printed = || fs::metadata(together.path().join("output")).unwrap().len();
    wait_until("the records of five seconds are printed", || printed() >= expected.len() as u64);
    assert!(together.output().starts_with(&expected));
}

/// Most fetches of this search take over a second, and the display is renewed five times a second.
#[test]
#[ignore = "waits for progress"]
fn the_bytes_of_the_progress_grow_within_a_fetch() {
    if !has("script") {
        return;
    }
    let cluster = SimulatedCluster::computed(6, 1000);
    let output =
        Running::on_terminal(&format!("topicfs cat -o max_rate=1M {} t > out", cluster.spec())).finish();
    let mut sizes = Vec::from_iter(
        output.split('\r').filter(|line| line.contains("iB/s")).map(|line| size_after(": ", line) as u64),
    );
    let shown = sizes.len();
    sizes.dedup();
    assert!(shown > 5 && sizes.len() > shown * 2 / 3, "{output}");
}
