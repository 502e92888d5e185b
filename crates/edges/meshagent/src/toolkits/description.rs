//! Translates the descriptions of toolkits. Fields that only MeshAgent has travel as JSON in one annotation.
//!
//! Invariant: every listed description is valid for the SDKs, which refuse the whole list if one entry is not.

use std::collections::BTreeMap;

use conclave_proto::v1::{Tool, Toolkit};
use serde::Deserialize;
use serde_json::{Map, Value, json};

use crate::error::{Error, Result, quoted};

const ANNOTATION: &str = "meshagent";
const CONTENT_TYPES: [&str; 6] = ["json", "text", "binary", "file", "link", "empty"];
const DEFINITIONS: &str = "$defs";

type Fields = Map<String, Value>;

/// The request `room.register_toolkit`.
#[derive(Default, Deserialize)]
#[serde(default)]
pub struct Registration {
    name: String,
    title: String,
    description: String,
    public: bool,
    annotations: BTreeMap<String, String>,
    thumbnail_url: Option<String>,
    tools: BTreeMap<String, Fields>,
}

impl Registration {
    pub fn into_toolkit(self) -> Result<Toolkit> {
        let Registration { name, title, description, public, mut annotations, thumbnail_url, tools } = self;
        annotations.extend(thumbnail_url.map(|url| (ANNOTATION.into(), json!({"thumbnail_url": url}).to_string())));
        let tools = tools.into_iter().map(|(name, fields)| tool(name, fields)).collect::<Result<_>>()?;
        Ok(Toolkit { name, title, description, tools, annotations, private: !public, ..Default::default() })
    }
}

fn tool(name: String, mut fields: Fields) -> Result<Tool> {
    fields.retain(|_, value| !value.is_null());
    let mut text = |field| fields.remove(field).as_ref().and_then(Value::as_str).unwrap_or_default().to_owned();
    let title = text("title");
    let description = text("description");
    let (input_schema, input_stream) = take_spec(&name, &mut fields, "input_spec")?;
    let (output_schema, output_stream) = take_spec(&name, &mut fields, "output_spec")?;
    let annotations = [(ANNOTATION.into(), Value::Object(fields).to_string())].into();
    Ok(Tool { name, title, description, input_schema, output_schema, input_stream, output_stream, annotations })
}

/// Removes the schema and the stream flag from a spec. The schema gets the tool's definitions, so that it is complete.
fn take_spec(tool: &str, fields: &mut Fields, field: &str) -> Result<(String, bool)> {
    let definitions = fields.get("defs").cloned();
    let Some(spec) = fields.get_mut(field) else { return Ok(Default::default()) };
    if !has_valid_types(spec) || !matches!(spec["schema"], Value::Null | Value::Object(_)) {
        let rule = format!("needs types out of {}, and an object as schema", CONTENT_TYPES.join(", "));
        return Err(Error::invalid(format!("{field} of the tool {} {rule}", quoted(tool))));
    }
    let mut schema = spec["schema"].take();
    if let (Value::Object(schema), Some(definitions)) = (&mut schema, definitions) {
        schema.entry(DEFINITIONS).or_insert(definitions);
    }
    let is_stream = spec["stream"] == true;
    *spec = json!({"types": spec["types"]});
    Ok((if schema.is_null() { String::new() } else { schema.to_string() }, is_stream))
}

fn has_valid_types(spec: &Value) -> bool {
    let is_known = |kind: &Value| kind.as_str().is_some_and(|kind| CONTENT_TYPES.contains(&kind));
    spec["types"].as_array().is_some_and(|types| !types.is_empty() && types.iter().all(is_known))
}

/// Returns a toolkit's entry in the answer to `room.list_toolkits`.
pub fn describe(mut toolkit: Toolkit) -> Value {
    let thumbnail_url = take_fields(&mut toolkit.annotations).remove("thumbnail_url");
    let mut entry = json!({
        "title": toolkit.title,
        "description": toolkit.description,
        "participant_id": toolkit.provider,
        "annotations": toolkit.annotations,
        "thumbnail_url": thumbnail_url,
    });
    entry["tools"] = Value::Object(toolkit.tools.into_iter().map(describe_tool).collect());
    entry
}

fn describe_tool(mut tool: Tool) -> (String, Value) {
    let mut fields = take_fields(&mut tool.annotations);
    // The SDKs still read these fields of an older protocol.
    fields.retain(|field, value| !field.ends_with("_schema") || value.is_object());
    let mut entry = Value::Object(fields);
    entry["title"] = tool.title.into();
    entry["description"] = tool.description.into();
    entry["input_spec"] = spec(&entry, "input_spec", &tool.input_schema, tool.input_stream);
    entry["output_spec"] = spec(&entry, "output_spec", &tool.output_schema, tool.output_stream);
    (tool.name, entry)
}

fn spec(tool: &Value, field: &str, schema: &str, is_stream: bool) -> Value {
    let schema: Option<Fields> = serde_json::from_str(schema).ok();
    let types = match &tool[field] {
        spec if has_valid_types(spec) => spec["types"].clone(),
        _ if schema.is_some() => json!(["json"]),
        _ if is_stream => json!(CONTENT_TYPES),
        _ => return Value::Null,
    };
    let mut spec = json!({"types": types, "stream": is_stream});
    if let Some(mut schema) = schema {
        schema.retain(|field, value| field != DEFINITIONS || *value != tool["defs"]);
        spec["schema"] = schema.into();
    }
    spec
}

fn take_fields(annotations: &mut BTreeMap<String, String>) -> Fields {
    annotations.remove(ANNOTATION).and_then(|fields| serde_json::from_str(&fields).ok()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::content::Content;

    fn register(tool: &Value) -> Result<Toolkit> {
        Content::json(json!({"name": "kit", "tools": {"add": tool}})).parse::<Registration>()?.into_toolkit()
    }

    #[test]
    fn tool_is_listed_as_registered_and_its_plain_schema_is_complete() {
        let tool = json!({
            "title": "Add", "description": "adds", "strict": true, "pricing": "free", "defs": {"n": {}},
            "input_spec": {"types": ["json"], "stream": false, "schema": {"$ref": "#/$defs/n"}},
            "output_spec": {"types": ["text", "link"], "stream": true},
        });
        let toolkit = register(&tool).unwrap();
        let schema: Value = serde_json::from_str(&toolkit.tools[0].input_schema).unwrap();
        assert_eq!(schema, json!({"$defs": {"n": {}}, "$ref": "#/$defs/n"}));
        assert!(toolkit.private && toolkit.tools[0].output_stream);
        assert_eq!(describe(toolkit)["tools"]["add"], tool);
    }

    #[test]
    fn invalid_spec_is_refused() {
        for spec in [json!(1), json!({"types": []}), json!({"types": ["raw"]}), json!({"types": ["json"], "schema": 1})]
        {
            assert!(register(&json!({"input_spec": spec})).unwrap_err().text.starts_with("input_spec of the tool"));
        }
    }

    #[test]
    fn invalid_parts_of_a_plain_description_are_left_out() {
        let fields = json!({"input_spec": {"types": ["raw"]}, "input_schema": 1});
        let annotations = [(ANNOTATION.into(), fields.to_string())].into();
        let tool = Tool { input_schema: "[".into(), output_schema: "{}".into(), annotations, ..Default::default() };
        let output = json!({"types": ["json"], "stream": false, "schema": {}});
        let expected = json!({"title": "", "description": "", "input_spec": null, "output_spec": output});
        assert_eq!(describe_tool(tool).1, expected);
    }
}
