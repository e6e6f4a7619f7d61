//! The message types of a schema: finds the one that a record names, and decodes and encodes it.

use std::collections::BTreeSet;
use std::sync::Arc;

use parking_lot::Mutex;
use prost_reflect::prost::Message;
use prost_reflect::{DescriptorPool, DynamicMessage, FileDescriptor, MessageDescriptor};

use crate::decode::fault::{Fault, MAX_PAYLOAD_BYTES, Misfit};
use crate::decode::framing::Layout;
use crate::decode::protobuf::compile::{MAIN, compile};
use crate::decode::protobuf::print::{self, Fields};
use crate::decode::protobuf::types::Types;
use crate::decode::style::{Context, FindType, Writing, Written};
use crate::decode::tree::Json;
use crate::decode::varint;
use crate::decode::warnings::Concern;

/// The message types of one file, with its imports.
#[derive(Debug)]
pub(in crate::decode) struct Messages {
    pub(in crate::decode) types: Arc<Types>,
    file: FileDescriptor,
    /// The types of the file, and the others that an `Any` in encoded JSON has named. The library looks all of them up in one pool.
    pool_for_any: Mutex<DescriptorPool>,
    /// All types of the file, nested ones too, sorted by their full names. Glue numbers them in this order.
    sorted: Vec<MessageDescriptor>,
    /// The type that a rule names.
    chosen: Option<MessageDescriptor>,
    /// Whether the types of map entries count in a path of indexes. Serializers count the types of the registered text, and
    /// `map<K, V>` declares none.
    counts_map_entries: bool,
}

impl Messages {
    pub(in crate::decode) fn compile(
        text: &str,
        imports: &[(String, String)],
        chosen: Option<&str>,
    ) -> Result<Self, String> {
        let pool = compile(text, imports)?;
        let file = pool.get_file_by_name(MAIN).ok_or("the schema is empty")?;
        let mut sorted: Vec<_> =
            pool.all_messages().filter(|message| message.parent_file() == file).collect();
        sorted.sort_unstable_by(|a, b| a.full_name().cmp(b.full_name()));
        let find = |name| pool.get_message_by_name(name).ok_or_else(|| format!("there is no message {name}"));
        let counts_map_entries = text.contains("map_entry") || !text.contains('<');
        let chosen = chosen.map(find).transpose()?;
        Ok(Self {
            pool_for_any: Mutex::new(pool.clone()),
            types: Arc::new(Types::new(pool)?),
            file,
            sorted,
            chosen,
            counts_map_entries,
        })
    }

    /// Appends the JSON of a body. After an error, `out` may have a part of it.
    pub(in crate::decode) fn decode(
        &self,
        layout: Layout<'_>,
        mut body: &[u8],
        context: Context<'_>,
        out: &mut Vec<u8>,
    ) -> Result<(MessageDescriptor, Fields), Fault> {
        if body.len() > MAX_PAYLOAD_BYTES {
            return Err(Fault::TooLarge);
        }
        let descriptor = self.take_type(layout, &mut body).ok_or(Fault::NoMessage)?;
        let index = self.types.index_of(descriptor.full_name()).ok_or(Fault::NoMessage)?;
        let start = out.len();
        let fields = print::push(&self.types, index, body, context, out)?;
        // Most bytes can be read as unknown fields, and would look like a message of defaults.
        if fields == Fields::OnlyKnown {
            let mut defaults = Vec::new();
            print::push(&self.types, index, &[], context, &mut defaults)?;
            if out[start..] == defaults {
                return Err(Fault::ForeignFields);
            }
        }
        Ok((descriptor, fields))
    }

    /// Like [`Self::decode`], with the message of the same name in `reader`. A path of indexes counts in the writer's file.
    pub(in crate::decode) fn decode_as(
        &self,
        reader: &Self,
        layout: Layout<'_>,
        body: &[u8],
        context: Context<'_>,
        out: &mut Vec<u8>,
    ) -> Result<(MessageDescriptor, Fields), Misfit> {
        let mut payload = Some(body).filter(|body| body.len() <= MAX_PAYLOAD_BYTES).ok_or(Fault::TooLarge)?;
        let written = self.take_type(layout, &mut payload).ok_or(Fault::NoMessage)?;
        let name = written.full_name();
        let index = reader
            .types
            .index_of(name)
            .ok_or_else(|| Misfit::new(format!("the reader's schema has no message {name}")))?;
        let mut fields =
            print::push(&reader.types, index, payload, Context { on_unknown: &|_| {}, ..context }, out)?;
        // A field that the reader has removed is no loss. One that the writer lacks too shows a wrong schema.
        if fields == Fields::OnlyKnown {
            let end = out.len();
            (_, fields) = self.decode(layout, body, Context { on_bytes: &|_| {}, ..context }, out)?;
            out.truncate(end);
        }
        Ok((written, fields))
    }

    /// Returns the names of the messages that no other one has as a field. Most records have one of these.
    pub(in crate::decode) fn outer_names(&self) -> Vec<String> {
        let mut inner = BTreeSet::new();
        for message in self.sorted.iter().filter(|_| self.chosen.is_none()) {
            let others = message.fields().filter_map(|field| field.kind().as_message().cloned());
            inner.extend(others.filter(|other| other != message).map(|other| other.full_name().to_owned()));
        }
        self.names().into_iter().filter(|name| !inner.contains(name)).collect()
    }

    /// Takes the type from the beginning of `body`, or from the header.
    pub(in crate::decode) fn take_type(
        &self,
        layout: Layout<'_>,
        body: &mut &[u8],
    ) -> Option<MessageDescriptor> {
        let named = match layout {
            Layout::Bare | Layout::ConfluentHeader([]) => self.first(),
            Layout::Prefix => self.take_name(body).or_else(|| self.take_path(body)),
            Layout::ConfluentHeader(mut path) => self.take_path(&mut path),
            Layout::ApicurioHeader(name) => {
                let in_header = || self.named(std::str::from_utf8(name?).ok()?);
                let only = || self.first().filter(|_| name.is_none() || self.file.messages().len() == 1);
                self.take_name(body).or_else(in_header).or_else(only)
            }
            Layout::Glue | Layout::GlueZlib => {
                self.sorted.get(usize::try_from(varint::take_unsigned(body).ok()?).ok()?).cloned()
            }
        };
        self.chosen.clone().or(named)
    }

    pub(in crate::decode) fn first(&self) -> Option<MessageDescriptor> {
        self.chosen.clone().or_else(|| self.file.messages().next())
    }

    /// Finds a type by its full name, or by the end of it. Apicurio writes a short name, or that of a Java class.
    pub(in crate::decode) fn named(&self, name: &str) -> Option<MessageDescriptor> {
        let short = name.rsplit(['.', '$']).next()?;
        let mut others = self.file.messages().chain(self.sorted.iter().cloned());
        let exact = self.sorted.iter().find(|message| message.full_name() == name).cloned();
        exact.or_else(|| others.find(|message| message.name() == short))
    }

    fn take_name(&self, body: &mut &[u8]) -> Option<MessageDescriptor> {
        let (name, rest) = split_name(body)?;
        self.named(name).inspect(|_| *body = rest)
    }

    /// Takes Confluent's path: a count, and an index for each level. The empty path stands for the first type.
    fn take_path(&self, bytes: &mut &[u8]) -> Option<MessageDescriptor> {
        let count = varint::take_index(bytes).ok()?;
        let path: Vec<_> = (0..count).map(|_| varint::take_index(bytes).ok()).collect::<Option<_>>()?;
        let follow = |counts_map_entries: bool| {
            let top = self.file.messages().nth(path.first().copied().unwrap_or(0))?;
            let found = path.iter().skip(1).try_fold(top, |parent, index| {
                parent
                    .child_messages()
                    .filter(|child| counts_map_entries || !child.is_map_entry())
                    .nth(*index)
            });
            found.filter(|message| !message.is_map_entry())
        };
        // A file from a folder needn't be the text that was registered.
        follow(self.counts_map_entries).or_else(|| follow(!self.counts_map_entries))
    }

    /// Without a name and a header, the type is the first one of the file that the JSON fits.
    pub(in crate::decode) fn encode(
        &self,
        layout: Layout<'_>,
        name: Option<&str>,
        json: &str,
        writing: Writing<'_>,
    ) -> Result<Written, Misfit> {
        let fixed = match layout {
            Layout::Bare | Layout::ConfluentHeader(_) | Layout::ApicurioHeader(Some(_)) => {
                self.take_type(layout, &mut &[][..])
            }
            _ => self.chosen.clone(),
        };
        let named = name.map(|name| {
            self.named(name).ok_or_else(|| Misfit::new(format!("the schema has no message {name}")))
        });
        let candidates = match (fixed, named.transpose()?) {
            (Some(fixed), Some(named)) if fixed != named => {
                return Err(Misfit::new(format!(
                    "a header or the schema option names the message {}",
                    fixed.full_name()
                )));
            }
            (Some(one), _) | (None, Some(one)) => vec![one],
            (None, None) => self.file.messages().collect(),
        };
        let pool = self.pool_for(json, writing.find_type)?;
        let attempt = |message: &MessageDescriptor| {
            let in_pool = pool.get_message_by_name(message.full_name());
            encode(in_pool.as_ref().unwrap_or(message), json)
        };
        let mut first_misfit = None;
        let mut fitting = candidates.iter().filter_map(|message| {
            Some((message, attempt(message).map_err(|misfit| first_misfit.get_or_insert(misfit)).ok()?))
        });
        let (Some((message, payload)), rival) = (fitting.next(), fitting.next()) else {
            return Err(first_misfit.unwrap_or_else(|| Misfit::new(Fault::NoMessage)));
        };
        let choice = rival.map(|(rival, _)| {
            let [first, second] = [message, rival].map(MessageDescriptor::full_name);
            format!("the JSON fits the messages {first} and {second}, and is stored as the first; key_message or value_message names another")
        });
        let doubts = Vec::from_iter(choice.map(|text| (Concern::Choice, text)));
        Ok(Written { of_type: self.name_bytes(layout, message), payload, doubts })
    }

    /// Returns the names of the messages that records may have.
    pub(in crate::decode) fn names(&self) -> Vec<String> {
        let all = self.chosen.as_ref().map_or(&*self.sorted, std::slice::from_ref);
        all.iter()
            .filter(|message| !message.is_map_entry())
            .map(|message| message.full_name().to_owned())
            .collect()
    }

    /// Returns a pool with the types that the JSON names in `@type`, as far as they are known.
    fn pool_for(&self, json: &str, find_type: FindType<'_>) -> Result<DescriptorPool, Misfit> {
        let mut pool = self.pool_for_any.lock();
        let tree = if json.contains("@type") { Json::parse(json)? } else { Json::Null };
        let mut open = vec![&tree];
        while let Some(value) = open.pop() {
            match value {
                Json::List(items) => open.extend(items),
                Json::Object(members) => open.extend(members.iter().map(|(_, member)| member)),
                _ => {}
            }
            let name = value.get("@type").and_then(|url| url.as_text()?.rsplit('/').next());
            let Some(name) = name.filter(|name| pool.get_message_by_name(name).is_none()) else { continue };
            for file in find_type(name).iter().flat_map(|types| types.pool.files()) {
                let mut added = file.file_descriptor_proto().clone();
                added.name = Some(file.name()).map(|own| if own == MAIN { name } else { own }.to_owned());
                if pool.get_file_by_name(added.name()).is_none() {
                    pool.add_file_descriptor_proto(added)
                        .map_err(|error| Misfit::new(format!("the schema of {name}: {error}")))?;
                }
            }
        }
        Ok(pool.clone())
    }

    /// The reverse of [`Self::take_type`].
    fn name_bytes(&self, layout: Layout<'_>, message: &MessageDescriptor) -> Vec<u8> {
        let mut out = Vec::new();
        match layout {
            Layout::Bare | Layout::ConfluentHeader(_) | Layout::ApicurioHeader(Some(_)) => {}
            Layout::Prefix => {
                let path = Some(self.path_of(message)).filter(|path| *path != [0]).unwrap_or_default();
                [path.len()].iter().chain(&path).for_each(|index| varint::push_index(*index, &mut out));
            }
            Layout::ApicurioHeader(None) => out = message.name().to_owned().encode_length_delimited_to_vec(),
            Layout::Glue | Layout::GlueZlib => {
                varint::push_unsigned(
                    self.sorted.iter().take_while(|own| *own != message).count() as u64,
                    &mut out,
                );
            }
        }
        out
    }

    fn path_of(&self, message: &MessageDescriptor) -> Vec<usize> {
        let Some(parent) = message.parent_message() else {
            return vec![self.file.messages().take_while(|own| own != message).count()];
        };
        let before = parent.child_messages().take_while(|own| own != message);
        let index = before.filter(|own| self.counts_map_entries || !own.is_map_entry()).count();
        [self.path_of(&parent), vec![index]].concat()
    }
}

/// Returns the name of the type and the payload, if `body` begins with Apicurio's small message that has the name.
pub(in crate::decode) fn split_name(mut body: &[u8]) -> Option<(&str, &[u8])> {
    let mut field = varint::take_delimited(&mut body).ok()?.strip_prefix(&[0x0a])?;
    let name = varint::take_delimited(&mut field).ok().filter(|_| field.is_empty())?;
    Some((std::str::from_utf8(name).ok()?, body))
}

fn encode(message: &MessageDescriptor, json: &str) -> Result<Vec<u8>, Misfit> {
    let (mut parser, mut track) =
        (serde_json::Deserializer::from_str(json), serde_path_to_error::Track::new());
    let parsed = DynamicMessage::deserialize(
        message.clone(),
        serde_path_to_error::Deserializer::new(&mut parser, &mut track),
    );
    parsed.map(|parsed| parsed.encode_to_vec()).map_err(|error| {
        let (path, cause) = (track.path().to_string(), error.to_string());
        let misfit = Misfit::new(cause.rsplit_once(" at line ").map_or(&*cause, |(cause, _)| cause));
        if path == "." { misfit } else { misfit.in_member(&path) }
    })
}
