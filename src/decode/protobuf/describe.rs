//! Describes a `.proto` file as [`Shapes`]. Its text and its descriptor give the same ones.

use prost_reflect::prost_types::field_descriptor_proto::Label;
use prost_reflect::prost_types::{DescriptorProto, EnumDescriptorProto, FileDescriptorProto};

use crate::decode::shapes::{ROOT, Shape, Shapes, last_word};

/// Records name a message by its position, so the order of messages belongs to a shape.
pub(in crate::decode) fn shapes(file: &FileDescriptorProto) -> Shapes {
    let mut shapes = Shapes::default();
    let root = add_types(file.package(), &file.message_type, &file.enum_type, &mut shapes);
    shapes.0.insert(ROOT.to_owned(), root);
    shapes
}

/// Adds the types of a file or message, and returns the list of its messages.
fn add_types(
    scope: &str,
    messages: &[DescriptorProto],
    enums: &[EnumDescriptorProto],
    shapes: &mut Shapes,
) -> Shape {
    let full_name = |name| format!("{scope}.{name}").trim_start_matches('.').to_owned();
    for one in enums {
        let text = one.value.iter().map(|value| format!("{}={} ", value.name(), value.number())).collect();
        shapes.0.insert(full_name(one.name()), Shape { text, uses: Vec::new() });
    }
    let mut list = Shape::default();
    for message in messages {
        let name = full_name(message.name());
        let mut shape = add_types(&name, &message.nested_type, &message.enum_type, shapes);
        let mut fields: Vec<_> = message.field.iter().collect();
        fields.sort_by_key(|field| field.number());
        for field in fields {
            let of = field.type_name.as_deref().map_or(field.r#type().as_str_name(), last_word);
            let is_list = field.label() == Label::Repeated;
            shape.text += &format!("{} {} {of} {is_list}; ", field.number(), field.json_name());
            shape.uses.extend(field.type_name.clone());
        }
        // Registries put the types of map entries in other places than `protoc`.
        if !message.name().ends_with("Entry") || message.options.is_none() {
            list.text.extend([&name, " "]);
            list.uses.push(name.clone());
        }
        shapes.0.insert(name, shape);
    }
    list
}
