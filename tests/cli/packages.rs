//! The packages, made with the binary of the tests.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::Command;

use crate::common::fixtures;
use crate::common::mounted::{can_mount, has, is_root, skip};
use crate::common::process::Run;

/// Runs `packaging/build` for these formats.
fn build(formats: &str, version: &str, out: &Path) {
    Command::new(Path::new(env!("CARGO_MANIFEST_DIR")).join("packaging/build"))
        .args(formats.split(' '))
        .envs([("BINARY", env!("CARGO_BIN_EXE_topicfs")), ("VERSION", version)])
        .env("OUT", out)
        .succeed();
}

/// The lines that a command prints.
fn lines(program: &str, words: &[&str]) -> BTreeSet<String> {
    Command::new(program).args(words).succeed().lines().map(str::to_owned).collect()
}

#[test]
#[ignore = "packs the binary several times"]
fn a_deb_is_installed_used_upgraded_and_removed() {
    if !(has("dpkg-deb") && has("cargo") && is_root() && can_mount()) {
        return;
    }
    let out = tempfile::tempdir().expect("a directory");
    let debs = ["0.0.1", "0.0.2-rc.1"].map(|version| {
        build("deb", version, out.path());
        out.path().join(format!("topicfs_{version}_{}.deb", architecture()))
    });
    let output = Command::new(Path::new(env!("CARGO_MANIFEST_DIR")).join("packaging/test"))
        .args(&debs)
        .arg(fixtures::case("4.4.0", "shapes").data())
        .output()
        .expect("bash runs");
    let said = String::from_utf8_lossy(&output.stderr);
    if said.contains("unknown filesystem type 'overlay'") {
        return skip("no overlay here");
    }
    let printed = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success(), "{printed}{said}");
    assert!(printed.ends_with("installed 0.0.1, upgraded to 0.0.2~rc.1, removed\n"), "{printed}");
}

/// This machine's, as Debian calls it.
fn architecture() -> &'static str {
    if cfg!(target_arch = "aarch64") { "arm64" } else { "amd64" }
}

#[test]
#[ignore = "packs the binary several times"]
fn all_packages_have_the_same_files() {
    if !(has("dpkg-deb") && has("rpmbuild") && has("rpm") && has("cargo")) {
        return;
    }
    let out = tempfile::tempdir().expect("a directory");
    build("deb rpm tar.gz", "0.0.1", out.path());
    let file = |end: &str| {
        let names = lines("ls", &[out.path().to_str().expect("UTF-8")]);
        let name = names.into_iter().find(|name| name.ends_with(end)).expect("a package");
        out.path().join(name).to_str().expect("UTF-8").to_owned()
    };
    let deb = lines(
        "sh",
        &["-c", "dpkg-deb --fsys-tarfile \"$0\" | tar t | grep -v '/$' | cut -c2-", &file(".deb")],
    );
    let tar = lines("sh", &["-c", "tar tzf \"$0\" | grep -v '/$' | sed 's,^[^/]*,,'", &file(".tar.gz")]);
    let mut rpm = lines("rpm", &["-qpl", &file(".rpm")]);
    for directory in ["/etc/topicfs", "/usr/share/doc/topicfs", "/usr/share/doc/topicfs/docs"] {
        assert!(rpm.remove(directory), "the rpm owns {directory}");
    }
    assert!(deb.len() > 20, "{deb:?}");
    assert_eq!(deb, tar);
    assert_eq!(deb, rpm);
    for name in ["README.md", "docs/cluster.md", "CHANGELOG.md", "changelog.gz", "licences.txt"] {
        assert!(deb.contains(&format!("/usr/share/doc/topicfs/{name}")), "{name} is missing");
    }
    // The first line of a deb's description is the summary.
    let of_deb = lines("sh", &["-c", "dpkg-deb --field \"$0\" Description | tail -n +2", &file(".deb")]);
    let of_rpm = lines("rpm", &["-qp", "--queryformat", "%{DESCRIPTION}", &file(".rpm")]);
    for description in [of_deb, of_rpm] {
        for source in ["live Kafka cluster", "data directory"] {
            assert!(description.iter().any(|line| line.contains(source)), "{source}: {description:?}");
        }
    }
    let sums = format!("cd {} && sha256sum -c --strict SHA256SUMS", out.path().display());
    assert_eq!(lines("sh", &["-c", &sums]).len(), 3);
}
