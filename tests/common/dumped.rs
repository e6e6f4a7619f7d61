//! Dumps single files with the library, with the same result as `topicfs dump`.

use std::fs::File;
use std::path::Path;
use std::sync::Arc;

use topicfs::internals::format::batch::Limits;
use topicfs::internals::log::segment::beside::SiblingFiles;
use topicfs::internals::units::Position;
use topicfs::internals::view::dump::entry::ShownParts;
use topicfs::internals::view::dump::index::{IndexFile, Mode};
use topicfs::internals::view::dump::kind::{self, Kind};
use topicfs::internals::view::dump::log::LogDump;
use topicfs::internals::view::dump::{self, push_dumping};

/// The output of a dump.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct DumpOutput {
    /// Standard output.
    pub text: Vec<u8>,
    /// Standard error.
    pub reports: String,
    /// Whether the exit code would be 1.
    pub is_damaged: bool,
}

/// `shown_path` is the path that the output names.
pub fn dump_file(path: &Path, shown_path: &str, shown: ShownParts) -> DumpOutput {
    let name = path.file_name().expect("a file").to_string_lossy();
    let kind = Kind::of(&name).unwrap_or_else(|| panic!("{name} has no dump"));
    if !kind.is_log() {
        let bytes = std::fs::read(path).expect("the file");
        let file = IndexFile { path: shown_path, name: &name, bytes: &bytes };
        let beside = SiblingFiles::open(path).expect("the files beside it");
        let dumped = dump::whole(kind, &file, &beside, Mode::Print, Limits::default()).expect("a dump");
        let reports = String::from_utf8(dumped.reports).expect("text");
        return DumpOutput { text: dumped.text, reports, is_damaged: dumped.is_damaged };
    }
    let file = Arc::new(File::open(path).expect("the file"));
    let len = file.metadata().expect("its length").len();
    let mut ours = DumpOutput::default();
    push_dumping(shown_path, &mut ours.text);
    kind::push_heading(&name, kind, &mut ours.text);
    let mut dump = LogDump::new(file, len, Position(0), &name, shown, Limits::default());
    while dump.step(&mut ours.text).expect("a step") {}
    let observed = dump.observed();
    ours.reports = observed.gaps.report(shown_path);
    ours.is_damaged = observed.is_damaged;
    ours
}
