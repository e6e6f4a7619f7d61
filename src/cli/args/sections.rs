//! The sections that the help of several commands has: the forms of a source, and the options for `-o`.

use crate::config;

/// The help of a SOURCE that can have any form.
pub(super) const SOURCE: &str =
    "A live cluster, a data directory, an archive or a backup; see \"Sources\" below";

/// The help of a SOURCE that a command changes in place.
pub(super) const STOPPED_SOURCE: &str = "The data directories of a stopped broker; see \"Sources\" below";

/// The help of the paths that `cat` and `tail` print.
pub(super) const PATHS: &str = "Topics, partitions such as orders/0, files such as orders/0/log.jsonl, or patterns such as \
                                'pay*'. The file README.txt of each source explains all file names";

const CLUSTER: &str = "
  kafka://HOST:PORT         a live cluster
  client.properties         a live cluster with the TLS and authentication of this client
                            configuration; a kcat.conf works too";

const DIRECTORIES: &str = "
  DIR[,DIR]...              a broker's data directories (log.dirs)
  server.properties         the data directories that this broker configuration lists";

const READ_ONLY: &str = "
  DIR/orders-0, FILE.log    one partition directory, or one segment
  FILE.tar                  a tar file of data directories
  s3://BUCKET/PREFIX        data directories or tiered storage in an S3 bucket
  BACKUP                    a directory or s3://BUCKET/PREFIX that `topicfs backup` has written";

const NAMED: &str = "
  @NAME                     a source that ~/.config/topicfs/config.yaml defines; @ is its default";

/// The forms of SOURCE that a command accepts.
#[derive(Clone, Copy)]
pub(super) enum Sources {
    All,
    /// All but a live cluster.
    Files,
    /// A live cluster, or data directories.
    Writable,
    Directories,
}

impl Sources {
    fn section(self) -> String {
        let forms: &[&str] = match self {
            Self::All => &[CLUSTER, DIRECTORIES, READ_ONLY],
            Self::Files => &[DIRECTORIES, READ_ONLY],
            Self::Writable => &[CLUSTER, DIRECTORIES],
            Self::Directories => &[DIRECTORIES],
        };
        format!("Sources:{}{NAMED}", forms.concat())
    }
}

/// The options that matter most to commands that read a source of any form.
pub(super) const CONNECTING: &[&str] = &["ssh", "connect_to", "s3.endpoint", "s3.profile", "as_of"];

/// The options that matter most to commands that read only files.
pub(super) const OPENING: &[&str] =
    &["follow_symlinks", "max_batch_bytes", "s3.endpoint", "s3.profile", "tiered_key"];

/// The options that matter most to commands that print records.
pub(super) const PRINTING: &[&str] =
    &["timezone", "key", "value", "schema_registry", "on_damage", "cache", "ssh", "s3.endpoint", "as_of"];

/// Returns the text below a command's flags: its sources, the help of `options`, and then `text`.
pub(super) fn below_flags(sources: Sources, options: &[&str], text: &str) -> String {
    let sources = sources.section();
    if options.is_empty() {
        return format!("{sources}\n\n{text}");
    }
    format!("{sources}\n\n{}", with_options(options, text))
}

/// Returns the help of `options`, followed by `text`.
pub(super) fn with_options(options: &[&str], text: &str) -> String {
    let rows = config::help_of(options);
    format!("Common options for -o (the default is the first value, or in brackets):\n{rows}\n{text}")
}

/// Returns the help of all options.
pub(super) fn all_options() -> String {
    format!(
        "\
Options for -o and, in YAML, for --config (the default is the first value, or in brackets):

{}
For /etc/fstab:
  config=FILE, log_file=FILE  the same as --config and --log-file

SIZE is 64MiB, 2G or a number of bytes. TIME is 10s or 500ms. F:F.. is a list such as txt:jsonl. \
ZONE is Europe/Berlin or local. Write a comma in a value as `\\,`.",
        config::help()
    )
}
