//! The names in `.topicfs`.

use crate::view::reports::manifest::Form;

/// A file in `.topicfs`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum ControlFile {
    /// `version`.
    Version,
    /// `config.yaml`: the options in use.
    Config,
    /// `problems`: those of the data directories, and of all partitions that were read.
    Problems,
    /// `builds`: the indexes that are being built.
    Builds,
    /// `metrics`: statistics of the mount for Prometheus.
    Metrics,
    /// `manifest`, `manifest.json` or `manifest.sha256`: a description of every file of the source. Making it reads the
    /// whole source.
    Manifest(Form),
}

impl ControlFile {
    /// All files in `.topicfs`.
    pub const ALL: [Self; 8] = [
        Self::Version,
        Self::Config,
        Self::Problems,
        Self::Builds,
        Self::Metrics,
        Self::Manifest(Form::Text),
        Self::Manifest(Form::Json),
        Self::Manifest(Form::Sha256sum),
    ];

    /// Returns false for manifests, so that a recursive `grep` doesn't read the whole source.
    pub const fn is_listed(self) -> bool {
        !matches!(self, Self::Manifest(_))
    }

    /// The file name.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Version => "version",
            Self::Config => "config.yaml",
            Self::Problems => "problems",
            Self::Builds => "builds",
            Self::Metrics => "metrics",
            Self::Manifest(Form::Text) => "manifest",
            Self::Manifest(Form::Json) => "manifest.json",
            Self::Manifest(Form::Sha256sum) => "manifest.sha256",
        }
    }
}
