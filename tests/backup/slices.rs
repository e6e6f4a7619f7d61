//! Work on a part of a backup's runs: the slices of the check, and the limits of `--list` and `verify`.

use super::Session;
use super::runs::listed;

/// Takes twelve runs, an hour apart. Each adds its number to `t`.
fn twelve_runs() -> Session {
    let session = Session::new();
    session.run("for n in $(seq 12); do add t $n $n; at +$n topicfs backup d b; done");
    session
}

#[test]
#[ignore = "needs a large input"]
fn the_check_of_a_large_backup_takes_several_runs_and_finds_each_lost_segment() {
    let session = twelve_runs();
    // Only the number of files makes a backup large.
    session.run("mkdir b/data/00000001/other; cd b/data/00000001/other; seq 200000 | xargs touch");
    let take = |hour: usize| session.run(&format!("at +{hour} topicfs backup d b 2>&1 >/dev/null"));
    let checked = || listed(&session, "checked_ms").pop().unwrap();
    session.run("at +13 topicfs backup d b; at +24 topicfs backup d b; mkdir start; cp -r b/runs start");
    let first = checked();
    let mut hours = 26..37;
    let last = hours.find(|hour| !take(*hour).contains("missing") && checked() != first);
    assert!(last.is_some_and(|hour| hour > 27), "{last:?}");

    for run in [2, 6, 12] {
        session.run(&format!(
            "rm -r b/runs b/data/000000{{1[5-9],[23]?}} || true; cp -r start/runs b; mv b/data/*0{run:02}/t-0/*.log lost; echo b/data/*0{run:02} > place"
        ));
        let found =
            (26..37).position(|hour| take(hour).contains(&format!("missing or truncated: data/{run:08}/")));
        assert!(found.is_some_and(|slice| (slice == 0) == (run == 2)), "run {run}: {found:?}");
        session.run("holds 1 12 b t");
        session.run(&format!(
            "mv lost $(cat place)/t-0/$(jq -r '.[][] | select(.run == {run}).name' $(cat place)/inventory.*)"
        ));
    }
}

#[test]
fn list_and_verify_can_be_limited_to_the_newest_runs_or_to_a_period() {
    let session = twelve_runs();
    let times = listed(&session, "time");
    let period = format!("runs_since={},as_of={}", times[3], times[5]);
    let numbers = |options: &str| {
        session.run(&format!("topicfs backup --list --json -o {options} b | jq .run | xargs"))
    };
    assert_eq!(numbers("last_runs=2"), "11 12\n");
    assert_eq!(numbers(&format!("runs_since={}", times[9])), "10 11 12\n");
    assert_eq!(numbers(&period), "4 5 6\n");
    assert_eq!(numbers(&format!("{period},last_runs=1")), "6\n");
    session.says(2, "topicfs backup --list -o runs_since=2100-01-01 b", "has no run in this period");
    session.says(2, "topicfs verify -o last_runs=1 d", "SOURCE is not a backup");

    // The last run needs none of the older segments.
    session.run("at +13 topicfs backup --anew d b; truncate -s 70 b/data/*08/t-0/*.log");
    session.says(0, "topicfs verify -o last_runs=1 b", "only the files of the runs 13 to 13 are checked");
    session.says(0, &format!("topicfs verify -o {period} b"), " 0 problems");
    for options in ["", "-o last_runs=2"] {
        session.says(1, &format!("topicfs verify {options} b"), "data/00000008/t-0/");
    }
}
