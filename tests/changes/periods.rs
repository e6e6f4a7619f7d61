//! The file of a period in a data directory, while retention deletes segments.

use std::fs::{self, File};
use std::io::Read;

use crate::common::model::Numbers;
use crate::common::mounted::{Mounted, names, wait_until};
use crate::common::script::made_by;
use crate::common::size::scaled;

const FIRST_TIME: usize = 1_790_000_000_000;
const RECORDS: usize = 4000;

/// Wide records make segments that are passed by their time indexes. The others are scanned.
#[test]
fn retention_fails_an_open_period_only_if_it_deletes_records_of_it() {
    for seed in 0..scaled(12) {
        let numbers = &mut Numbers::new(seed);
        let (width, segment_bytes) = [(10, 16_384), (1000, 600_000)][numbers.below(2)];
        let directory = made_by(&format!(
            r#"mkdir data; seq 0 {} | awk '{{ printf "{{\"timestamp\":%.0f,\"value\":\"%0{width}d\"}}\n", {FIRST_TIME} + $1, $1 }}' |
               topicfs append --create --input jsonl -o segment.bytes={segment_bytes},max.message.bytes=8192 data t/0"#,
            RECORDS - 1
        ));
        let partition = directory.path().join("data/t-0");
        let base_of = |name: &String| name.strip_suffix(".log")?.parse::<usize>().ok();
        let bases = Vec::from_iter(names(&partition).iter().filter_map(base_of));
        let Some(mounted) = Mounted::with(directory.path().join("data"), "") else { return };

        let (from, kept) = (numbers.below(RECORDS), bases[1 + numbers.below(bases.len() - 1)]);
        let open =
            |place| File::open(mounted.path(&format!("t/{place}/by-time/{}...txt", FIRST_TIME + from)));
        let files = ["0", "0@committed", "all"].map(|place| (place, open(place).unwrap()));
        for base in bases.iter().filter(|base| **base < kept) {
            for extension in ["log", "index", "timeindex"] {
                fs::remove_file(partition.join(format!("{base:020}.{extension}"))).unwrap();
            }
        }
        wait_until("the mount has seen the retention", || {
            !mounted.path(&format!("t/0/by-offset/{}", kept - 1)).exists()
        });

        let expected = String::from_iter((from..RECORDS).map(|number| format!("{number:0width$}\n")));
        for (place, mut file) in files {
            let (case, mut text) =
                (format!("seed {seed}, {place}: from {from}, kept from {kept}"), String::new());
            match file.read_to_string(&mut text) {
                Ok(_) => assert!(text == expected, "{case}"),
                Err(error) => {
                    assert!(from < kept && error.raw_os_error() == Some(libc::ESTALE), "{case}: {error}");
                }
            }
        }
    }
}
