//! Schemas in the files of a folder and its subfolders.
//!
//! | file | use |
//! |---|---|
//! | `17.avsc`, `GUID.proto`, `apicurio-17.avsc` | the schema of that id |
//! | `17+NAME` | a reference of that schema, as `TOPIC/schemas/` shows it |
//! | `orders-value.avsc`, `orders-key.desc` | the schema of that topic |
//! | any other | imports, types that others refer to, and schemas that rules name |
//!
//! The folder is listed once. Files are read when they are needed.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};

use crate::decode::avro::{self, SchemaError};
use crate::decode::places::miss::Miss;
use crate::decode::places::version::{MAX_TEXT_BYTES, check_size};
use crate::decode::protobuf;
use crate::decode::schema::{Definition, Language};
use crate::format::properties::has_utf16_mark;
use crate::log::files::read_small;

/// The first three are the extensions of the languages, and the others those of descriptor sets.
pub(in crate::decode) const EXTENSIONS: [&str; 8] =
    [".avsc", ".proto", ".json", ".desc", ".pb", ".binpb", ".protoset", ".dsc"];
/// The most files and folders that are listed. It ends the listing of a home directory that was named by mistake.
const MAX_ENTRIES: usize = 200_000;
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_');

#[derive(Debug)]
pub(crate) struct Folder {
    directory: PathBuf,
    /// The paths of all schemas below `directory`.
    files: BTreeSet<String>,
    /// The path for each file name. If several files have a name, the one nearest to the top counts.
    by_name: BTreeMap<String, String>,
    /// The file that defines each type. Making it reads all files.
    by_type: OnceLock<BTreeMap<String, String>>,
}

/// Returns the name of the file for a reference of the schema `stem`.
pub(in crate::decode) fn reference_file(stem: &str, name: &str, language: Language) -> String {
    let extension = Some(language.extension()).filter(|extension| !name.ends_with(extension));
    format!("{stem}+{}{}", utf8_percent_encode(name, ESCAPED), extension.unwrap_or_default())
}

impl Folder {
    /// Lists a folder. Hidden names are left out, and links are followed, as Kubernetes makes them for a ConfigMap.
    pub(crate) fn open(directory: &Path) -> Result<Self, String> {
        let (mut files, mut by_name) = (BTreeSet::new(), BTreeMap::new());
        let (mut open, mut visited, mut count) = (VecDeque::from([String::new()]), BTreeSet::new(), 0);
        while let Some(prefix) = open.pop_front() {
            let path = directory.join(&prefix);
            let failed =
                |error: std::io::Error| format!("{}: {error}", path.components().as_path().display());
            if !visited.insert(path.canonicalize().map_err(failed)?) {
                continue;
            }
            let entries =
                path.read_dir().and_then(|entries| entries.map(|entry| Ok(entry?.file_name())).collect());
            let names: BTreeSet<_> = entries.map_err(failed)?;
            count += names.len();
            if count > MAX_ENTRIES {
                return Err(format!("{}: it has over {MAX_ENTRIES} files", directory.display()));
            }
            for name in names.iter().filter_map(|name| name.to_str()).filter(|name| !name.starts_with('.')) {
                if path.join(name).is_dir() {
                    open.push_back(format!("{prefix}{name}/"));
                } else if EXTENSIONS.iter().any(|extension| name.ends_with(extension)) {
                    by_name.entry(name.to_owned()).or_insert_with(|| format!("{prefix}{name}"));
                    files.insert(format!("{prefix}{name}"));
                }
            }
        }
        Ok(Self { directory: directory.to_owned(), files, by_name, by_type: OnceLock::new() })
    }

    pub(super) fn file_with_stem(&self, stem: &str) -> Option<&str> {
        EXTENSIONS
            .iter()
            .find_map(|extension| self.by_name.get(&format!("{stem}{extension}")))
            .map(String::as_str)
    }

    /// Returns the schema of the file that is named after an id.
    pub(super) fn with_stem(&self, stem: &str) -> Result<Definition, Miss> {
        let short = stem.trim_start_matches("apicurio-");
        let file = self.file_with_stem(stem).or_else(|| self.file_with_stem(short));
        let unknown = || {
            Miss::Unknown(format!("{} has no file {short}.avsc, .proto or .desc", self.directory.display()))
        };
        self.definition(file.ok_or_else(unknown)?, None)
    }

    /// Returns the schema of a file, or of a type with this full name.
    pub(super) fn named(&self, name: &str) -> Result<Definition, Miss> {
        if let Some(file) = self.files.get(name.trim_start_matches("./")).or_else(|| self.by_name.get(name)) {
            return self.definition(file, None);
        }
        let unknown = || {
            let of_type = |full: &&String| full.rsplit('.').next() == Some(name);
            let near = self.by_type().keys().find(of_type).map(|full| format!("; did you mean {full}?"));
            let directory = self.directory.display();
            Miss::Unknown(format!(
                "{directory} has no such file, and no type with this full name{}",
                near.unwrap_or_default()
            ))
        };
        self.definition(self.by_type().get(name).ok_or_else(unknown)?, Some(name))
    }

    fn definition(&self, file: &str, chosen: Option<&str>) -> Result<Definition, Miss> {
        let (language, mut texts) = self.read(file)?;
        let defines = |(name, text): &(String, String)| {
            chosen.is_some_and(|chosen| types_in(language, name, text).iter().any(|own| own == chosen))
        };
        let main = texts.iter().position(defines).or(texts.len().checked_sub(1));
        let (_, text) = texts.remove(main.ok_or_else(|| self.unusable(file, "it is empty"))?);
        let mut definition =
            Definition { language, text, references: texts, chosen: chosen.map(str::to_owned) };
        let prefix = format!("{}+", file.rsplit_once('.').map_or(file, |(stem, _)| stem));
        for own in self.files.range(prefix.clone()..).take_while(|own| own.starts_with(&prefix)) {
            self.add_reference(
                &mut definition,
                &percent_decode_str(&own[prefix.len()..]).decode_utf8_lossy(),
                own,
            )?;
        }
        match language {
            Language::Avro => self.add_types(&mut definition, file)?,
            Language::Protobuf => self.add_imports(&mut definition, file)?,
            Language::Json => {}
        }
        Ok(definition)
    }

    /// Adds the files that define the types which an Avro schema uses.
    fn add_types(&self, definition: &mut Definition, file: &str) -> Result<(), Miss> {
        loop {
            let Err(error) = definition.parse_avro() else { return Ok(()) };
            let is_new = |name: &String| definition.references.iter().all(|(known, _)| known != name);
            let found = match &error {
                SchemaError::Undefined(name) if is_new(name) => self.by_type().get_key_value(name),
                _ => None,
            };
            let (name, other) = found.ok_or_else(|| self.unusable(file, &error.to_string()))?;
            self.add_reference(definition, name, other)?;
        }
    }

    /// Adds the files that a `.proto` file imports. They are searched from its own folder up to the top, and then by their name.
    fn add_imports(&self, definition: &mut Definition, file: &str) -> Result<(), Miss> {
        let imports = |name: &str, text: &str| {
            protobuf::parse(name, text).map(|parsed| parsed.dependency).map_err(Miss::Unusable)
        };
        let mut open = imports(&self.directory.join(file).to_string_lossy(), &definition.text)?;
        let mut parsed = 0;
        loop {
            for (name, text) in &definition.references[parsed..] {
                open.extend(imports(name, text)?);
            }
            parsed = definition.references.len();
            let Some(import) = open.pop() else { return Ok(()) };
            let mut near = Path::new(file).ancestors().skip(1).map(|folder| folder.join(&import));
            let found = near.find_map(|path| self.files.get(path.to_str()?));
            let by_name = || {
                self.by_name
                    .get(import.rsplit('/').next()?)
                    .filter(|other| *other != file && !import.starts_with("google/"))
            };
            if let Some(other) = found
                .or_else(by_name)
                .filter(|_| definition.references.iter().all(|(known, _)| *known != import))
            {
                self.add_reference(definition, &import, other)?;
            }
        }
    }

    fn add_reference(&self, definition: &mut Definition, name: &str, file: &str) -> Result<(), Miss> {
        let (_, mut texts) = self.read(file)?;
        definition.references.extend(texts.pop().map(|(_, text)| (name.to_owned(), text)));
        check_size(definition, definition.references.iter().map(|(_, text)| text.len()).sum())
    }

    fn by_type(&self) -> &BTreeMap<String, String> {
        self.by_type.get_or_init(|| {
            let mut types = BTreeMap::new();
            for file in self.files.iter().filter(|file| !file.ends_with(".json")) {
                let (language, texts) = self.read(file).unwrap_or_default();
                for name in texts.iter().flat_map(|(name, text)| types_in(language, name, text)) {
                    types.entry(name).or_insert_with(|| file.clone());
                }
            }
            types
        })
    }

    /// Returns names and texts: one for most files, and one for each file of a descriptor set.
    fn read(&self, file: &str) -> Result<(Language, Vec<(String, String)>), Miss> {
        let bytes = read_small(&self.directory.join(file), MAX_TEXT_BYTES as u64);
        let bytes = bytes.map_err(|error| self.unusable(file, &error.to_string()))?;
        let languages = [Language::Avro, Language::Protobuf, Language::Json];
        let Some(language) = languages.into_iter().find(|language| file.ends_with(language.extension()))
        else {
            return Ok((
                Language::Protobuf,
                protobuf::files_of_set(&bytes).map_err(|cause| self.unusable(file, &cause))?,
            ));
        };
        if has_utf16_mark(&bytes) {
            return Err(self.unusable(file, "the text is UTF-16; save it as UTF-8"));
        }
        // Names are ASCII, so another encoding can only spoil comments.
        let text = String::from_utf8_lossy(&bytes).trim_start_matches('\u{feff}').to_owned();
        let is_avro = language == Language::Json && !avro::Schema::names_in(&text).is_empty();
        Ok((if is_avro { Language::Avro } else { language }, vec![(file.to_owned(), text)]))
    }

    fn unusable(&self, file: &str, cause: &str) -> Miss {
        Miss::Unusable(format!("{}: {cause}", self.directory.join(file).display()))
    }
}

/// Returns the full names of the records or messages that a text defines.
fn types_in(language: Language, name: &str, text: &str) -> Vec<String> {
    if language == Language::Avro {
        return avro::Schema::names_in(text);
    }
    let file = protobuf::parse(name, text).unwrap_or_default();
    let mut open: Vec<_> =
        file.message_type.iter().map(|message| (file.package().to_owned(), message)).collect();
    let next = || {
        let (scope, message) = open.pop()?;
        let full = format!("{scope}.{}", message.name()).trim_start_matches('.').to_owned();
        open.extend(message.nested_type.iter().map(|nested| (full.clone(), nested)));
        Some(full)
    };
    std::iter::from_fn(next).collect()
}
