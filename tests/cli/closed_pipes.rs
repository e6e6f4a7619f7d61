//! A command that follows a quiet topic ends with the reader of its pipe.

use crate::common::script::{bash, made_by};

#[test]
fn a_follower_ends_with_its_reader() {
    let directory = made_by("mkdir d; echo ready | topicfs append --create d t/0");
    for command in [
        "tail -f d t",
        "tail -f d t/0/log",
        "tail -f --where true d t",
        "tail -f --bookmark mark d t",
        "cat d t/0/by-offset/0../follow",
        "cat --where true d t/0/by-offset/0../follow",
        "grep --follow --format txt ready d t",
    ] {
        // The reader stays for a moment, so that the command has nothing left to write.
        let script =
            format!("timeout 60 topicfs {command} | {{ grep -m 1 ready; sleep 0.3; }}; echo $PIPESTATUS");
        let (_, output, said) = bash(directory.path(), &script);
        assert_eq!(output, "ready\n141\n", "{command}: {said}");
    }
}
