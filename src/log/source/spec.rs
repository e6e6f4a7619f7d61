//! Splits SOURCE into the paths that it stands for, and explains why one can't be opened.

use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::client::{Settings, SettingsError};
use crate::format::batch::Limits;
use crate::format::properties::Properties;
use crate::log::LogError;
use crate::storage::files;
use crate::storage::files::archive_paths;

/// The beginning of a cluster's address: `kafka://HOST:PORT`.
pub(crate) const CLUSTER_SCHEME: &str = "kafka://";
/// The largest properties file that is read.
pub(crate) const MAX_PROPERTIES_BYTES: u64 = 1024 * 1024;
/// The reason why commands such as `clean` refuse a cluster.
pub const CLUSTER_HAS_NO_FILES: &str =
    "a live cluster has no files, and this command works on a broker's files";

/// How a source is read.
#[derive(Debug, Clone, Copy)]
pub struct SourceOptions {
    /// How much memory one batch may cost.
    pub limits: Limits,
    /// Whether partition directories may be symbolic links.
    pub follow_symlinks: bool,
    /// The time limit of a request to a live cluster. With `None`, the client's configuration decides.
    pub cluster_timeout: Option<Duration>,
}

/// Splits SOURCE at commas. A path that exists as written is one part.
pub(crate) fn split_spec(spec: &str) -> Vec<String> {
    if Path::new(spec).exists() {
        return vec![spec.to_owned()];
    }
    spec.split(',').map(str::trim).filter(|part| !part.is_empty()).map(str::to_owned).collect()
}

/// Reads `part` if it is a broker's configuration. One in an archive is none, since its `log.dirs` would lead outside.
pub(crate) fn properties_of(part: &str) -> Option<Result<Properties, LogError>> {
    let path = Path::new(part);
    if !(path.extension().is_some_and(|extension| extension == "properties") && path.is_file()) {
        return None;
    }
    let bytes = files::read_small(path, MAX_PROPERTIES_BYTES).map_err(|source| not_openable(path, &source));
    let parse =
        |bytes: Vec<u8>| Properties::parse(&bytes).map_err(|error| not_a_source(path, &error.to_string()));
    Some(bytes.and_then(parse))
}

/// The `log.dirs` of a broker's configuration.
pub(crate) fn data_directories_of(properties: &Properties) -> impl Iterator<Item = PathBuf> {
    let dirs = properties.get("log.dirs").or_else(|| properties.get("log.dir")).unwrap_or_default();
    dirs.split(',').map(str::trim).filter(|dir| !dir.is_empty()).map(PathBuf::from)
}

/// Whether a broker's config provider fills in this value, as for `${env:NAME}`.
pub(crate) fn is_provided(value: &str) -> bool {
    value.contains("${")
}

/// Adds the paths that `part` stands for: itself, or the `log.dirs` of a configuration.
pub(crate) fn expand(part: &str, paths: &mut Vec<PathBuf>) -> Result<(), LogError> {
    let path = Path::new(part);
    if part.starts_with(CLUSTER_SCHEME) {
        return Err(not_a_source(Path::new(Settings::shown_address(part)), CLUSTER_HAS_NO_FILES));
    }
    let Some(properties) = properties_of(part).transpose()? else {
        paths.push(path.to_owned());
        return Ok(());
    };
    if properties.get("log.dirs").or_else(|| properties.get("log.dir")).is_none() {
        let is_client = properties.get("bootstrap.servers").is_some();
        let reason = if is_client { CLUSTER_HAS_NO_FILES } else { "sets neither log.dirs nor log.dir" };
        return Err(not_a_source(path, reason));
    }
    if data_directories_of(&properties).any(|directory| is_provided(&directory.to_string_lossy())) {
        return Err(not_a_source(
            path,
            "log.dirs comes from a config provider, which only the broker can ask; pass a copy of this file with the values filled in",
        ));
    }
    paths.extend(data_directories_of(&properties));
    Ok(())
}

pub(crate) fn not_a_source(path: &Path, reason: &str) -> LogError {
    LogError::NotASource { path: path.to_owned(), reason: reason.to_owned() }
}

pub(crate) fn not_openable(path: &Path, source: &std::io::Error) -> LogError {
    if files::attached::locate(path).is_some() && source.kind() == std::io::ErrorKind::NotFound {
        let place = if archive_paths::is_bucket(path) {
            "no object has this key or prefix"
        } else {
            "the archive has no such file"
        };
        return not_a_source(path, place);
    }
    if has_credentials(path) && !path.exists() {
        let reason = format!("no such file or directory; {}", SettingsError::Credentials);
        return not_a_source(Path::new("...:...@..."), &reason);
    }
    let reason = match source.kind() {
        std::io::ErrorKind::NotFound => {
            let meant =
                path.to_str().and_then(cluster_meant).map(|meant| format!("; a live cluster is {meant}"));
            let is_url = path.to_str().is_some_and(|text| text.contains("://"));
            let bucket = is_url.then(|| {
                "; a bucket is s3://BUCKET/PREFIX, with -o s3.endpoint=URL if it isn't at AWS".to_owned()
            });
            format!("no such file or directory{}", meant.or(bucket).unwrap_or_default())
        }
        std::io::ErrorKind::PermissionDenied if source.raw_os_error().is_some() => {
            "permission denied: run topicfs as the broker's user or as root, or give this user read access"
                .to_owned()
        }
        _ => source.to_string(),
    };
    LogError::NotASource { path: path.to_owned(), reason }
}

/// Whether the user has given an address like `user:password@host` instead of a path.
fn has_credentials(path: &Path) -> bool {
    path.to_string_lossy().rsplit_once('@').is_some_and(|(user, _)| user.contains(':'))
}

/// Returns the arguments for a broker's address that the user has written as for other tools: `HOST:PORT`, `kafka:HOST:PORT`,
/// `SASL_SSL://HOST:PORT`.
fn cluster_meant(text: &str) -> Option<String> {
    let has_port = |address: &str| {
        !address.contains('/')
            && address.rsplit_once(':').is_some_and(|(_, port)| port.parse::<u16>().is_ok())
    };
    let (scheme, rest) = text.split_once(':')?;
    let (scheme, address) = (scheme.to_uppercase(), rest.trim_matches('/'));
    match scheme.as_str() {
        // In `kafka:9092`, kafka is the host.
        "KAFKA" | "PLAINTEXT" if !address.is_empty() && address.parse::<u16>().is_err() => {
            Some(format!("{CLUSTER_SCHEME}{address}"))
        }
        "SSL" | "SASL_SSL" | "SASL_PLAINTEXT" => {
            Some(format!("{CLUSTER_SCHEME}{address} -X security.protocol={scheme}"))
        }
        // Listeners may have any name.
        _ if rest.starts_with("//") => has_port(address).then(|| format!("{CLUSTER_SCHEME}{address}")),
        _ => has_port(text).then(|| format!("{CLUSTER_SCHEME}{text}")),
    }
}
