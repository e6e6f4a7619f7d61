//! `topicfs manifest`: describes every file of a source.

use std::io::{self, IsTerminal, Write};
use std::process::ExitCode;

use super::args::{ManifestArgs, ManifestFormat};
use super::output::Stdout;
use super::status::FOUND_WRONG;
use crate::archive::Archives;
use crate::config::WrittenBy;
use crate::inspect::manifest::{self, Entry, Examination, Item, Links};
use crate::reader::opening::archive_access;
use crate::storage::files::tiered::keys::Keys;
use crate::storage::files::unpacked::UnpackedFiles;
use crate::threads::progress::{Step, Total};
use crate::units::printable::escape_lines;
use crate::view::reports::manifest::Form;

/// The output for one file.
struct Line {
    bytes: Vec<u8>,
    complaint: Option<String>,
    is_sound: bool,
}

/// Runs `topicfs manifest`. All processors read files, but the output keeps a fixed order.
///
/// # Errors
/// If the command can't run. The text says what would work.
pub(crate) fn run(args: &ManifestArgs) -> anyhow::Result<ExitCode> {
    let common = args.options.load(WrittenBy::Person)?;
    let options = &common.options;
    let unpacked = UnpackedFiles::new(archive_access(options).room);
    let limits = options.of_source().limits;
    let links = if options.reading.follow_symlinks { Links::Followed } else { Links::Listed };
    let (mut items, mut archives, mut keys) = (Vec::new(), Archives::default(), Vec::new());
    for source in &args.sources {
        let (source, config) = args.options.resolve(source, &common)?;
        let access = archive_access(&config.options);
        manifest::attach(&source, &mut archives, &access)?;
        keys.extend(access.options.keys);
        items.extend(manifest::paths(&source)?.iter().flat_map(|path| manifest::list(path, links)));
    }
    keys.dedup();
    unpacked.tiered.use_keys(Keys::read(&keys)?);
    if matches!(args.format, ManifestFormat::Sha256sum) && !archives.is_empty() {
        eprintln!(
            "topicfs: `sha256sum --check` can't open the files in an archive. To check them later, make this list again, and \
             compare the two with `cmp`"
        );
    }
    let step = Step::begin("reading", Total::Bytes(items.iter().map(|item| item.len).sum()));
    let form = form_of(args.format);
    let mut out = Stdout;
    let mut code = ExitCode::SUCCESS;
    for problem in archives.problems() {
        eprintln!("topicfs: {}: {}", problem.file.display(), problem.cause);
        code = ExitCode::from(FOUND_WRONG);
    }
    let how = Examination { depth: form.depth(), limits, unpacked: &unpacked };
    let examine = |item: &Item| manifest::examine(item, how, &|bytes| step.advance(bytes));
    let printed = out.write_all(form.head().as_bytes()).and_then(|()| {
        archives.crew().each(
            &items,
            |item| line(form, &examine(item)),
            |line| {
                if let Some(complaint) = &line.complaint {
                    eprintln!("topicfs: {complaint}");
                }
                if !line.is_sound {
                    code = ExitCode::from(FOUND_WRONG);
                }
                out.write_all(&line.bytes)
            },
        )
    });
    printed?;
    Ok(code)
}

fn line(form: Form, entry: &Entry) -> Line {
    let mut bytes = Vec::new();
    form.render(entry, &mut bytes);
    // `sha256sum -c` knows no escapes but those of line ends, so only a terminal can get others.
    if form == Form::Sha256sum && io::stdout().is_terminal() {
        bytes = escape_lines(&String::from_utf8_lossy(&bytes)).into_bytes();
    }
    let complaint = entry.error.as_ref().map(|error| format!("{}: {error}", entry.path.display()));
    Line { bytes, complaint, is_sound: entry.is_sound() }
}

const fn form_of(format: ManifestFormat) -> Form {
    match format {
        ManifestFormat::Text => Form::Text,
        ManifestFormat::Json => Form::Json,
        ManifestFormat::Sha256sum => Form::Sha256sum,
    }
}
