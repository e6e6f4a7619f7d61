//! Host names with a binary that is linked as `packaging/build` links it, in the userland of another glibc.

#![cfg(target_env = "gnu")]

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use crate::common::fake_server;
use crate::common::mounted::{has, is_root};
use crate::security::provider::{TOKEN, broker, certificate, settings};

fn succeeds(command: &mut Command) -> String {
    let output = command.output().unwrap();
    assert!(output.status.success(), "{command:?}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

/// Links `main.rs` statically with the library that cargo has built last, so nothing else is compiled.
pub fn link(binary: &Path) {
    let entries =
        |directory: PathBuf| fs::read_dir(directory).into_iter().flatten().map(|entry| entry.unwrap().path());
    // Cargo keeps each library in `build/PACKAGE/HASH/out`.
    let packages = entries(Path::new(env!("CARGO_BIN_EXE_topicfs")).with_file_name("build"));
    let directories = Vec::from_iter(packages.flat_map(entries).map(|unit| unit.join("out")));
    let is_own = |path: &PathBuf| {
        let name = path.file_name().unwrap().to_str().unwrap();
        name.starts_with("libtopicfs-") && name.ends_with(".rlib")
    };
    let own = directories.iter().cloned().flat_map(entries).filter(is_own);
    let newest = own.max_by_key(|path| path.metadata().unwrap().modified().unwrap());
    let mut rustc = Command::new("rustc");
    rustc.current_dir(env!("CARGO_MANIFEST_DIR")).args(["src/main.rs", "--edition=2024", "-o"]).arg(binary);
    rustc.args(["-Ctarget-feature=+crt-static", "-Cstrip=debuginfo"]);
    rustc.args(directories.iter().map(|directory| format!("-Ldependency={}", directory.display())));
    succeeds(rustc.arg(format!("--extern=topicfs={}", newest.unwrap().display())));
}

/// Makes a root whose first name service aborts when it is loaded, as a module of another glibc does.
fn make_userland(root: &Path) {
    let script = "mkdir -p etc usr/lib
        echo '127.0.0.1 broker.test provider.test proxy.test' > etc/hosts
        printf '%s: foreign files\\n' hosts passwd group > etc/nsswitch.conf
        echo '__attribute__((constructor)) void load(void) { __builtin_trap(); }' |
            cc -shared -nostdlib -x c -o usr/lib/libnss_foreign.so.2 -";
    succeeds(Command::new("sh").args(["-ec", script]).current_dir(root));
}

#[test]
#[ignore = "links a second binary"]
fn brokers_providers_and_proxies_are_found_by_name() {
    if !(is_root() && has("rustc") && has("cc") && has("chroot") && has("openssl")) {
        return;
    }
    let (directory, broker) = (tempfile::tempdir().unwrap(), broker());
    let root = directory.path();
    link(&root.join("topicfs"));
    make_userland(root);
    let ls = |source: &str, proxy: &str| {
        let mut chroot = Command::new("chroot");
        chroot.env_clear().env("PATH", "/usr/sbin:/usr/bin:/sbin:/bin").env("https_proxy", proxy);
        chroot.arg(root).args(["/topicfs", "ls", source]);
        chroot
    };
    let kerberos =
        ls("kafka://broker.test:1", "").arg("-Xsecurity.protocol=SASL_PLAINTEXT").output().unwrap();
    assert!(
        String::from_utf8_lossy(&kerberos.stderr).contains("`LINK=dynamic packaging/build` can"),
        "{kerberos:?}"
    );
    assert!(succeeds(&mut ls(&format!("kafka://broker.test:{}", broker.port()), "")).contains("orders"));

    let tls = certificate(root, "provider", "DNS:provider.test");
    let (port, requests) = fake_server::start(vec![TOKEN.to_owned(); 2], Some(tls));
    let settings = settings(&broker, &format!("https://provider.test:{port}/token"));
    fs::write(root.join("client.properties"), settings + "https.ca.location=provider.pem").unwrap();
    assert!(succeeds(&mut ls("/client.properties", "")).contains("orders"));
    assert!(requests.try_recv().unwrap().starts_with("POST /token"));

    assert!(
        succeeds(&mut ls("/client.properties", &format!("http://u:p@proxy.test:{port}"))).contains("orders")
    );
    let tunnel = requests.try_recv().unwrap();
    assert!(
        tunnel.starts_with(&format!("CONNECT provider.test:{port} ")) && tunnel.contains("Basic dTpw\r"),
        "{tunnel}"
    );
    assert!(requests.try_recv().unwrap().starts_with("POST /token"));

    let refused =
        ls("/client.properties", &format!("socks5://u:hunter2@proxy.test:{port}")).output().unwrap();
    let message = String::from_utf8(refused.stderr).unwrap();
    assert!(
        message.contains("through https_proxy: expected a proxy") && !message.contains("hunter"),
        "{message}"
    );
}

/// Other look-ups, such as those of users and groups, would load the host's modules too.
#[test]
fn only_host_names_are_looked_up() {
    if !has("nm") {
        return;
    }
    let imports = succeeds(Command::new("nm").args(["-Du", env!("CARGO_BIN_EXE_topicfs")]));
    assert!(imports.contains(" getaddrinfo"), "{imports}");
    for name in [
        " getpw",
        " getgrg",
        " getgrn",
        " getgrouplist",
        " initgroups",
        " gethostby",
        " getnameinfo",
        " getserv",
    ] {
        assert!(!imports.contains(name), "topicfs calls{name}");
    }
}
