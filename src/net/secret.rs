//! Passwords, tokens and the files that contain them. No message shows them.

use std::fmt;
use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};

use crate::format::unicode;

/// The largest file that is read. The certificates that a system trusts take 250 KiB.
const MAX_FILE_BYTES: u64 = 16 * 1024 * 1024;

/// A text that is never shown: `Debug` writes `***`.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Secret(String);

impl Secret {
    pub(crate) fn new(text: impl Into<String>) -> Self {
        Self(text.into())
    }

    pub(crate) fn reveal(&self) -> &str {
        &self.0
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("***")
    }
}

/// A file with keys, certificates or a token. People also paste the secret itself into the setting for its path. So
/// messages show the path only if it is surely one, and otherwise the name of the setting.
#[derive(Clone)]
pub(crate) struct SecretFile {
    pub(crate) path: PathBuf,
    setting: &'static str,
}

impl SecretFile {
    /// `value` is the value of `setting`. A relative path starts from `directory`. If the file is only in the working
    /// directory, where Java and kcat look for it, it starts from there.
    pub(crate) fn new(setting: &'static str, value: &str, directory: &Path) -> Self {
        let value = value.strip_prefix("file://").unwrap_or(value);
        let (beside, here) = (directory.join(value), std::path::absolute(value).ok());
        Self { path: here.filter(|here| !beside.exists() && here.exists()).unwrap_or(beside), setting }
    }

    /// Returns the content, or a message that names the file. Text with a byte-order mark is converted to UTF-8; no
    /// binary key store begins with such a mark.
    pub(crate) fn read(&self) -> Result<Vec<u8>, String> {
        let mut bytes = Vec::new();
        match File::open(&self.path).and_then(|file| file.take(MAX_FILE_BYTES + 1).read_to_end(&mut bytes)) {
            Ok(len) if len as u64 > MAX_FILE_BYTES => Err(format!("{self}: it is larger than 16 MiB")),
            Ok(_) => unicode::to_utf8(&bytes).map(Vec::from).map_err(|error| format!("{self}: {error}")),
            Err(error) => Err(format!("{self}: {error}")),
        }
    }

    /// Like [`Self::read`], for a file that must be text.
    pub(crate) fn read_text(&self) -> Result<String, String> {
        unicode::decode(&self.read()?).map_err(|error| format!("{self}: {error}"))
    }

    fn is_surely_a_path(&self) -> bool {
        const EXTENSIONS: [&str; 14] = [
            "cer",
            "conf",
            "crl",
            "crt",
            "der",
            "jks",
            "jwt",
            "key",
            "p12",
            "pem",
            "pfx",
            "properties",
            "token",
            "txt",
        ];
        let has_extension = EXTENSIONS.iter().any(|known| self.path.extension() == Some(known.as_ref()));
        // After a backslash at the end of a line, the value includes the next line, such as `password=...`.
        let has_next_line = self.path.to_string_lossy().contains(['=', '\n']);
        has_extension && !has_next_line || self.path.exists()
    }
}

impl fmt::Display for SecretFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.is_surely_a_path() {
            return self.path.display().fmt(f);
        }
        write!(f, "the file in {} (the value is not shown, since it may be a secret)", self.setting)
    }
}

impl fmt::Debug for SecretFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}
