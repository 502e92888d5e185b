//! Finds the models and the provider's stored objects that a request or an answer names. Does no I/O.

use std::collections::BTreeSet;

use crate::failure::Failure;
use crate::object::{Object, elements};

/// The fields in which the APIs nest their own objects. All others, such as schemas and metadata, hold a client's data.
const NESTING: [&str; 33] = [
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
    "skills",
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
    "conversation",
    "container",
    "container_id",
    "file_id",
    "file_ids",
    "vector_store_ids",
];
/// The objects whose `id` names a stored one.
const STORED: [&str; 5] = ["response", "conversation", "container", "audio", "prompt"];
/// The objects that are items of a conversation.
const ITEMS: [&str; 3] = ["input", "output", "item"];
/// The fields that show that an item brings its own content. The provider loads that of any other item by its `id`.
const OWN_CONTENT: [&str; 3] = ["role", "call_id", "encrypted_content"];
const MAX_DEPTH: usize = 16;
const MAX_NAMES: usize = 10_000;

#[derive(Debug, Default)]
pub struct Names {
    /// The empty name stands for models that the provider chooses.
    pub models: BTreeSet<String>,
    pub ids: BTreeSet<String>,
    /// Those of the `ids` whose object the provider loads, other than items. A client may have made up the others.
    pub loaded: BTreeSet<String>,
    /// Those of the `ids` whose item the provider loads.
    pub loaded_items: BTreeSet<String>,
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
        let has_content = OWN_CONTENT.iter().any(|name| object.is_set(name))
            && object.text("type").as_deref() != Some("item_reference");
        for (name, value) in object.0.iter().filter(|(name, _)| !(is_tool_use && *name == "input")) {
            // Some servers ignore the case of names. The variables of a stored prompt have any names.
            let name = if parent == "variables" { "content".into() } else { name.to_ascii_lowercase() };
            if name == "id" && ITEMS.contains(&parent) && !has_content {
                self.loaded_items.extend(id_in(value));
            }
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
            (Some(b'['), _) if NESTING.contains(&name) || REFERENCES.contains(&name) => {
                elements(value).try_for_each(|element| self.read_value(parent, name, element, depth + 1))?;
            }
            (Some(b'{'), _) if NESTING.contains(&name) => {
                let repeated = || Failure::invalid(format!("each name may occur only once in an object of {name}"));
                self.read_object(name, &Object::parse(value).ok_or_else(repeated)?, depth)?;
            }
            (Some(b'"'), "fallbacks") if text() == "default" => self.models.extend([String::new()]),
            (Some(b'"'), "model" | "models" | "fallbacks") if RUNNING.contains(&parent) => self.models.extend([text()]),
            (Some(b'"'), "id") if ITEMS.contains(&parent) => self.ids.extend(id_in(value)),
            (Some(b'"'), "approval_request_id") => self.ids.extend(id_in(value)),
            (Some(b'"'), "id") if STORED.contains(&parent) => self.add_loaded(value),
            // The providers' own skills have plain names.
            (Some(b'"'), "skill_id") if text().starts_with("skill_") => self.add_loaded(value),
            (Some(b'"'), _) if REFERENCES.contains(&name) => self.add_loaded(value),
            _ => {}
        }
        Ok(())
    }

    fn add_loaded(&mut self, value: &[u8]) {
        self.ids.extend(id_in(value));
        self.loaded.extend(id_in(value));
    }
}

fn id_in(value: &[u8]) -> Option<String> {
    serde_json::from_slice::<String>(value).ok().filter(|id| !matches!(id.as_str(), "" | "auto" | "none"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(text: &str) -> Result<[String; 2], Failure> {
        let Names { models, ids, .. } = Names::of(&Object::parse(text.as_bytes()).unwrap())?;
        Ok([models, ids].map(|names| Vec::from_iter(names).join(",")))
    }

    #[test]
    fn only_an_item_with_its_own_content_may_have_any_id() {
        let request = r#"{"previous_response_id": "1", "prompt": {"id": "2"}, "tools": [{"vector_store_ids": ["3"]}],
            "container": {"skills": [{"skill_id": "pdf"}, {"skill_id": "skill_4"}]},
            "input": [{"id": "5"}, {"type": "reasoning", "id": "6"},
                {"type": "item_reference", "role": "user", "id": "7"}, {"role": "user", "id": "own"},
                {"call_id": "c", "id": "own"}, {"encrypted_content": "x", "id": "own"}]}"#;
        let Names { ids, loaded, loaded_items, .. } = Names::of(&Object::parse(request.as_bytes()).unwrap()).unwrap();
        let lists = [ids, loaded, loaded_items].map(|names| Vec::from_iter(names).join(","));
        assert_eq!(lists, ["1,2,3,5,6,7,own,skill_4", "1,2,3,skill_4", "5,6,7"]);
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
