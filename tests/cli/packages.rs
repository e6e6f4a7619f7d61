//! The packages, made with the binary of the tests.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::process::Command;

use crate::common::mounted::{can_mount, has, is_root, skip};
use crate::common::process::Run;
use crate::common::{fake_server, fixtures};
use crate::security::provider::certificate;
use crate::security::trust::bucket_listing;

/// Runs `packaging/build` for these formats.
fn build(formats: &str, version: &str, out: &Path) {
    build_with(Path::new(env!("CARGO_BIN_EXE_topicfs")), formats, version, out);
}

fn build_with(binary: &Path, formats: &str, version: &str, out: &Path) {
    // A release has no symbols either. They are a quarter of what would have to be compressed.
    let scratch = tempfile::tempdir().expect("a directory");
    let stripped = scratch.path().join("topicfs");
    Command::new("strip").arg(binary).arg("-o").arg(&stripped).succeed();
    Command::new(Path::new(env!("CARGO_MANIFEST_DIR")).join("packaging/build"))
        .args(formats.split(' '))
        .envs([("BINARY", &*stripped), ("OUT", out)])
        .env("VERSION", version)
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
    for directory in [
        "/etc/topicfs",
        "/usr/share/doc/topicfs",
        "/usr/share/doc/topicfs/docs",
        "/usr/share/doc/topicfs/docs/development",
    ] {
        assert!(rpm.remove(directory), "the rpm owns {directory}");
    }
    assert!(deb.len() > 20, "{deb:?}");
    assert_eq!(deb, tar);
    assert_eq!(deb, rpm);
    let manual = lines("sh", &["-c", "cd \"$0\" && find docs -type f", env!("CARGO_MANIFEST_DIR")]);
    let others = ["README.md", "docs/README.md", "CHANGELOG.md", "changelog.gz", "licences.txt"];
    for name in manual.iter().map(String::as_str).chain(others) {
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

/// The server's certificate takes the place of the public ones, in the stage from which the Dockerfile copies them.
#[test]
#[ignore = "links a second binary"]
#[cfg(target_env = "gnu")]
fn the_image_trusts_a_bucket_by_the_certificates_of_its_dockerfile() {
    if !(is_root() && ["rustc", "cargo", "busybox", "chroot", "unshare", "openssl"].into_iter().all(has)) {
        return;
    }
    let (directory, packaging) =
        (tempfile::tempdir().unwrap(), Path::new(env!("CARGO_MANIFEST_DIR")).join("packaging"));
    let context = directory.path();
    super::static_binary::link(&context.join("topicfs"));
    build_with(&context.join("topicfs"), "tar.gz", "0.0.1", context);
    let tls = certificate(context, "bucket", "IP:127.0.0.1");
    certificate(context, "other", "IP:127.0.0.1");
    let list = |dockerfile: &str, certificates: &str| {
        fs::write(context.join("Dockerfile"), dockerfile).unwrap();
        let (port, _) = fake_server::start(vec![bucket_listing(); 9], Some(tls.clone()));
        Command::new(packaging.join("image"))
            .envs([("DOCKERFILE", context.join("Dockerfile")), ("CERTIFICATES", context.join(certificates))])
            .arg(context)
            .args(["env", "AWS_EC2_METADATA_DISABLED=true", "AWS_ACCESS_KEY_ID=a", "AWS_SECRET_ACCESS_KEY=b"])
            .args(["topicfs", "ls", "s3://logs/d", "-o", &format!("s3.endpoint=https://127.0.0.1:{port}")])
            .outcome()
    };
    let dockerfile = fs::read_to_string(packaging.join("Dockerfile")).unwrap();
    let (code, output, messages) = list(&dockerfile, "bucket.pem");
    assert!(code == 0 && output.contains("orders"), "{code}: {output}{messages}");

    let misplaced = dockerfile.replace(".crt /etc/ssl/certs/", ".crt /opt/certs/");
    let without: Vec<_> = dockerfile.lines().filter(|line| !line.starts_with("COPY")).collect();
    for (dockerfile, certificates, cause) in [
        (dockerfile.as_str(), "other.pem", "lacks the issuer's certificate"),
        (&misplaced, "bucket.pem", "no certificates to trust"),
        (&without.join("\n"), "bucket.pem", "no certificates to trust"),
    ] {
        let (code, _, messages) = list(dockerfile, certificates);
        assert!(code == 2 && messages.contains(cause), "{dockerfile}: {code}: {messages}");
    }
}
