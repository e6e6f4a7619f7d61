//! A partition that can't be read never looks absent: its names exist, and reading them fails.

use std::process::Command;

use tempfile::TempDir;

use crate::common::mounted::{Mounted, has, is_root};
use crate::common::script::{bash, made_by};

/// Without these capabilities, permissions also apply to root.
const LIMITED: [&str; 2] = ["--bounding-set", "-dac_override,-dac_read_search"];
/// Ways to make `t-1` unreadable.
const CAUSES: [&str; 4] = ["chmod 0 d/t-1", "chmod 400 d/t-1", "chmod 100 d/t-1", "chmod 0 d/t-1/*.log"];

fn source() -> Option<TempDir> {
    let script = "mkdir d; for p in 0 1 2; do printf 'k\\tof %s\\n' $p | topicfs append --create d t/$p.tsv; done; cp -a d copy";
    (is_root() && has("setpriv")).then(|| made_by(script))
}

#[test]
fn commands_name_the_partition_and_go_on_with_the_others() {
    for cause in CAUSES {
        let Some(directory) = source() else { return };
        bash(directory.path(), cause);
        let run = |command: &str| {
            bash(directory.path(), &format!("setpriv {} topicfs {command}", LIMITED.join(" ")))
        };
        for (command, done) in [
            ("cat d 't/*/log'", "of 0\nof 2\n"),
            ("cat d 't/*/by-key/k'", "of 0of 2"),
            ("tail d 't/*/log'", "of 2"),
            ("ls -l d 't/*/log'", "t/2/log"),
            ("cat d t/all/log", ""),
            ("diff d copy", "t/2: the same"),
            ("index d", "2 partitions"),
            ("reindex --into new d", ""),
            ("verify d", ""),
        ] {
            let (code, output, said) = run(command);
            let all = output + &said;
            assert!(code != 0 && all.contains(done), "{cause}; {command}: {all}");
            assert!(
                all.lines().any(|line| line.contains("t-1") && line.contains("ermission denied")),
                "{cause}; {command}: {all}"
            );
        }
        for file in ["t/info", "t/info.json", "topics.jsonl", "topics.tsv"] {
            let (_, output, said) = run(&format!("cat d {file}"));
            let all = output + &said;
            assert!(all.contains("unreadable") && all.contains("ermission denied"), "{cause}; {file}: {all}");
        }
        assert!(run("cat d topics.tsv").1.contains("t\t1\t-\t-\t-\t-\n"), "{cause}");
        assert!(run("ls d t/1").1.contains("log.jsonl\n"), "{cause}");
    }
}

#[test]
fn a_pattern_of_a_shell_includes_the_partition() {
    let Some(directory) = source() else { return };
    let names = [
        "log",
        "tail.jsonl",
        "tail-1",
        "by-offset/0",
        "by-key/k",
        "by-time/2020...txt",
        "offsets/latest",
        "info",
    ];
    for cause in CAUSES {
        let mut command = Command::new("setpriv");
        command.args(LIMITED).arg(env!("CARGO_BIN_EXE_topicfs"));
        let Some(mount) = Mounted::by(command, directory.path().join("d"), "") else { return };
        bash(directory.path(), cause);
        let point = mount.point().display();
        for name in names {
            let (code, _, said) = bash(directory.path(), &format!("cat {point}/t/[0-9]/{name}"));
            assert!(
                code == 1 && said.contains(&format!("t/1/{name}: Permission denied")),
                "{cause}; {name}: {said}"
            );
        }
        assert_eq!(bash(directory.path(), &format!("cat {point}/?/all/log")).0, 1, "{cause}");
        assert_ne!(bash(directory.path(), &format!("tar -cf out.tar {point}/t/[0-9]/log")).0, 0, "{cause}");
        let (code, output, said) = bash(directory.path(), &format!("chmod -R u+rwX d; cat {point}/t/*/log"));
        assert_eq!((code, &*output), (0, "of 0\nof 1\nof 2\n"), "{cause}: {said}");
    }
}

#[test]
fn a_link_to_a_disk_that_is_gone_is_an_unreadable_partition() {
    let directory = made_by("mkdir d; echo x | topicfs append --create d t/0; ln -s ../gone/t-1 d/t-1");
    let (code, output, said) = bash(directory.path(), "topicfs cat -o follow_symlinks d 't/*/log'");
    assert!(code == 1 && output == "x\n" && said.contains("t-1"), "{said}");
    let Some(mount) = Mounted::with(directory.path().join("d"), "follow_symlinks") else { return };
    assert_eq!(bash(mount.point(), "cat t/*/log").0, 1);
}
