//! Builds a tree from its JSON form.

use bytes::Bytes;
use conclave_types::YjsClient;
use serde_json::{Map, Value};
use yrs::Any;

use super::outline::Parent;
use super::validate::{tag_and_properties, text_runs};
use super::{Completeness, ID, Schema, TEXT, Violation};
use crate::structure::Id;
use crate::structure::parts::{Payload, Position, UpdateWriter};
use crate::view::number;

/// Returns the update that fills an empty document. `new_id` makes the `$id` of each element that has none.
pub fn build(
    schema: &Schema,
    json: &Value,
    client: YjsClient,
    new_id: &dyn Fn() -> String,
) -> Result<Bytes, Violation> {
    if let Some(violation) = schema.validate(json, Completeness::InProgress, 1).pop() {
        return Err(violation);
    }
    let mut builder = Builder { schema, client, new_id, writer: UpdateWriter::default() };
    if let Some((tag, properties)) = tag_and_properties(json) {
        builder.fill(Parent::Tree, tag, properties);
    }
    Ok(builder.writer.finish())
}

struct Builder<'a> {
    schema: &'a Schema,
    client: YjsClient,
    new_id: &'a dyn Fn() -> String,
    writer: UpdateWriter,
}

impl Builder<'_> {
    fn fill(&mut self, element: Parent, tag: &str, properties: &Map<String, Value>) {
        if element != Parent::Tree && !properties.contains_key(ID) {
            self.attribute(element, ID, &(self.new_id)().into());
        }
        let mut end = element.position(None);
        let mut text_end = (tag == TEXT).then(|| Parent::Node(self.append(&mut end, Payload::TextNode)).position(None));
        for (name, value) in properties {
            if let (Some(end), Some(runs)) = (&mut text_end, text_runs(self.schema, name, value)) {
                runs.iter().for_each(|run| self.text_run(end, run));
            } else if let Value::Array(children) = value {
                for (tag, properties) in children.iter().filter_map(tag_and_properties) {
                    let child = self.append(&mut end, Payload::Element(tag));
                    self.fill(Parent::Node(child), tag, properties);
                }
            } else {
                self.attribute(element, name, value);
            }
        }
    }

    fn attribute(&mut self, element: Parent, name: &str, value: &Value) {
        let value = match value {
            Value::Bool(flag) => Any::Bool(*flag),
            Value::Number(value) => number::from_json(value),
            Value::String(text) => Any::from(text.as_str()),
            _ => Any::Null,
        };
        let mut encoded = Vec::new();
        value.encode(&mut encoded);
        self.writer.push(self.client, element.position(Some(name)), Payload::Value(&encoded));
    }

    fn text_run(&mut self, end: &mut Position<'static>, run: &Value) {
        if run["insert"] == "" {
            return;
        }
        let formats = || run["attributes"].as_object().into_iter().flatten();
        for (name, value) in formats() {
            self.append(end, Payload::Format { name, json: &value.to_string() });
        }
        match &run["insert"] {
            Value::String(text) => self.append(end, Payload::Characters(text)),
            embedded => self.append(end, Payload::Embed { json: &embedded.to_string() }),
        };
        for (name, _) in formats() {
            self.append(end, Payload::Format { name, json: "null" });
        }
    }

    /// Writes a block at the end of a list, and moves `end` behind it.
    fn append(&mut self, end: &mut Position<'static>, payload: Payload<'_>) -> Id {
        let id = self.writer.push(self.client, *end, payload);
        *end = Position::Beside { left: Some(id), right: None };
        id
    }
}
