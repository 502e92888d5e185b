//! Describes the JSON form of messages in JSON Schema.

use prost_reflect::{FieldDescriptor, FileDescriptor, Kind, MessageDescriptor};
use serde_json::{Map, Value, json};

use crate::json::scalar::WellKnown;
use crate::json::{JSON, TEXT, content_field};

/// The schemas of the messages that have been referred to, by name.
#[derive(Default)]
pub struct Schemas(Map<String, Value>);

impl Schemas {
    /// Returns a reference to a message's schema, and adds the schema if it is new.
    pub fn reference(&mut self, message: &MessageDescriptor) -> Value {
        let name = message.full_name().trim_start_matches("conclave.v1.");
        if !self.0.contains_key(name) {
            // The placeholder ends the recursion for a message that contains itself.
            self.0.insert(name.to_owned(), Value::Null);
            let schema = self.object(message, &message.fields().collect::<Vec<_>>());
            self.0.insert(name.to_owned(), schema);
        }
        json!({"$ref": format!("#/components/schemas/{name}")})
    }

    /// Returns the schema of an object with the given fields of `message`.
    pub fn object(&mut self, message: &MessageDescriptor, fields: &[FieldDescriptor]) -> Value {
        let mut properties = json!({});
        for field in fields {
            properties[field.json_name()] = self.field(field);
        }
        let mut description = comment(&message.parent_file(), message.path());
        if let Some(content) = content_field(message) {
            let name = content.json_name();
            properties[TEXT] = json!({"type": "string", "description": format!("UTF-8 text, instead of `{name}`.")});
            properties[JSON] = json!({"description": format!("Any JSON value, instead of `{name}`.")});
        }
        for oneof in message.oneofs().filter(|oneof| oneof.fields().len() > 1) {
            let names: Vec<String> = oneof.fields().map(|field| format!("`{}`", field.json_name())).collect();
            description += &format!(" Has at most one of {}.", names.join(", "));
        }
        json!({"type": "object", "title": message.name(), "description": description, "properties": properties})
    }

    pub fn field(&mut self, field: &FieldDescriptor) -> Value {
        let mut schema = match field.kind() {
            Kind::Message(entry) if field.is_map() => {
                json!({"type": "object", "additionalProperties": self.single(&entry.map_entry_value_field().kind())})
            }
            kind if field.is_list() => json!({"type": "array", "items": self.single(&kind)}),
            kind => self.single(&kind),
        };
        schema["description"] = comment(&field.parent_file(), field.path()).into();
        schema
    }

    pub fn into_components(self) -> Map<String, Value> {
        self.0
    }

    fn single(&mut self, kind: &Kind) -> Value {
        match kind {
            Kind::Bool => json!({"type": "boolean"}),
            Kind::String => json!({"type": "string"}),
            Kind::Bytes => json!({"type": "string", "format": "byte"}),
            Kind::Double | Kind::Float => json!({"type": "number"}),
            Kind::Int32 | Kind::Sint32 | Kind::Sfixed32 => json!({"type": "integer", "format": "int32"}),
            Kind::Uint32 | Kind::Fixed32 => json!({"type": "integer", "minimum": 0, "maximum": u32::MAX}),
            Kind::Int64 | Kind::Sint64 | Kind::Sfixed64 => json!({"type": "string", "pattern": "^-?[0-9]{1,19}$"}),
            Kind::Uint64 | Kind::Fixed64 => json!({"type": "string", "pattern": "^[0-9]{1,20}$"}),
            Kind::Enum(values) => {
                let names: Vec<String> = values.values().map(|value| value.name().to_owned()).collect();
                json!({"type": "string", "enum": names})
            }
            Kind::Message(message) => match WellKnown::of(message) {
                Some(WellKnown::Duration) => json!({"type": "string", "pattern": r"^-?[0-9]+(\.[0-9]{1,9})?s$"}),
                Some(WellKnown::Timestamp) => json!({"type": "string", "format": "date-time"}),
                Some(WellKnown::FieldMask) => json!({"type": "string"}),
                None => self.reference(message),
            },
        }
    }
}

/// Returns the comment above the element at `path` of a proto file.
pub fn comment(file: &FileDescriptor, path: &[i32]) -> String {
    let mut locations = file.file_descriptor_proto().source_code_info.iter().flat_map(|source| &source.location);
    let text = locations.find(|location| location.path == path).map_or("", |location| location.leading_comments());
    text.lines().map(str::trim).collect::<Vec<_>>().join("\n")
}
