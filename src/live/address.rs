//! Recognises a SOURCE that names a cluster.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::client::{BrokerId, ClientOptions, Registry, Settings, SettingsError, is_binary, is_client_file};
use crate::log::LogError;
use crate::log::source::spec::{CLUSTER_SCHEME, MAX_PROPERTIES_BYTES, not_a_source};
use crate::storage::files;

/// Stands between a cluster and the number of the broker whose replicas are read.
const BROKER_SUFFIX: &str = "/broker-";

/// Returns the settings of the cluster that `spec` names: `kafka://HOST:PORT` or a client's properties file, and perhaps
/// `/broker-ID` after it. `None` if it names something else. `timeout` overrides the file's time limit.
///
/// # Errors
/// [`LogError::NotASource`] if the address or the file can't be used.
pub(crate) fn settings_of(spec: &str, timeout: Option<Duration>) -> Result<Option<Settings>, LogError> {
    settings_with(spec, timeout, &ClientOptions::default())
}

/// Like [`settings_of`], with the user's options.
pub(crate) fn settings_with(
    spec: &str,
    timeout: Option<Duration>,
    options: &ClientOptions,
) -> Result<Option<Settings>, LogError> {
    let (cluster, replica) = split_broker(spec).map_or((spec, None), |(cluster, id)| (cluster, Some(id)));
    let Some(mut settings) = settings_of_cluster(cluster, options)? else { return Ok(None) };
    settings.replica = replica;
    settings.timeout = timeout.unwrap_or(settings.timeout);
    Ok(Some(settings))
}

/// Returns the schema registry that the options or the client's file name. SOURCE may be that file, or any other source.
pub(crate) fn registry_of(spec: &str, options: &ClientOptions) -> Result<Option<Registry>, LogError> {
    let source = Path::new(split_broker(spec).map_or(spec, |(cluster, _)| cluster));
    let (place, text) = match options.file.as_deref() {
        Some(file) => (file, read_given(file).map_err(|error| not_a_source(file, &error.to_string()))?),
        None => client_file(source).map_or((Path::new("the registry"), Vec::new()), |text| (source, text)),
    };
    let registry = Registry::assemble(&text, place, options);
    registry.map_err(|error| not_a_source(place, &error.to_string()))
}

/// Whether `spec` names a cluster, even one whose settings can't be used.
pub(crate) fn names_cluster(spec: &str) -> bool {
    let cluster = split_broker(spec).map_or(spec, |(cluster, _)| cluster);
    cluster.starts_with(CLUSTER_SCHEME) || client_file(Path::new(cluster)).is_some()
}

/// Names a cluster in messages.
pub(super) fn name_of(settings: &Settings) -> PathBuf {
    let broker = settings.replica.map(|id| format!("{BROKER_SUFFIX}{id}")).unwrap_or_default();
    format!("{CLUSTER_SCHEME}{}{broker}", settings.bootstrap.join(",")).into()
}

fn split_broker(spec: &str) -> Option<(&str, BrokerId)> {
    // In `kafka://broker-1`, the suffix is the name of a host.
    let (cluster, id) = spec.rsplit_once(BROKER_SUFFIX).filter(|(cluster, _)| !cluster.ends_with('/'))?;
    Some((cluster, id.parse().ok()?))
}

fn settings_of_cluster(spec: &str, options: &ClientOptions) -> Result<Option<Settings>, LogError> {
    let address = spec.starts_with(CLUSTER_SCHEME).then_some(spec);
    let shown = Path::new(address.map_or(spec, Settings::shown_address));
    let refused = |place: &Path, error: SettingsError| not_a_source(place, &error.to_string());
    // A fault of the address is not one of the file.
    address.map(Settings::from_address).transpose().map_err(|error| refused(shown, error))?;
    let (place, text) = match (address, options.file.as_deref()) {
        (Some(_), Some(file)) => {
            (file, read_given(file).map_err(|error| not_a_source(file, &error.to_string()))?)
        }
        (Some(_), None) => (shown, Vec::new()),
        (None, other) => match client_file(shown) {
            None => return Ok(None),
            Some(text) if other.is_none() => (shown, text),
            Some(_) => {
                return Err(not_a_source(
                    shown,
                    "this is a client configuration; with --command-config, SOURCE is kafka://HOST:PORT",
                ));
            }
        },
    };
    let settings = Settings::assemble(address, &text, place, options);
    settings.map(Some).map_err(|error| refused(place, error))
}

/// Reads the file of `--command-config`, which needs no particular key.
fn read_given(path: &Path) -> io::Result<Vec<u8>> {
    // Some commands read it twice, and a pipe would then be empty.
    if !path.metadata()?.is_file() {
        return Err(io::Error::other("this is not a regular file"));
    }
    let text = files::read_small(path, MAX_PROPERTIES_BYTES)?;
    if is_binary(&text) {
        return Err(io::Error::other("this is a binary file, not a client configuration"));
    }
    Ok(text)
}

/// Returns the content of a client's file. The caller reports a file that can't be read.
fn client_file(path: &Path) -> Option<Vec<u8>> {
    let bytes = path.is_file().then(|| files::read_small(path, MAX_PROPERTIES_BYTES).ok()).flatten();
    bytes.filter(|bytes| is_client_file(bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_suffix_names_one_broker() {
        for (spec, name, replica) in [
            ("kafka://a:1,b:2/broker-7", "kafka://a:1,b:2/broker-7", Some(7)),
            ("kafka://broker-1", "kafka://broker-1:9092", None),
            ("kafka://broker-1/broker-2", "kafka://broker-1:9092/broker-2", Some(2)),
        ] {
            let settings = settings_of(spec, None).unwrap().unwrap();
            assert_eq!((name_of(&settings).to_str(), settings.replica), (Some(name), replica));
        }
        assert!(settings_of("/backup/broker-1", None).unwrap().is_none());
    }

    fn of_file(name: &str, bytes: &[u8]) -> Result<Option<Vec<String>>, String> {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join(name);
        std::fs::write(&path, bytes).unwrap();
        let settings = settings_of(path.to_str().unwrap(), None).map_err(|error| error.to_string())?;
        Ok(settings.map(|settings| settings.bootstrap))
    }

    #[test]
    fn an_address_with_a_password_is_not_repeated() {
        for address in
            ["kafka://user:secret@host", "kafka://user:secret,1@host", "kafka://host?password=secret"]
        {
            let in_file = of_file("client.properties", format!("bootstrap.servers={address}").as_bytes());
            let of_files = crate::log::source::spec::expand(address, &mut Vec::new());
            for error in [settings_of(address, None).unwrap_err().to_string(), in_file.unwrap_err()] {
                assert!(error.contains("can't contain credentials") && !error.contains("secret"), "{error}");
            }
            assert!(!of_files.unwrap_err().to_string().contains("secret"));
        }
    }

    #[test]
    fn a_client_file_is_recognised_by_its_content() {
        for (name, text) in [
            ("client.properties", "\u{feff}bootstrap.servers=a:1\r\n"),
            ("kcat.conf", "\u{feff}metadata.broker.list=a:1\r\n"),
            ("kcat.conf", "bootstrap.servers=a:1\nsasl.password=a\\user\\\n"),
            ("kcat.conf", "metadata.broker.list=a:1\rclient.id=b\r"),
            ("kafka-secret", "bootstrap.servers : \\\n  a:1"),
        ] {
            assert_eq!(of_file(name, text.as_bytes()), Ok(Some(vec!["a:1".to_owned()])), "{text}");
        }
        assert_eq!(of_file("server.properties", b"log.dirs=/data\nbootstrap.servers=a:1"), Ok(None));
        assert_eq!(
            of_file("log-start-offset-checkpoint", b"0\n2\nspring.orders 0 1\nKAFKA_A 0 1\n"),
            Ok(None)
        );
        assert_eq!(of_file("segment.conf", b"\0\0\nbootstrap.servers=a:1"), Ok(None));
        let utf16: Vec<u8> =
            "\u{feff}bootstrap.servers=a:1".encode_utf16().flat_map(u16::to_be_bytes).collect();
        assert_eq!(of_file("client.properties", &utf16), Ok(Some(vec!["a:1".to_owned()])));
        let cut = &utf16[..utf16.len() - 1];
        for (bytes, cause) in
            [(cut, "not valid UTF-16"), (b"security.protocol=PLAINTEXT", "bootstrap.servers")]
        {
            let error = of_file("client.properties", bytes).unwrap_err();
            assert!(error.contains("client.properties: ") && error.contains(cause), "{error}");
        }
    }
}
