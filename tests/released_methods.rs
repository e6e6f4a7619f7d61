//! The deprecated wrappers of the first release give right answers. `.ci/api` guards their signatures.

#![expect(deprecated, reason = "the wrappers are the subject")]

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::sync::Arc;

use topicfs::fs::attributes::Owner;
use topicfs::fs::mounted::Read;
use topicfs::fs::node::ROOT_INO;
use topicfs::fs::{Fs, Node};
use topicfs::log::LogError;
use topicfs::log::files::FileId;
use topicfs::units::{Offset, Timestamp, TopicPartition};
use topicfs::view::env::Env;
use topicfs::view::lines::LineFormat;
use topicfs::view::lines::writer::LineWriter;
use topicfs::view::partition_view::PartitionView;
use topicfs::view::run::Goal;

use crate::common::disk::RecordingDisk;
use crate::common::fixtures::{self, ExpectedRecord, Reading};
use crate::common::script::made_by;
use crate::common::{codecs, shown, story};

fn view_of(fs: &Fs, partition: &str) -> Arc<PartitionView> {
    let Node::Of(key, _) = fs.resolve(&format!("{partition}/log")).unwrap() else { panic!("{partition}") };
    fs.view(&key).unwrap()
}

#[test]
fn a_view_gives_the_answers_of_kafkas_consumer_at_both_isolation_levels() {
    let mut checked = 0;
    for partition in fixtures::cases().iter().flat_map(fixtures::Case::partitions) {
        let (Reading::AsOnDisk, Some(committed)) = (partition.reading, partition.committed_differ()) else {
            continue;
        };
        let fs = shown::open_default(partition.dir.parent().unwrap());
        let view = view_of(&fs, &format!("{}/{}", partition.topic, partition.number));
        check_records(&view, false, &partition.records());
        check_records(&view, true, &committed);
        let Some(offsets) = partition.offsets() else { continue };
        assert_eq!(view.start().unwrap().0, offsets.earliest);
        assert_eq!(view.end(false).unwrap().0, offsets.latest);
        for (time, offset) in offsets.for_times {
            assert_eq!(view.first_at(false, Timestamp(time.parse().unwrap())).unwrap(), offset.map(Offset));
        }
        checked += 1;
    }
    assert!(checked >= 3, "{checked} partitions with aborted records");
}

fn check_records(view: &Arc<PartitionView>, committed: bool, records: &[ExpectedRecord]) {
    for (index, expected) in records.iter().enumerate().step_by(records.len() / 10 + 1) {
        let offset = Offset(expected.offset);
        assert_eq!(view.nth_at(committed, Offset(0), index as u64).unwrap(), Some(offset));
        assert_eq!(view.nth_from_end(committed, (records.len() - index) as u64).unwrap(), Some(offset));
        let value = view.record(committed, offset, |record, _| record.value.map(<[u8]>::to_vec));
        assert_eq!(value.unwrap().unwrap(), expected.value);
    }
    let latest: BTreeMap<_, _> = records.iter().filter_map(|one| Some((one.key.clone()?, one))).collect();
    let live = latest.into_iter().filter(|(_, one)| one.value.is_some()).map(|(key, one)| (key, one.offset));
    let page = view.live_keys(&view.keys_at(committed).unwrap(), 0, usize::MAX, |hash| hash).unwrap();
    let listed = page.keys.into_iter().map(|one| (one.key, one.offset.0));
    assert_eq!(BTreeMap::from_iter(listed), BTreeMap::from_iter(live));
}

#[test]
fn a_compressed_segment_is_unknown_until_it_is_measured() {
    let root = made_by("mkdir data; seq 9 | topicfs append --create data t/0; gzip data/t-0/*.log");
    let view = view_of(&shown::open_default(root.path().join("data")), "t/0");
    let id_of = |path| Some(FileId::of(&root.path().join(path).metadata().unwrap()));
    assert!(view.partition.is_in(id_of("data/t-0")) && !view.partition.is_in(id_of("data")));
    let segment = view.partition.segments().unwrap()[0].clone();
    assert!(segment.is_packed());
    let measure = |env: &Env<'_>| -> Result<u64, LogError> {
        let run = view.run(env, &segment);
        assert!(run.unknown(env) > 0);
        run.extend(env, None, Goal::End)?;
        assert_eq!(run.unknown(env), 0);
        run.records_before(env, Offset(7))
    };
    assert_eq!(view.with_env(false, measure).unwrap(), 7);
    assert!(segment.is_at_hand());
}

#[test]
fn a_read_goes_on_after_the_bytes_that_it_has() {
    let root = made_by("mkdir data; seq 9 | topicfs append --create data t/0");
    let fs = shown::open_default(root.path().join("data"));
    let ino = ["t", "0", "log"]
        .iter()
        .fold(ROOT_INO, |parent, name| fs.lookup(parent, name.as_ref()).unwrap().0.ino);
    let (handle, _) = fs.open_node(ino).unwrap();
    assert!(fs.before_read(handle, 2).unwrap().is_none());
    let Read::Bytes(bytes) = fs.read_on(handle, 2, 6, b"2\n").unwrap() else { panic!("it waits") };
    assert_eq!(Vec::from_iter(bytes.iter()).concat(), b"2\n3\n4\n");
}

#[test]
fn a_new_topic_heeds_the_umask() {
    let root = made_by("mkdir data; echo a | topicfs append --create data t/0; chmod 777 data/t-0");
    let data = root.path().join("data");
    let fs = shown::open_default(&data);
    fs.write_to(vec![story::open(root.path(), &RecordingDisk::new(root.path())).unwrap()]);
    fs.create_directory(ROOT_INO, "new".as_ref()).unwrap();
    fs::create_dir(root.path().join("plain")).unwrap();
    let mode_of = |path| root.path().join(path).metadata().unwrap().mode();
    assert_eq!(mode_of("data/new-0"), mode_of("plain"));
}

#[test]
fn finish_appends_an_unended_line_and_drops_a_refused_one() {
    let root = made_by("mkdir data; echo first | topicfs append --create data t/0");
    let data = root.path().join("data");
    let owned = story::open(root.path(), &RecordingDisk::new(root.path())).unwrap();
    let name = TopicPartition { topic: "t".to_owned(), partition: 0 };
    let appender = owned.appender(&name, &data.join("t-0"), &Default::default()).unwrap();
    let mut writer = LineWriter::new(LineFormat::Tsv, appender);
    for (line, is_valid) in [("no tab", false), ("key\tsecond", true)] {
        assert_eq!(writer.write(line.as_bytes(), Timestamp(0)).bytes, line.len());
        assert_eq!(writer.finish(Timestamp(0)).is_ok(), is_valid);
    }
    assert!(writer.write(b"key\tthird", Timestamp(0)).refused.is_none());
    assert!(writer.write(b"\ta third column\n", Timestamp(0)).refused.is_some());
    assert!(writer.finish(Timestamp(0)).is_err());
    let records = codecs::decode_all(&fs::read(data.join("t-0/00000000000000000000.log")).unwrap()).unwrap();
    assert_eq!(records.len(), 2);
    assert_eq!((&records[1].key, &records[1].value), (&Some("key".into()), &Some("second".into())));
}

#[test]
fn two_owners_share_only_what_both_allow() {
    let root = made_by("install -m 644 /dev/null file; install -d -m 770 folder");
    let [file, folder] =
        ["file", "folder"].map(|name| Owner::of_source(&root.path().join(name).metadata().unwrap()));
    let both = file.both(folder, Owner::only(7, 7));
    assert_eq!((both.file_mode, both.dir_mode, both.append_mode), (0o440, 0o550, 0o200));
    assert_eq!(file.both(Owner { uid: folder.uid + 1, ..folder }, Owner::only(7, 7)).uid, 7);
}
