//! Lists the MCP tools that `tools.json` defines, and checks the arguments of each call against the tool's input
//! schema.

mod argument;

use std::collections::BTreeMap;
use std::sync::LazyLock;

use serde::Deserialize;
use serde_json::{Map, Value};

use self::argument::Argument;
use crate::error::{Code, Error};

/// Start of every tool's name.
const PREFIX: &str = "meshcode_";
/// Maximum number of characters of an unknown argument's name that an error message quotes.
const MAX_REPEATED_CHARS: usize = 64;

/// Gemini CLI adds this argument to every tool's schema, and passes it on.
const EDITORS_OWN_ARGUMENT: &str = "wait_for_previous";
/// The optional arguments for which 0 means something else than leaving them out.
const MEANINGFUL_ZEROS: [&str; 3] = ["after", "seconds", "if_version"];

static CATALOG: LazyLock<Catalog> =
    LazyLock::new(|| Catalog::parse(include_str!("tools.json")).expect("tools.json is built in, and a test parses it"));

/// Returns the tools for the response to `tools/list`: a guest's tools if `guest` is true, otherwise an owner's.
pub(crate) fn list(guest: bool) -> &'static Value {
    if guest { &CATALOG.guest_list } else { &CATALOG.owner_list }
}

/// Finds an MCP tool by its full name. If `guest` is true, tools that only owners may use are not found.
pub(crate) fn find(name: &str, guest: bool) -> Option<&'static Entry> {
    CATALOG.entries.iter().find(|entry| entry.name == name && (entry.guest || !guest))
}

/// Checks the arguments of a tool call. `short_name` is the tool's name without the prefix `meshcode_`.
pub(crate) fn check_arguments(short_name: &str, arguments: Value) -> Result<Map<String, Value>, Error> {
    let entry = CATALOG.entries.iter().find(|entry| entry.short_name() == short_name);
    entry.ok_or_else(|| Error::new(Code::NotFound, format!("there is no tool {short_name}")))?.check(arguments)
}

/// One tool.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Entry {
    name: &'static str,
    /// True if guests may call the tool.
    guest: bool,
    input_schema: InputSchema,
}

#[derive(Deserialize)]
struct InputSchema {
    properties: BTreeMap<String, Argument>,
    required: Vec<String>,
}

impl Entry {
    /// Returns the tool's name without `meshcode_`.
    pub(crate) fn short_name(&self) -> &'static str {
        self.name.strip_prefix(PREFIX).unwrap_or(self.name)
    }

    /// Checks the arguments that a model chose. Some models fill the optional arguments that they do not need with `""`,
    /// `[]` or 0, so these values count as absent.
    pub(crate) fn check_from_model(&self, mut arguments: Value) -> Result<Map<String, Value>, Error> {
        let InputSchema { properties, required } = &self.input_schema;
        if let Value::Object(given) = &mut arguments {
            given.remove(EDITORS_OWN_ARGUMENT);
            given.retain(|name, value| {
                let is_zero = value.as_f64() == Some(0.0) && !MEANINGFUL_ZEROS.contains(&name.as_str());
                let is_optional = properties.contains_key(name) && !required.contains(name);
                !(is_optional && (is_zero || value.as_str() == Some("") || value.as_array().is_some_and(Vec::is_empty)))
            });
        }
        self.check(arguments)
    }

    /// Checks the arguments of a call, and returns them without nulls and with every integer as an `i64`.
    fn check(&self, arguments: Value) -> Result<Map<String, Value>, Error> {
        let given = match arguments {
            Value::Object(given) => given,
            Value::Null => Map::new(),
            _ => return Err(Error::invalid("arguments", format!("must be a JSON object; {}", self.usage()))),
        };
        let mut checked = Map::new();
        for (name, value) in given {
            let Some(argument) = self.input_schema.properties.get(&name) else {
                let name: String = name.chars().take(MAX_REPEATED_CHARS).collect();
                return Err(Error::invalid(&name, format!("is not a known argument; {}", self.usage())));
            };
            if !value.is_null() {
                let value = argument.check(value).map_err(|problem| Error::invalid(&name, problem))?;
                checked.insert(name, value);
            }
        }
        match self.input_schema.required.iter().find(|name| !checked.contains_key(*name)) {
            Some(name) => Err(Error::invalid(name, format!("is missing; {}", self.usage()))),
            None => Ok(checked),
        }
    }

    /// Returns a text that lists the tool's arguments and marks the required ones.
    fn usage(&self) -> String {
        let InputSchema { properties, required } = &self.input_schema;
        let optional = properties.keys().filter(|name| !required.contains(name)).cloned();
        let names: Vec<String> = required.iter().map(|name| format!("{name} (required)")).chain(optional).collect();
        format!("{} takes {}", self.name, if names.is_empty() { "no arguments".to_owned() } else { names.join(", ") })
    }
}

struct Catalog {
    entries: Vec<Entry>,
    owner_list: Value,
    guest_list: Value,
}

impl Catalog {
    fn parse(text: &'static str) -> serde_json::Result<Catalog> {
        let entries: Vec<Entry> = serde_json::from_str(text)?;
        let mut tools: Vec<Map<String, Value>> = serde_json::from_str(text)?;
        for tool in &mut tools {
            tool.remove("guest");
        }
        let guest_list = tools.iter().zip(&entries).filter(|(_, entry)| entry.guest).map(|(tool, _)| tool.clone());
        let guest_list = guest_list.collect();
        Ok(Catalog { entries, owner_list: tools.into(), guest_list })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn guests_can_neither_list_nor_look_up_the_tools_reserved_for_owners() {
        assert_eq!(list(false).as_array().unwrap().len(), 29);
        assert_eq!(list(true).as_array().unwrap().len(), 23);
        assert!(list(false).as_array().unwrap().iter().all(|tool| tool.get("guest").is_none()));
        assert_eq!(find("meshcode_link", false).map(Entry::short_name), Some("link"));
        assert!(find("meshcode_link", true).is_none());
        assert!(find("wait", false).is_none());
    }

    #[test]
    fn argument_check_drops_nulls_and_converts_whole_floats_to_integers() {
        let checked = check_arguments("wait", json!({"after": null, "seconds": 5.0})).unwrap();
        assert_eq!(Value::Object(checked).to_string(), r#"{"seconds":5}"#);
        assert!(check_arguments("whoami", Value::Null).unwrap().is_empty());
    }

    #[test]
    fn empty_optional_arguments_of_a_model_count_as_absent() {
        for (tool, given, expected) in [
            ("read", json!({"agent": "", "before": 0, "limit": 0, "wait_for_previous": true}), json!({})),
            ("edit_agent", json!({"name": "a", "role": "", "meshwork": ""}), json!({"name": "a"})),
            ("done", json!({"report": "r", "task": "", "state": "", "progress": 0}), json!({"report": "r"})),
            ("edit_task", json!({"task": "t1", "waits_for": []}), json!({"task": "t1"})),
            ("remember", json!({"key": "k", "value": ""}), json!({"key": "k", "value": ""})),
            ("wait", json!({"after": 0, "seconds": 0}), json!({"after": 0, "seconds": 0})),
        ] {
            let checked = find(&format!("{PREFIX}{tool}"), false).unwrap().check_from_model(given).unwrap();
            assert_eq!(Value::Object(checked), expected, "{tool}");
        }
    }

    #[test]
    fn tools_take_less_than_12_kb_of_a_prompt_and_errors_fit_their_output_schemas() {
        let mut bytes = 0;
        for tool in list(false).as_array().unwrap() {
            let prompt = ["name", "description", "inputSchema"].map(|field| (field, tool[field].clone()));
            bytes += Value::from_iter(prompt).to_string().len();
            assert_eq!(tool["outputSchema"]["required"], json!(["ok"]), "{}", tool["name"]);
        }
        assert!(bytes < 12_000, "{bytes}");
    }

    #[test]
    fn length_limits_of_tool_arguments_count_characters_not_bytes() {
        assert!(check_arguments("add_task", json!({"title": "é".repeat(200)})).is_ok());
    }

    #[test]
    fn error_for_wrong_tool_arguments_names_the_field_and_says_how_to_fix_it() {
        for (tool, arguments, field, remedy) in [
            ("remember", json!({"key": "k"}), "value", "key (required), value (required)"),
            ("remember", json!({"key": "k", "value": null}), "value", "is missing"),
            ("remember", json!({"key": "k", "value": 7}), "value", "must be a string"),
            ("remember", json!({"key": "", "value": "v"}), "key", "must not be empty"),
            ("recall", json!({"key": "k".repeat(129)}), "key", "at most 128 characters"),
            ("wait", json!({"timeout": 5}), "timeout", "meshcode_wait takes after, seconds"),
            ("wait", json!({"seconds": 3601}), "seconds", "at most 3600"),
            ("wait", json!({"seconds": -1}), "seconds", "at least 0"),
            ("wait", json!({"seconds": 1.5}), "seconds", "must be an integer"),
            ("wait", json!({"seconds": "5"}), "seconds", "must be an integer"),
            ("wait", json!({"after": u64::MAX}), "after", "must be an integer"),
            ("wait", json!([]), "arguments", "must be a JSON object"),
            ("whoami", json!({"x": 1}), "x", "takes no arguments"),
            ("add_task", json!({"title": "a", "waits_for": "t1"}), "waits_for", "must be a list"),
            ("add_task", json!({"title": "a", "waits_for": [1]}), "waits_for", "must be a string"),
            ("tasks", json!({"mine": "yes"}), "mine", "true or false"),
            ("tasks", json!({"state": "new"}), "state", "open, claimed, done, failed, all"),
            ("create_meshwork", json!({"name": "Not A Name"}), "name", "lower case"),
        ] {
            let error = check_arguments(tool, arguments).unwrap_err();
            assert_eq!(error.code, Code::InvalidArguments);
            assert!(error.message.starts_with(field) && error.message.contains(remedy), "{}", error.message);
        }
    }
}
