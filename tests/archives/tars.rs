//! Tar files as GNU tar and BusyBox write them, whole and broken.

use std::io::Read;
use std::os::unix::fs::MetadataExt;

use tempfile::TempDir;

use super::{assert_has, ends_with, script};
use crate::common::mounted::{self, Mounted};
use crate::common::process::Run;
use crate::common::script::made_by;
use crate::common::{sample, users};

/// Returns the sample data, with `b.tar` of its topic `orders`.
fn packed() -> TempDir {
    let data = sample::data();
    script(None, data.path(), "tar --sort=name -cSf b.tar data/orders-?").succeed();
    data
}

#[test]
#[ignore = "needs a large input"]
fn every_format_gives_the_files_that_sha256sum_sees() {
    let data = sample::data();
    let deep = format!("host/{0}/{0}/caf\u{e9} \u{2603}", "long-name-".repeat(9));
    // The index has more parts than GNU's header has room for, and begins and ends with a hole.
    let prepare = format!(
        "mkdir -p '{deep}'; cp -r data/orders-0 '{deep}'; cd '{deep}/orders-0'; ln 00000000000000000000.log twin
         for at in $(seq 40); do echo $at | dd of=00000000000000009000.index bs=64K seek=$at conv=notrunc status=none; done
         truncate -s 10M 00000000000000009000.index 00000000000000009000.timeindex"
    );
    script(None, data.path(), &prepare).succeed();
    let run = |text: &str| script(None, data.path(), text).succeed();
    let (sums, log) =
        (run("find host -type f -print0 | sort -z | xargs -0 sha256sum"), run("t cat data orders/0/log"));
    let mut packers = vec![
        "tar -cSf",
        "tar -cf",
        "tar -czSf",
        "tar --format=oldgnu -cSf",
        "tar --format=pax -cf",
        "tar -g snapshot -cSf",
    ];
    let sparse =
        ["0.0", "0.1", "1.0"].map(|version| format!("tar --format=pax --sparse-version={version} -cSf"));
    packers.extend(sparse.iter().map(String::as_str));
    packers.extend(mounted::has("busybox").then_some("busybox tar -cf"));
    for packer in packers {
        // The content decides, and not the name.
        run(&format!("rm -f backup; {packer} backup ./host"));
        assert_eq!(run("t manifest --format sha256sum backup | sed 's|backup/||'"), sums, "{packer}");
        assert!(run("t cat backup orders/0@salvaged/log") == log, "{packer}");
    }
    let plain = {
        run("tar -cf backup host");
        std::fs::read(data.path().join("backup")).unwrap()
    };
    std::fs::write(data.path().join("backup"), zstd::encode_all(&plain[..], 1).unwrap()).unwrap();
    assert_eq!(run("t manifest --format sha256sum backup | sed 's|backup/||'"), sums);
}

#[test]
fn several_data_directories_and_loose_segments_are_found() {
    let data = sample::data();
    let layout = "mkdir -p all/one/kafka all/two/var/kafka all/evidence; cp -r data/orders-0 all/one/kafka
        cp -r data/orders-0 data/payments-0 all/two/var/kafka; cp data/orders-1/*.log all/evidence; echo notes > all/README
        tar -cSf one.tar all/one all/README; tar -cSf two.tar all/two all/evidence; cat one.tar two.tar > b.tar
        t ls b.tar 'orders/*/log' 'payments/*/log' 'evidence/*/log'; t cat b.tar .topicfs/problems";
    let listed = ends_with(0, None, data.path(), layout);
    let nested = "cp data/orders-2/*.log all; cp data/orders-1/*.log all/one/kafka; mv all/two all/one/kafka; tar -cSf b.tar all
        all='-o isolation=read_uncommitted'
        t cat $all b.tar '*/[0-9]*/log' 2> said | sort | cksum; t cat $all data orders/0/log orders/1/log 'orders/*/log' payments/0/log | sort | cksum";
    let sums = ends_with(0, None, data.path(), nested);
    assert!(sums.lines().count() == 2 && sums.lines().next() == sums.lines().last(), "{sums}");
    let said = std::fs::read_to_string(data.path().join("said")).unwrap();
    assert!(said.lines().count() == 1 && said.contains("it matches several copies of a partition"), "{said}");
    assert_eq!(listed, "orders/0/log\norders/0.source-2/log\npayments/0/log\nevidence/0/log\n");
}

#[test]
fn a_cut_archive_shows_what_is_there_and_says_where_it_ends() {
    let data = packed();
    let whole = script(None, data.path(), "t cat data orders/0/log orders/1/log").succeed();
    let places =
        script(None, data.path(), "tar -tRf b.tar | grep -E 'orders-1/(0*.log)?$' | tr -dc '0-9 \\n'")
            .succeed();
    let block = |line: usize| {
        512 * places.lines().nth(line).unwrap().split_whitespace().next().unwrap().parse::<usize>().unwrap()
    };
    // Between two members, within a header, and within a segment.
    for (len, has_second) in [(block(0), false), (block(1) + 100, false), (block(1) + 100_000, true)] {
        let cut = format!("head -c {len} b.tar > cut.tar; t cat cut.tar 'orders/*/log'");
        let (_, shown, said) = script(None, data.path(), &cut).outcome();
        assert!(
            whole.starts_with(&shown)
                && (shown.lines().count() > 1600) == has_second
                && shown.lines().count() > 1500
        );
        let place = format!("the archive is truncated: it ends at byte {len}");
        assert_has(&said, &place);
        for (code, command) in [
            (0, "cat cut.tar .topicfs/problems"),
            (1, "verify cut.tar"),
            (1, "manifest cut.tar"),
            (1, "cat -o on_damage=error cut.tar orders/0/log"),
            (2, "grep order cut.tar"),
            (1, &format!("copy --create cut.tar orders copy-{len}")),
            (1, "salvage --dry-run --out out cut.tar"),
        ] {
            assert_has(
                &ends_with(code, None, data.path(), &format!("t {command} --log-level error")),
                &place,
            );
        }
    }
    assert_has(
        &ends_with(0, None, data.path(), "t cat cut.tar orders/1/problems"),
        "it has only 99488 of this file's 271329 bytes",
    );
    for _ in 0..2 {
        let said = ends_with(
            1,
            None,
            data.path(),
            "[ -e cut.tgz ] || gzip < b.tar | head -c 90000 > cut.tgz; t verify cut.tgz",
        );
        assert_has(&said, "the archive is corrupt or truncated");
    }
}

#[test]
fn reading_goes_on_behind_a_damaged_header() {
    let data = packed();
    for damage in ["printf XXXX", "head -c 512 /dev/zero"] {
        let spoil = format!(
            "cp b.tar bad.tar; block=$(tar -tRf b.tar | grep 'orders-1/0*.log$' | sed 's/block //; s/:.*//')
             {damage} | dd of=bad.tar bs=512 seek=$block conv=notrunc status=none
             t cat bad.tar orders/2/log > shown; t cat data orders/2/log | cmp - shown; t verify bad.tar"
        );
        assert_has(&ends_with(1, None, data.path(), &spoil), "belong to no valid header");
    }
}

#[test]
fn names_never_lead_outside() {
    let data = sample::data();
    let pack = "cd data; ln -s \"$PWD/orders-1\" linked-0; ln -s \"$PWD/orders-1/00000000000000000000.log\" orders-0/00000000000000009000.log
        tar -cPf ../b.tar orders-0 linked-0; tar -rPf ../b.tar --transform 's|^|../|' orders-1; tar -rPf ../b.tar --transform 's|^|/|' orders-2
        cd ..; t ls -o follow_symlinks b.tar orders; t salvage --out out b.tar > report || echo $?; ls out | grep -e -[0-9]; ls -d out/*/*.log";
    let said = ends_with(0, None, data.path(), pack);
    assert!(said.starts_with("0\n2\n"), "{said}");
    assert_has(
        &said,
        "\n1\norders-0\norders-2\nout/orders-0/00000000000000000000.log\nout/orders-2/00000000000000000000.log\n",
    );
    assert_has(
        &ends_with(1, None, data.path(), "t verify b.tar"),
        "../orders-1/00000000000000000000.log is not shown",
    );
    let configuration = "echo log.dirs=$PWD/data > server.properties; tar -cf c.tar server.properties; t ls c.tar/server.properties";
    assert_has(&ends_with(2, None, data.path(), configuration), "holds no record batch");
    assert_has(&ends_with(2, None, data.path(), "t ls b.tar/../data"), "the archive has no such file");
    assert_eq!(
        std::fs::metadata(data.path().join("out/orders-0")).unwrap().mode() & 0o077,
        0,
        "copies are private"
    );
}

#[test]
fn a_compressed_archive_is_unpacked_once_or_refused() {
    let data = packed();
    let copies =
        "t cat -o cache=on b.tgz orders/0/log | cksum; find cache -name '*.cached' -printf '%i %s\\n'";
    let first = ends_with(
        0,
        None,
        data.path(),
        &format!("truncate -s 99M zeros; tar -czf b.tgz zeros data/orders-?; {copies}"),
    );
    assert!(first.lines().count() == 2 && first == ends_with(0, None, data.path(), copies), "{first}");
    assert_eq!(
        ends_with(0, None, data.path(), "du -sm cache | awk '{print $1 < 5}'"),
        "1\n",
        "zeros take no room"
    );
    let spoiled = format!("find cache -name '*.cached' -exec truncate -s 99M {{}} +; {copies}");
    assert_eq!(
        ends_with(0, None, data.path(), &spoiled).lines().next(),
        first.lines().next(),
        "a cut copy is made again"
    );
    assert_eq!(ends_with(0, None, data.path(), "t cat -o cache=on b.tgz .topicfs/problems"), "");
    for limit in ["10KiB", "400KiB"] {
        let refused = ends_with(
            2,
            None,
            data.path(),
            &format!("rm -r cache; t ls -o cache=on,unpack_limit={limit} b.tgz"),
        );
        assert_has(&refused, "Raise unpack_limit");
        assert_eq!(ends_with(0, None, data.path(), "find cache -type f"), "");
    }
}

#[test]
fn archives_without_segments_and_writing_are_refused() {
    let data = packed();
    let other = "echo text > notes; tar -cf other.tar notes; sha256sum other.tar > sum; t manifest --format sha256sum other.tar | cmp - sum; t ls other.tar";
    assert_has(
        &ends_with(2, None, data.path(), other),
        "holds no Kafka segments at any depth, only files such as other.tar/notes",
    );
    for command in [
        "append b.tar orders",
        "clean b.tar/data",
        "recover b.tar",
        "copy data orders b.tar",
        "mount --rw b.tar k",
    ] {
        if command.starts_with("mount") && !crate::common::mounted::can_mount() {
            continue;
        }
        let refused = ends_with(2, None, data.path(), &format!("mkdir -p k; t {command}"));
        assert_has(&refused, "buckets and tar files can only be read");
    }
}

#[test]
fn a_mount_never_shows_the_bytes_of_a_newer_archive() {
    let data = packed();
    let Some(mount) = Mounted::with(data.path().join("b.tar"), "passthrough=always") else { return };
    let (name, mut bytes) = ("00000000000000000000.log", Vec::new());
    let original = std::fs::read(data.path().join("data/orders-0").join(name)).unwrap();
    assert!(mounted::read(&mount.path("orders/0/segments").join(name)) == original);
    let mut open = std::fs::File::open(mount.path("orders/1/segments").join(name)).unwrap();
    script(None, data.path(), "tar -cSf b.tar data/payments-? data/orders-?").succeed();
    assert_eq!(open.read_to_end(&mut bytes).unwrap_err().raw_os_error(), Some(libc::ESTALE));
    assert_eq!(std::fs::read(mount.path("orders/2/log")).unwrap_err().raw_os_error(), Some(libc::ESTALE));
}

#[test]
fn other_users_may_read_the_mount_if_they_may_read_the_archive() {
    let (data, open) = (packed(), users::open_directory());
    let Some(other) =
        users::users().into_iter().find(|user| *user != users::own_uid()).filter(|_| mounted::can_mount())
    else {
        return;
    };
    for (mode, code) in [("644", 0), ("600", 1)] {
        let prepare = format!(
            "install -m {mode} '{}/b.tar' .; mkdir -p k; t mount -o allow_other --log-file log b.tar k",
            data.path().display()
        );
        script(None, open.path(), &prepare).succeed();
        let read = |name| users::command_as(other, "cat").arg(open.path().join("k").join(name)).outcome().0;
        let codes = ["orders/0/log", "orders/0/segments/00000000000000000000.log", "orders/info"].map(read);
        script(None, open.path(), "topicfs umount k").succeed();
        assert_eq!(codes, [code; 3], "{mode}");
    }
}

/// Returns a directory with `d`, whose topic `t` has two segments.
fn small() -> TempDir {
    made_by(
        "mkdir d; for value in one two; do echo $value | topicfs append --create -o segment.bytes=100 d t/0; done",
    )
}

#[test]
fn labels_padding_and_any_pax_value_are_sound() {
    let data = small();
    let long = format!("--transform s,^,{}/,", "p".repeat(120));
    let archives = [
        "tar -V monday -cf b d".to_owned(),
        "tar -czf b d; truncate -s %10240 b".to_owned(),
        "tar -cf a d; (head -c 999 a | gzip; tail -c +1000 a | gzip; head -c 1 /dev/zero) > b".to_owned(),
        format!("tar --format pax --pax-option 'comment:=checked\n\nkeep' {long} -cf b d"),
    ];
    for pack in archives {
        let script = format!("{pack}; t verify -q b; t cat -o on_damage=error b t");
        assert_eq!(ends_with(0, None, data.path(), &script), "one\ntwo\n", "{pack}");
    }
    let lost_member = "(tar -cz d; head -c 99 /dev/zero; tar -cz d) > b; t verify b";
    assert_has(&ends_with(1, None, data.path(), lost_member), "found zeros instead of a gzip header");
}

#[test]
fn an_empty_line_in_a_pax_value_hides_no_later_field() {
    let data = small();
    let name = "d/t-0/00000000000000000001.log";
    let mut archive = tar::Builder::new(Vec::new());
    archive.append_pax_extensions([("comment", &b"checked\n\nkeep"[..]), ("path", name.as_bytes())]).unwrap();
    archive.append_path_with_name(data.path().join(name), "shortened").unwrap();
    std::fs::write(data.path().join("b"), archive.into_inner().unwrap()).unwrap();
    assert_eq!(ends_with(0, None, data.path(), "tar -tf b; t cat b t"), format!("{name}\ntwo\n"));
}

#[test]
fn other_kinds_of_archives_and_those_beyond_a_limit_are_named() {
    let data = small();
    // These are the first bytes of the files that the four programs write.
    for (head, command) in [
        (r"\3757zXZ\0\0\4", "xz -dk"),
        ("BZh91AY&SY", "bzip2 -dk"),
        (r"\4\42M\30d", "lz4 -d"),
        (r"PK\3\4\24", "unzip"),
    ] {
        assert_has(&ends_with(2, None, data.path(), &format!("printf '{head}' > b; t cat b t")), command);
    }
    let zeros = "truncate -s 70M zeros; tar -c d zeros | gzip -1 > b; t cat -o unpack_limit=4MiB b t";
    assert_has(&ends_with(2, None, data.path(), zeros), "bytes of zeros");
    let deep = format!("tar -cf b d; tar -rf b --transform s,^,{}, d/.lock; t cat b t", "a/".repeat(2000));
    assert_has(&ends_with(1, None, data.path(), &format!("touch d/.lock; {deep}")), "too deep");
}
