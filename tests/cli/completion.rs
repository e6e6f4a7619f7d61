//! Tab completion, in the real shells.

use std::net::TcpListener;
use std::path::Path;

use crate::common::mounted::{has, wait_until};
use crate::common::sample;
use crate::common::script::bash;
use crate::common::simulated::SimulatedCluster;

/// The line before a Tab, and after it. `CLUSTER` stands for an address.
const LINES: [(&str, &str); 15] = [
    ("topicfs cat --format js", "topicfs cat --format jsonl"),
    ("topicfs cat --from last-10", "topicfs cat --from last-10m"),
    ("topicfs groups --to ea", "topicfs groups --to earliest"),
    ("topicfs umo", "topicfs umount"),
    ("topicfs tail --pre", "topicfs tail --pretty"),
    ("topicfs topics @sa", "topicfs topics @sample"),
    ("topicfs topics da", "topicfs topics data/"),
    ("topicfs tail -5 @sample ord", "topicfs tail -5 @sample orders/"),
    ("topicfs cat data orders/1/by-o", "topicfs cat data orders/1/by-offset/"),
    ("topicfs topics $k cu", "topicfs topics $k customers"),
    ("echo x | TZ=UTC topicfs append data shi", "echo x | TZ=UTC topicfs append data shipments"),
    ("topicfs groups data wa", "topicfs groups data warehouse"),
    ("topicfs grep 'a b' data pay", "topicfs grep 'a b' data payments"),
    ("topicfs ls -o key=hex,isolation=read_c", "topicfs ls -o key=hex,isolation=read_committed"),
    ("topicfs cat CLUSTER t/2/log.j", "topicfs cat CLUSTER t/2/log.jsonl"),
];

/// Types each line and a Tab into a shell on a terminal, and compares the result. `start` makes ^T append the line to `lines`.
fn check_shell(shell: &str, start: &str) {
    if !has(shell) {
        return;
    }
    let (data, cluster) = (sample::data(), SimulatedCluster::start(3, 0));
    std::fs::create_dir_all(data.path().join("config/topicfs")).unwrap();
    std::fs::write(
        data.path().join("config/topicfs/config.yaml"),
        "sources:\n  sample:\n    source: ../../data\n",
    )
    .unwrap();
    let mut open: Vec<_> =
        LINES.map(|pair| <[_; 2]>::from(pair).map(|line| line.replace("CLUSTER", &cluster.spec()))).into();
    // On a busy machine, a Tab rightly gets no answer. The line is then typed again, but a wrong answer fails at once.
    wait_until("each line is completed", || {
        let keys: String = open.iter().map(|[typed, _]| format!("{typed}\t\x14")).collect();
        let lines = type_into(data.path(), start, &keys);
        assert_eq!(lines.lines().count(), open.len(), "{lines}");
        let mut lines = lines.lines().map(str::trim_end);
        open.retain(|[typed, expected]| {
            let line = lines.next().unwrap();
            assert!(line == typed || line == expected, "{shell}: {typed} became {line}");
            line == typed
        });
        open.is_empty()
    });
}

/// Returns the content of `lines`. The keys are typed when the shell has shown its prompt, `ready>`.
fn type_into(directory: &Path, start: &str, keys: &str) -> String {
    std::fs::write(directory.join("keys"), format!("{keys}exit\r")).unwrap();
    std::fs::write(directory.join("start"), start).unwrap();
    let script = "export k=data HOME=$PWD XDG_CONFIG_HOME=$PWD/config TERM=xterm; : >lines; : >screen
        { until grep -q 'ready>' screen; do sleep 0.05; done; cat keys; } | script -qc 'sh start' /dev/null >screen; cat lines";
    bash(directory, script).1
}

#[test]
fn bash_completes() {
    check_shell(
        "bash",
        r#"topicfs completions bash >rc
        echo 'PS1="ready>"; note() { echo "$READLINE_LINE" >>lines; READLINE_LINE=; }; bind -x "\"\C-t\": note"' >>rc
        exec bash --rcfile rc -i"#,
    );
}

#[test]
fn zsh_completes() {
    check_shell(
        "zsh",
        r#"mkdir -p functions; topicfs completions zsh >functions/_topicfs
        echo 'fpath=($PWD/functions $fpath); autoload compinit; compinit -u; PS1="ready>"; bindkey -e
        note() { print -r -- $BUFFER >>lines; BUFFER= }; zle -N note; bindkey "^T" note' >.zshrc
        exec zsh -d -i"#,
    );
}

#[test]
fn fish_completes() {
    check_shell(
        "fish",
        r#"topicfs completions fish >rc
        printf %s 'function fish_prompt; echo "ready>"; end; bind \ct "commandline >>lines; commandline \"\""' >>rc
        exec fish --no-config --private -C 'source rc' -i"#,
    );
}

#[test]
fn a_silent_cluster_gives_no_words_and_no_login_is_started() {
    let (silent, scratch) = (TcpListener::bind("127.0.0.1:0").unwrap(), tempfile::tempdir().unwrap());
    let source = format!("kafka://{}", silent.local_addr().unwrap());
    // Without its own limit, the completion would wait for an hour. This ssh has no master, and notes any attempt to log in.
    let script = format!(
        r#"echo '#!/bin/sh
        case "$*" in *-Ocheck*) ;; *) touch '$PWD'/asked ;; esac; exit 1' >ssh; chmod +x ssh; PATH=$PWD:$PATH
        topicfs __complete cat -o cluster_timeout=1h {source} '' && topicfs __complete cat -o ssh=me@bastion {source} '' &&
        test ! -e asked"#
    );
    assert_eq!(bash(scratch.path(), &script), (0, String::new(), String::new()));
}
