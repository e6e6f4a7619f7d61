//! Stores that Aiven's real plug-in has written. The broker's own files are the oracle.

use std::path::PathBuf;

use super::{assert_has, ends_with, script};
use crate::common::fixtures;
use crate::common::process::Run;
use crate::common::size::some_of;
use crate::common::store::Store;

const VARIANTS: [&str; 4] = ["plain", "compressed", "encrypted", "compressed-encrypted"];

fn aiven() -> PathBuf {
    fixtures::dir().join("aiven")
}

/// `log.log` has the batches as they are in the segments.
fn check_against_broker(store: Option<&Store>, source: &str, variant: &str, key: &str) {
    let (scratch, broker) = (tempfile::tempdir().unwrap(), aiven().join(variant).join("broker"));
    let keys = aiven().join("keys");
    let text = format!(
        "k='-o tiered_key={0}/other.pem -o tiered_key={0}/{key}'; b='{1}'
         for n in 0 1; do t cat -o cache=on $k '{source}' orders/$n/log.log > shown; cat $b/orders-$n/*.log | cmp - shown; done
         names='orders/1@committed/log.jsonl orders/0/by-offset/200 orders/0/tail orders/0/by-offset/430'
         t cat $k '{source}' $names > shown; t cat $b $names | cmp - shown
         t manifest $k '{source}' | grep '[.]log$' | cut -f 5-14 > shown; t manifest $b | grep '[.]log$' | cut -f 5-14 | cmp - shown
         t verify -q $k '{source}'; t salvage --option tiered_key={0}/{key} --out out '{source}' > report; cat out/*/*.log > shown; cat $b/*/*.log | cmp - shown
         ! grep -rl $(t cat $b orders/0/by-offset/200.key) cache || [ {variant} = plain ] || [ {variant} = compressed ]",
        keys.display(),
        broker.display(),
    );
    script(store, scratch.path(), &text).succeed();
}

#[test]
fn all_variants_give_the_bytes_of_the_broker() {
    for (variant, key) in
        some_of(VARIANTS.into_iter().zip(["private.pem", "private-pkcs1.pem"].into_iter().cycle()))
    {
        let store =
            aiven().join(variant).join(if variant == "compressed" { "remote/tiered" } else { "remote" });
        check_against_broker(None, store.to_str().unwrap(), variant, key);
    }
}

#[test]
#[ignore = "needs an S3 server"]
fn all_variants_give_the_bytes_of_the_broker_from_a_bucket() {
    let Some(store) = Store::start() else { return };
    for variant in VARIANTS {
        store.upload(&aiven().join(variant).join("remote"), variant);
        check_against_broker(Some(&store), &format!("s3://logs/{variant}"), variant, "private.pem");
    }
    // The plug-in puts no slash behind `key.prefix`.
    let topic = std::fs::read_dir(aiven().join("encrypted/remote")).unwrap().next().unwrap().unwrap();
    store.upload(&topic.path(), &format!("prod-{}", topic.file_name().display()));
    check_against_broker(Some(&store), "s3://logs/prod-", "encrypted", "private.pem");
}

#[test]
fn the_indexes_are_those_of_the_broker() {
    use topicfs::internals::config::{Config, WrittenBy};
    use topicfs::internals::format::names::FileType;
    use topicfs::internals::fs::mounted::Fs;
    let key = format!("tiered_key={}", aiven().join("keys/private.pem").display());
    let mut compared = 0;
    for variant in ["plain", "compressed-encrypted"] {
        let options = Config::load(None, std::slice::from_ref(&key), WrittenBy::Person).unwrap().options;
        let fs =
            Fs::open(aiven().join(variant).join("remote").to_str().unwrap(), options, String::new()).unwrap();
        for partition in &fs.source.tree().topics["orders"] {
            for segment in partition.segments().unwrap().iter() {
                for file_type in FileType::INDEXES {
                    let name = format!(
                        "{variant}/broker/{}/{:020}{}",
                        partition.name,
                        segment.base.0,
                        file_type.suffix()
                    );
                    assert_eq!(
                        segment.read_beside(file_type, 1 << 20),
                        std::fs::read(aiven().join(&name)).ok(),
                        "{name}"
                    );
                    compared += 1;
                }
            }
        }
    }
    assert_eq!(compared, 2 * 7 * 3);
}

fn with_copy(code: i32, text: &str) -> String {
    let copy = fixtures::copy(&aiven());
    let prepare = "s=compressed-encrypted/remote; first=$(echo $s/*/0/00000000000000000000-*.log); k=-otiered_key=keys/private.pem";
    ends_with(code, None, copy.path(), &format!("{prepare}; {text}"))
}

#[test]
fn a_missing_or_wrong_key_is_named() {
    for (code, option, cause) in [
        (1, "", "encrypted for the key pair \"k1\": pass its private key with -o tiered_key=FILE"),
        (1, "-o tiered_key=keys/other.pem", "no file of tiered_key has its private key"),
        (2, "-o tiered_key=keys/none.pem", "none.pem: No such file"),
        (2, "-o tiered_key=$first", "expected a private RSA key in PEM"),
    ] {
        assert_has(&with_copy(code, &format!("t cat {option} $s orders/0/log")), cause);
    }
    assert_has(
        &with_copy(1, "truncate -s 99 ${first%log}rsm-manifest; t cat $k $s orders/0/log"),
        "its .rsm-manifest: EOF",
    );
}

#[test]
fn a_damaged_chunk_is_reported_and_the_others_are_read() {
    for (spoil, cause) in [
        (
            "printf X | dd of=$first bs=1 seek=3000 conv=notrunc status=none",
            "doesn't match its authentication tag",
        ),
        ("truncate -s -10 $first", "the file ends before it"),
    ] {
        let said =
            with_copy(1, &format!("{spoil}; t cat $k $s orders/0/log 2> /dev/null | wc -l; t verify $k $s"));
        let records: usize = said.lines().next().unwrap().parse().unwrap();
        assert!(
            (410..435).contains(&records) && said.contains("2 problems") && said.contains(cause),
            "{said}"
        );
    }
    // An interrupted upload has left a log without its manifest.
    let said = with_copy(
        0,
        "cp $first $(dirname $first)/00000000000000000000-AAAAAAAAAAAAAAAAAAAAAA.log; t cat $k $s orders/0/log | wc -l",
    );
    assert_eq!(said, "435\n");
}
