//! Finds the models and the provider's stored objects that a request or an answer names. Does no I/O.

use std::collections::BTreeSet;

use crate::failure::Failure;
use crate::object::{Object, elements};

/// The fields in which the APIs nest their own objects. All others, such as schemas and metadata, hold a client's data.
const NESTING: [&str; 32] = [
    "input",
    "output",
    "messages",
    "message",
    "choices",
    "delta",
    "content",
    "content_block",
    "annotations",
    "source",
    "system",
    "item",
    "response",
    "session",
    "tools",
    "tool",
    "definition",
    "fallbacks",
    "models",
    "moderation",
    "audio",
    "transcription",
    "input_audio_transcription",
    "container",
    "environment",
    "conversation",
    "file",
    "images",
    "mask",
    "input_image_mask",
    "prompt",
    "variables",
];
/// The objects whose `model` the provider runs. Elsewhere, it is part of a quoted answer.
const RUNNING: [&str; 10] = [
    "",
    "response",
    "session",
    "tools",
    "tool",
    "definition",
    "fallbacks",
    "moderation",
    "transcription",
    "input_audio_transcription",
];
/// The fields that name a stored object.
const REFERENCES: [&str; 8] = [
    "previous_response_id",
    "comparison_response_id",
    "approval_request_id",
    "conversation",
    "container",
    "container_id",
    "file_id",
    "file_ids",
];
/// The objects whose `id` names a stored one.
const STORED: [&str; 7] = ["input", "output", "item", "response", "conversation", "container", "audio"];
const MAX_DEPTH: usize = 16;
const MAX_NAMES: usize = 10_000;

#[derive(Debug, Default)]
pub struct Names {
    /// The empty name stands for models that the provider chooses.
    pub models: BTreeSet<String>,
    pub ids: BTreeSet<String>,
}

impl Names {
    pub fn of(object: &Object<'_>) -> Result<Names, Failure> {
        let mut names = Names::default();
        let is_response = object.text("object").is_some_and(|kind| kind.starts_with("response"));
        names.read_object(if is_response { "response" } else { "" }, object, 0)?;
        Ok(names)
    }

    fn read_object(&mut self, parent: &str, object: &Object<'_>, depth: usize) -> Result<(), Failure> {
        // A search cites the operator's files, which belong to no project.
        if parent == "annotations" && object.text("type").as_deref() == Some("file_citation") {
            return Ok(());
        }
        let is_tool_use =
            parent.starts_with("content") && object.text("type").is_some_and(|kind| kind.ends_with("tool_use"));
        for (name, value) in object.0.iter().filter(|(name, _)| !(is_tool_use && *name == "input")) {
            // Some servers ignore the case of names. The variables of a stored prompt have any names.
            let name = if parent == "variables" { "content".into() } else { name.to_ascii_lowercase() };
            self.read_value(parent, &name, value, depth + 1)?;
        }
        Ok(())
    }

    fn read_value(&mut self, parent: &str, name: &str, value: &[u8], depth: usize) -> Result<(), Failure> {
        if depth > MAX_DEPTH || self.ids.len() + self.models.len() > MAX_NAMES {
            return Err(Failure::invalid(format!(
                "a request may have {MAX_DEPTH} levels and {MAX_NAMES} ids: send less"
            )));
        }
        let text = || serde_json::from_slice::<String>(value).unwrap_or_default();
        match (value.first(), name) {
            (Some(b'['), _) if NESTING.contains(&name) || name == "file_ids" => {
                elements(value).try_for_each(|element| self.read_value(parent, name, element, depth + 1))?;
            }
            (Some(b'{'), _) if NESTING.contains(&name) => {
                let repeated = || Failure::invalid(format!("each name may occur only once in an object of {name}"));
                self.read_object(name, &Object::parse(value).ok_or_else(repeated)?, depth)?;
            }
            (Some(b'"'), "fallbacks") if text() == "default" => self.models.extend([String::new()]),
            (Some(b'"'), "model" | "models" | "fallbacks") if RUNNING.contains(&parent) => self.models.extend([text()]),
            (Some(b'"'), _) if REFERENCES.contains(&name) || (name == "id" && STORED.contains(&parent)) => {
                self.ids.extend(Some(text()).filter(|id| !matches!(id.as_str(), "" | "auto" | "none")));
            }
            _ => {}
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(text: &str) -> Result<[String; 2], Failure> {
        let Names { models, ids } = Names::of(&Object::parse(text.as_bytes()).unwrap())?;
        Ok([models, ids].map(|names| Vec::from_iter(names).join(",")))
    }

    #[test]
    fn nested_models_and_ids_are_found_but_not_in_a_clients_data() {
        let request = r#"{"model": "a", "Model": "b", "fallbacks": [{"model": "c"}], "metadata": {"model": "no"},
            "tools": [{"model": "d", "container": {"file_ids": ["1"]}}, {"input_schema": {"model": "no"}}],
            "session": {"audio": {"input": {"transcription": {"model": "e"}}}}, "previous_response_id": "2",
            "input": [{"type": "item_reference", "id": "3"}, {"content": [{"source": {"file_id": "4"}}]}],
            "messages": [{"model": "no", "content": [{"type": "tool_use", "id": "no", "input": {"file_id": "no"}}]}]}"#;
        assert_eq!(names(request).unwrap(), ["a,b,c,d,e", "1,2,3,4"]);
        assert_eq!(names(r#"{"model": "a", "fallbacks": "default"}"#).unwrap(), [",a", ""]);
        assert!(names(r#"{"tools": [{"model": "a", "model": "b"}]}"#).is_err());
        assert!(names(&format!(r#"{{"input": {}{}}}"#, "[".repeat(99), "]".repeat(99))).is_err());
    }
}
