//! A salvaged metadata log continues its newest sound snapshot as far as it can, and has no gap.

use std::fs;

use topicfs::internals::inspect::salvage::Options;

use crate::common::fixtures;
use crate::common::salvaged::{all_batches, base_of, files, salvage, scratch};

const METADATA: &str = "__cluster_metadata-0";
/// The later snapshots of the fixture are emptied.
const SNAPSHOT: i64 = 40;

#[test]
fn a_snapshot_bridges_each_lost_batch_before_it() {
    let original = fixtures::case("4.4.0", "kraft").data().join(METADATA);
    let batches = all_batches(&original);
    let covered = batches.iter().position(|batch| base_of(batch) == SNAPSHOT).unwrap();
    for (lost, how) in
        (0..batches.len()).flat_map(|lost| ["corrupt", "zeros", "missing"].map(|how| (lost, how)))
    {
        let (source, out) = (scratch(), scratch());
        let directory = source.path().join(METADATA);
        fs::create_dir(&directory).unwrap();
        for (name, path) in files(&original).iter().filter(|(name, _)| name.ends_with(".checkpoint")) {
            let is_sound = name[..20].parse::<i64>().unwrap() <= SNAPSHOT;
            fs::write(directory.join(name), if is_sound { fs::read(path).unwrap() } else { Vec::new() })
                .unwrap();
        }
        let mut damaged = batches.clone();
        match how {
            "corrupt" => damaged[lost][65] ^= 1,
            "zeros" => damaged[lost].fill(0),
            _ => damaged[lost].clear(),
        }
        for (sound, segment) in batches.chunks(7).zip(damaged.chunks(7)) {
            fs::write(directory.join(format!("{:020}.log", base_of(&sound[0]))), segment.concat()).unwrap();
        }
        let report = salvage(source.path(), &[], out.path(), Options::default());
        let expected = if lost < covered { &batches[covered..] } else { &batches[..lost] };
        assert!(all_batches(&out.path().join(METADATA)) == expected, "batch {lost} is {how}: {report:?}");
        let copy = &report.partitions[0];
        assert_eq!(copy.log_start.0, base_of(&expected[0]), "batch {lost} is {how}");
        assert_eq!(copy.log_end, copy.kept.offsets.unwrap().1.next(), "batch {lost} is {how}");
        assert!(lost >= covered || report.left_out.is_empty(), "{report:?}");
    }
}
