//! Commands that only read a source give none of its files and directories a new access time.

use crate::common::mounted::{Volume, is_root};
use crate::common::sample;
use crate::common::script::Scripts;

#[test]
fn reading_commands_and_dry_runs_keep_all_access_times() {
    let scripts = Scripts::new();
    let words = ["-t", "tmpfs", "-o", "strictatime", "tmpfs"];
    let Some(_volume) = is_root().then(|| Volume::mount(&words, &scripts.path(""))).flatten() else { return };
    let sample = sample::data();
    scripts.succeed(&format!(
        "cp -a {}/data d && rm -r d/app-logs-0 d/.kafka_cleanshutdown && truncate -s -1 d/orders-1/*.log && \
         echo log.dirs=$PWD/d > server.properties && find d server.properties > names",
        sample.path().display()
    ));
    for command in [
        "salvage -o out d",
        "salvage --dry-run -o out server.properties",
        "salvage -o out d/payments-0",
        "salvage -o out d/orders-0/00000000000000000000.log",
        "salvage -o d/orders-0/out d/payments-0",
        "salvage -o d/orders-0 d/payments-0",
        "recover --dry-run --quarantine out d",
        "reindex --dry-run d",
        "reindex --into out d",
        "truncate --dry-run --keep out d payments/0 --to 700",
        "clean --dry-run -o cleanup.policy=compact d payments",
        "clean --dry-run -o cleanup.policy=delete,retention.ms=1 server.properties",
        "verify d",
        "manifest d",
        "diff d d",
        "index d",
        "groups d",
        "ls -l d payments/0/segments",
        "cat d topics.tsv payments/info payments/0/log",
        "tail d payments/0/log",
        "dump d/payments-0/00000000000000000000.index d/payments-0/00000000000000000000.log",
    ] {
        let has_cache = !command.starts_with("dump") && !command.starts_with("salvage");
        let options = if has_cache { "-o cache_dir=$PWD/cache" } else { "" };
        let (_, text) = scripts.run(&format!(
            "rm -rf out; xargs touch -a -d @1000 < names; topicfs {command} {options} > /dev/null"
        ));
        assert!(!text.contains("--help"), "{command}: {text}");
        let accessed = scripts.succeed("xargs stat -c '%X %n' < names | sed '/^1000 /d'");
        assert_eq!(accessed, "", "{command}");
    }
}
