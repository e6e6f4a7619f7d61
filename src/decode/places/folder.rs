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
use crate::decode::ids::{IdKind, SchemaId};
use crate::decode::places::miss::Miss;
use crate::decode::places::rivals::{EXTENSIONS, Rivals};
use crate::decode::places::version::{MAX_TEXT_BYTES, check_size};
use crate::decode::protobuf;
use crate::decode::schema::{Definition, Language};
use crate::decode::shapes::{ROOT, Shapes, last_word};
use crate::format::unicode;
use crate::storage::files::read_small;

/// The most files and folders that are listed. It ends the listing of a home directory that was named by mistake.
const MAX_ENTRIES: usize = 200_000;
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_');

#[derive(Debug)]
pub(crate) struct Folder {
    directory: PathBuf,
    /// The paths of all schemas below `directory`.
    files: BTreeSet<String>,
    /// The paths for each file name, from the top down.
    by_name: BTreeMap<String, Vec<String>>,
    /// The files that define each type. Making it reads all files, like the next.
    by_type: OnceLock<BTreeMap<String, Vec<String>>>,
    /// The file for each fingerprint of Avro, and the record within it.
    by_fingerprint: OnceLock<BTreeMap<u64, (String, Option<String>)>>,
}

/// Returns the name of the file for a reference of the schema `stem`.
pub(in crate::decode) fn reference_file(stem: &str, name: &str, language: Language) -> String {
    let extension = Some(language.extension()).filter(|extension| !name.ends_with(extension));
    format!("{stem}+{}{}", utf8_percent_encode(name, ESCAPED), extension.unwrap_or_default())
}

impl Folder {
    /// Lists a folder. Hidden names are left out, and links are followed, as Kubernetes makes them for a ConfigMap.
    pub(crate) fn open(directory: &Path) -> Result<Self, String> {
        let (mut files, mut by_name) = (BTreeSet::new(), BTreeMap::<_, Vec<_>>::new());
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
                    by_name.entry(name.to_owned()).or_default().push(format!("{prefix}{name}"));
                    files.insert(format!("{prefix}{name}"));
                }
            }
        }
        Ok(Self {
            directory: directory.to_owned(),
            files,
            by_name,
            by_type: OnceLock::new(),
            by_fingerprint: OnceLock::new(),
        })
    }

    /// Returns a folder that has only this file of `directory`.
    pub(super) fn of_file(directory: &Path, name: &str) -> Self {
        Self {
            directory: directory.to_owned(),
            files: [name.to_owned()].into(),
            by_name: BTreeMap::new(),
            by_type: OnceLock::new(),
            by_fingerprint: OnceLock::new(),
        }
    }

    /// Returns the name that a file has within this folder.
    pub(super) fn name_of(&self, path: &Path) -> Option<&str> {
        self.files.get(path.strip_prefix(&self.directory).ok()?.to_str()?).map(String::as_str)
    }

    /// Whether a rule with this name means a file or a type in this folder.
    pub(crate) fn has(&self, name: &str) -> bool {
        !matches!(self.named(name), Err(Miss::Unknown(_)))
    }

    pub(super) fn file_with_stem(&self, stem: &str) -> Option<&str> {
        self.files_with_stem(stem).next().map(String::as_str)
    }

    fn files_with_stem(&self, stem: &str) -> impl Iterator<Item = &String> {
        EXTENSIONS
            .iter()
            .filter_map(move |extension| self.by_name.get(&format!("{stem}{extension}")))
            .flatten()
    }

    pub(super) fn with_id(&self, id: SchemaId) -> Result<Definition, Miss> {
        let unknown =
            |what| Miss::Unknown(format!("{} has no schema with this {what}", self.directory.display()));
        match id.kind {
            IdKind::TypeName => {
                let found =
                    self.by_type().iter().find(|(name, _)| SchemaId::number_of_type(name) == id.number);
                let (name, files) = found.ok_or_else(|| unknown("type"))?;
                let messages = files.iter().filter(|file| !file.ends_with(Language::Avro.extension()));
                self.choose(messages, Some(name))?.ok_or_else(|| unknown("type"))
            }
            IdKind::Fingerprint => {
                let (file, name) =
                    self.by_fingerprint().get(&(id.number as u64)).ok_or_else(|| unknown("fingerprint"))?;
                self.definition(file, name.as_deref())
            }
            _ => self.with_stem(&id.stem()),
        }
    }

    /// Returns the schema of the file that is named after an id or a subject.
    pub(in crate::decode) fn with_stem(&self, stem: &str) -> Result<Definition, Miss> {
        let short = stem.trim_start_matches("apicurio-");
        let stem = if self.file_with_stem(stem).is_some() { stem } else { short };
        let unknown = || {
            Miss::Unknown(format!("{} has no file {short}.avsc, .proto or .desc", self.directory.display()))
        };
        self.choose(self.files_with_stem(stem), None)?.ok_or_else(unknown)
    }

    /// Returns the schema of a file, or of a type with this full name.
    pub(in crate::decode) fn named(&self, name: &str) -> Result<Definition, Miss> {
        if let Some(file) = self.files.get(name.trim_start_matches("./")) {
            return self.definition(file, None);
        }
        let found = match self.by_name.get(name) {
            Some(files) => self.choose(files.iter(), None)?,
            None => self.choose(self.by_type().get(name).into_iter().flatten(), Some(name))?,
        };
        found.ok_or_else(|| {
            let near = self.by_type().keys().find(|full| last_word(full) == name);
            let near = near.map(|full| format!("; did you mean {full}?")).unwrap_or_default();
            Miss::Unknown(format!(
                "{} has no such file, and no type with this full name{near}",
                self.directory.display()
            ))
        })
    }

    /// Returns the schema of the file that wins, with the type `chosen` or as a whole.
    fn choose<'a>(
        &self,
        files: impl IntoIterator<Item = &'a String>,
        chosen: Option<&str>,
    ) -> Result<Option<Definition>, Miss> {
        let mut doubts = Vec::new();
        let rivals = self.rivals([files], chosen.unwrap_or(ROOT), "");
        let file = rivals.choose(|file| Some(self.definition(file, chosen).ok()?.shapes()), &mut doubts)?;
        let mut found = file.map(|file| self.definition(file, chosen)).transpose()?;
        found.iter_mut().for_each(|definition| definition.doubts.append(&mut doubts));
        Ok(found)
    }

    fn rivals<'a, 'b>(
        &'b self,
        files: impl IntoIterator<Item = impl IntoIterator<Item = &'a String>>,
        name: &'b str,
        referrer: &'b str,
    ) -> Rivals<'a, 'b> {
        let files =
            files.into_iter().flatten().map(String::as_str).filter(|file| *file != referrer).collect();
        Rivals { directory: &self.directory, files, name, referrer }
    }

    /// Returns the shapes of a file without its references.
    fn shapes(&self, file: &str) -> Option<Shapes> {
        let (language, texts) = self.read(file).ok()?;
        Some(Shapes(texts.iter().flat_map(|(_, text)| language.shapes(text).0).collect()))
    }

    fn definition(&self, file: &str, chosen: Option<&str>) -> Result<Definition, Miss> {
        let (language, mut texts) = self.read(file)?;
        let defines = |(_, text): &(String, String)| {
            chosen.is_some_and(|chosen| language.shapes(text).0.contains_key(chosen))
        };
        let main = texts.iter().position(defines).or(texts.len().checked_sub(1));
        let (_, text) = texts.remove(main.ok_or_else(|| self.unusable(file, "it is empty"))?);
        let mut definition = Definition {
            reader: None,
            language,
            text,
            references: texts,
            chosen: chosen.map(str::to_owned),
            doubts: Vec::new(),
        };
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
                SchemaError::Undefined(name) if is_new(name) => {
                    let rivals = self.rivals(self.by_type().get(name), name, file);
                    Some(name).zip(rivals.choose(|other| self.shapes(other), &mut definition.doubts)?)
                }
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
            if definition.references.iter().any(|(known, _)| *known == import) {
                continue;
            }
            let mut near = Path::new(file).ancestors().skip(1).map(|folder| folder.join(&import));
            let found = match near.find_map(|path| self.files.get(path.to_str()?)) {
                Some(found) => Some(found.as_str()),
                None if import.starts_with("google/") => None,
                None => {
                    let named = self
                        .by_name
                        .get(import.rsplit('/').next().unwrap_or(&import))
                        .map_or(&[][..], Vec::as_slice);
                    let with_path: Vec<_> =
                        named.iter().filter(|other| Path::new(other).ends_with(&import)).collect();
                    let files = if with_path.is_empty() { named.iter().collect() } else { with_path };
                    self.rivals([files], ROOT, file)
                        .choose(|other| self.shapes(other), &mut definition.doubts)?
                }
            };
            if let Some(other) = found {
                self.add_reference(definition, &import, other)?;
            }
        }
    }

    fn add_reference(&self, definition: &mut Definition, name: &str, file: &str) -> Result<(), Miss> {
        let (_, mut texts) = self.read(file)?;
        definition.references.extend(texts.pop().map(|(_, text)| (name.to_owned(), text)));
        check_size(definition, definition.references.iter().map(|(_, text)| text.len()).sum())
    }

    fn by_type(&self) -> &BTreeMap<String, Vec<String>> {
        self.by_type.get_or_init(|| {
            let mut types = BTreeMap::<_, Vec<_>>::new();
            for file in self.files.iter().filter(|file| !file.ends_with(".json")) {
                for name in self.shapes(file).unwrap_or_default().names() {
                    types.entry(name.to_owned()).or_default().push(file.clone());
                }
            }
            types
        })
    }

    fn by_fingerprint(&self) -> &BTreeMap<u64, (String, Option<String>)> {
        self.by_fingerprint.get_or_init(|| {
            let mut all = BTreeMap::new();
            for file in self.files.iter().filter(|file| file.ends_with(".avsc") || file.ends_with(".json")) {
                let schema =
                    self.definition(file, None).ok().and_then(|definition| definition.parse_avro().ok());
                for (fingerprint, name) in schema.iter().flat_map(avro::Schema::fingerprints) {
                    all.entry(fingerprint).or_insert_with(|| (file.clone(), name.map(str::to_owned)));
                }
            }
            all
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
        let bytes = unicode::to_utf8(&bytes).map_err(|error| self.unusable(file, &error.to_string()))?;
        // Names are ASCII, so another encoding can only spoil comments.
        let text = String::from_utf8_lossy(&bytes).into_owned();
        let is_avro = language == Language::Json && Language::Avro.shapes(&text).names().next().is_some();
        Ok((if is_avro { Language::Avro } else { language }, vec![(file.to_owned(), text)]))
    }

    fn unusable(&self, file: &str, cause: &str) -> Miss {
        Miss::Unusable(format!("{}: {cause}", self.directory.join(file).display()))
    }
}
