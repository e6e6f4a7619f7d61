//! Turns `.proto` files into descriptors.
//!
//! Custom options and services are dropped, since they don't change the bytes of a message. So their imports needn't exist:
//! `confluent/meta.proto`, `validate/validate.proto` and the like.

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use prost_reflect::DescriptorPool;
use prost_reflect::prost::Message;
use prost_reflect::prost_types::{
    DescriptorProto, EnumDescriptorProto, FieldDescriptorProto, FileDescriptorProto, FileDescriptorSet,
    UninterpretedOption,
};

use crate::decode::protobuf::built_in;
use crate::decode::protobuf::text::{KEPT_OPTIONS, has_edition, without_options};
use crate::format::unicode::UTF_8_MARK;

/// The name of the file that has no name in a registry.
pub(super) const MAIN: &str = "schema";
/// `protox` and `prost-reflect` know only proto2 and proto3.
const NO_EDITIONS: &str = "editions are not supported, only the syntax proto2 and proto3";
/// The longest chain of imports.
const MAX_IMPORT_DEPTH: usize = 100;
/// Only definitions of options import this large file, with few exceptions.
const DESCRIPTORS: &str = "google/protobuf/descriptor.proto";

/// Parses the text of a `.proto` file, or its descriptor in Base64, which Confluent's Python client registers.
pub(in crate::decode) fn parse(name: &str, text: &str) -> Result<FileDescriptorProto, String> {
    let binary =
        STANDARD.decode(text.trim()).ok().and_then(|bytes| FileDescriptorProto::decode(&*bytes).ok());
    let mut file = binary.map_or_else(|| parse_text(name, text), Ok)?;
    match file.syntax() {
        "" | "proto2" => file.syntax = None,
        "proto3" => {}
        "editions" => return Err(format!("{name}: {NO_EDITIONS}")),
        other => return Err(format!("{name}: the syntax {other:.40} is neither proto2 nor proto3")),
    }
    (file.name, file.options, file.source_code_info) = (Some(name.to_owned()), None, None);
    file.service.clear();
    file.weak_dependency.clear();
    simplify(&mut file.message_type, &mut file.enum_type, &mut file.extension);
    Ok(file)
}

fn parse_text(name: &str, text: &str) -> Result<FileDescriptorProto, String> {
    if has_edition(text) {
        return Err(format!("{name}: {NO_EDITIONS}"));
    }
    let text = without_options(text.trim_start_matches(UTF_8_MARK));
    protox_parse::parse(name, &text).map_err(|error| {
        let before = error.span().and_then(|span| text.get(..span.start)).unwrap_or_default();
        format!("{name}, line {}: {error}", before.matches('\n').count() + 1)
    })
}

/// Splits a descriptor set into the names of its files and texts that [`parse`] reads. The last file imports the others.
pub(in crate::decode) fn files_of_set(bytes: &[u8]) -> Result<Vec<(String, String)>, String> {
    let set = FileDescriptorSet::decode(bytes).map_err(|_| "this is not a Protobuf descriptor set")?;
    Ok(set.file.iter().map(|file| (file.name().to_owned(), STANDARD.encode(file.encode_to_vec()))).collect())
}

fn simplify(
    messages: &mut [DescriptorProto],
    enums: &mut [EnumDescriptorProto],
    extensions: &mut Vec<FieldDescriptorProto>,
) {
    let keep = |options: &mut Vec<UninterpretedOption>| {
        options.retain(|option| matches!(&*option.name, [part] if !part.is_extension && KEPT_OPTIONS.contains(&&*part.name_part)));
    };
    let keep_of_fields = |fields: &mut [FieldDescriptorProto]| {
        fields
            .iter_mut()
            .flat_map(|field| &mut field.options)
            .for_each(|options| keep(&mut options.uninterpreted_option));
    };
    extensions.retain(|extension| !extension.extendee().contains("google.protobuf."));
    keep_of_fields(extensions);
    for one in enums {
        one.options.iter_mut().for_each(|options| keep(&mut options.uninterpreted_option));
        one.value.iter_mut().for_each(|value| value.options = None);
    }
    for message in messages {
        message.options.iter_mut().for_each(|options| keep(&mut options.uninterpreted_option));
        message.oneof_decl.iter_mut().for_each(|oneof| oneof.options = None);
        message.extension_range.iter_mut().for_each(|range| range.options = None);
        keep_of_fields(&mut message.field);
        separate_names(&mut message.field);
        simplify(&mut message.nested_type, &mut message.enum_type, &mut message.extension);
    }
}

/// Renames the fields that `protoc` tells apart and the library doesn't. A field whose JSON name another has too is shown under its
/// own name. Of `user_name` and `username`, one gets another name in the descriptor, and keeps that in JSON.
fn separate_names(fields: &mut [FieldDescriptorProto]) {
    let mut counts = BTreeMap::<_, usize>::new();
    for field in fields.iter_mut() {
        let default = lower_camel_case(field.name());
        *counts.entry(field.json_name.get_or_insert(default).clone()).or_default() += 1;
    }
    let folded = |field: &FieldDescriptorProto| field.name().replace('_', "").to_ascii_lowercase();
    let mut first_names = BTreeMap::new();
    let mut in_order: Vec<_> = fields.iter_mut().collect();
    // JSON may use both names of a field, so those that have two keep them if they can.
    in_order.sort_by_key(|field| field.name() == field.json_name());
    for field in in_order {
        if counts[field.json_name()] > 1 {
            field.json_name.clone_from(&field.name);
        }
        if first_names.entry(folded(field)).or_insert_with(|| field.name.clone()) != &field.name {
            field.name = Some(format!("{}_field{}", field.name(), field.number()));
        }
    }
}

fn lower_camel_case(name: &str) -> String {
    let mut words = name.split('_');
    let mut camel = words.next().unwrap_or_default().to_owned();
    for mut letters in words.map(str::chars) {
        camel.extend(letters.next().map(|first| first.to_ascii_uppercase()));
        camel.extend(letters);
    }
    camel
}

/// Compiles `text` as the file [`MAIN`]. `imports` are names of files and their texts.
pub(super) fn compile(text: &str, imports: &[(String, String)]) -> Result<DescriptorPool, String> {
    let attempt = |skipped| {
        let mut compiler = Compiler { pool: DescriptorPool::new(), imports, skipped, missing: Vec::new() };
        match (compiler.add(parse(MAIN, text)?, 0), compiler.missing.join(", ")) {
            (Ok(()), _) => Ok(compiler.pool),
            (Err(cause), missing) if missing.is_empty() => Err(cause),
            (Err(cause), missing) => Err(format!("{cause}; these imports were not found: {missing}")),
        }
    };
    attempt(Some(DESCRIPTORS)).or_else(|_| attempt(None))
}

struct Compiler<'a> {
    pool: DescriptorPool,
    imports: &'a [(String, String)],
    /// An import that is left out although it exists.
    skipped: Option<&'static str>,
    missing: Vec<String>,
}

impl Compiler<'_> {
    /// Adds a file after its imports.
    fn add(&mut self, mut file: FileDescriptorProto, depth: usize) -> Result<(), String> {
        if depth > MAX_IMPORT_DEPTH {
            return Err(format!(
                "{}: the imports form a cycle, or a chain of over {MAX_IMPORT_DEPTH} files",
                file.name()
            ));
        }
        let public = std::mem::take(&mut file.public_dependency);
        for (index, import) in (0..).zip(std::mem::take(&mut file.dependency)) {
            if self.pool.get_file_by_name(&import).is_none() {
                let Some(imported) = self.find(&import)? else { continue };
                self.add(imported, depth + 1)?;
            }
            let position = i32::try_from(file.dependency.len()).ok();
            file.public_dependency.extend(position.filter(|_| public.contains(&index)));
            file.dependency.push(import);
        }
        let name = file.name().to_owned();
        // The library trusts that `protoc` has made a descriptor, and a registry stores any.
        let added = catch_unwind(AssertUnwindSafe(|| self.pool.add_file_descriptor_proto(file)));
        let added = added.map_err(|_| format!("{name}: the descriptor is malformed"))?;
        added.map_err(|error| format!("{name}: {error}"))
    }

    fn find(&mut self, import: &str) -> Result<Option<FileDescriptorProto>, String> {
        if self.skipped == Some(import) {
            return Ok(None);
        }
        // The printer relies on the fields of the well-known types, so a schema's own copy of them is not used.
        if let Some(known) = DescriptorPool::global().get_file_by_name(import) {
            return Ok(Some(known.file_descriptor_proto().clone()));
        }
        let given = self.imports.iter().find(|(name, _)| name == import).map(|(_, text)| text.clone());
        let text = given.or_else(|| built_in::source(import));
        self.missing.extend(text.is_none().then(|| import.to_owned()));
        text.map(|text| parse(import, &text)).transpose()
    }
}
