//! Applies or reverts one change to a configuration file in JSON, TOML or plain text.
//!
//! This module normalizes line endings to line feeds and strips any byte order mark before it calls the modules for
//! JSON and TOML. Afterwards it restores the file's original line endings and mark.

use anyhow::{Result, bail, ensure};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use similar::TextDiff;

use super::{json, toml};

const BYTE_ORDER_MARK: char = '\u{feff}';

/// The keys in an editor's MCP server entry that give the server's command or URL. `setup` writes them before the other
/// keys.
const IDENTIFYING_KEYS: [&str; 4] = ["command", "args", "url", "serverUrl"];

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Format {
    /// JSON, which may have comments and trailing commas.
    Json,
    Toml,
    /// Plain text, which is read as a list of lines.
    Lines,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Edit {
    /// The keys that lead from the top level of the configuration file to the edited value.
    path: Vec<String>,
    action: Action,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Action {
    Set(Value),
    /// Adds the value to a list, unless the list already contains it.
    Append(Value),
    Delete,
}

impl Edit {
    pub(crate) fn set(path: &[&str], value: Value) -> Edit {
        Edit::new(path, Action::Set(value))
    }

    pub(crate) fn append(path: &[&str], element: Value) -> Edit {
        Edit::new(path, Action::Append(element))
    }

    pub(crate) fn delete(path: &[&str]) -> Edit {
        Edit::new(path, Action::Delete)
    }

    /// Returns true if both edits change the same value, or append the same element to the same list.
    pub(super) fn has_same_target(&self, other: &Edit) -> bool {
        self == other || (self.path == other.path && !matches!(self.action, Action::Append(_)))
    }

    fn new(path: &[&str], action: Action) -> Edit {
        Edit { path: path.iter().map(|key| (*key).to_owned()).collect(), action }
    }

    fn target<'a>(&self, document: &'a Value) -> Option<&'a Value> {
        self.path.iter().try_fold(document, |value, key| value.get(key))
    }

    fn is_applied(&self, document: &Value) -> bool {
        let found = self.target(document);
        match &self.action {
            Action::Set(value) => found == Some(value),
            Action::Append(element) => found.and_then(Value::as_array).is_some_and(|list| list.contains(element)),
            Action::Delete => found.is_none(),
        }
    }

    /// Returns true if the parsed configuration file (`document`) contains the result of this edit. An MCP server entry
    /// still counts if the user has adjusted it, but not if the user has replaced it with another server.
    fn is_still_present_in_document(&self, document: &Value) -> bool {
        match (&self.action, self.target(document)) {
            (Action::Set(Value::Object(written)), Some(found)) => {
                IDENTIFYING_KEYS.iter().any(|key| written.get(*key).is_some_and(|value| found.get(key) == Some(value)))
            }
            (Action::Set(_), found) => found.is_some(),
            _ => self.is_applied(document),
        }
    }
}

impl Format {
    /// Parses the text of a file. An error states the line number and the cause.
    pub(crate) fn read(self, text: &str) -> Result<Value> {
        let text = plain(text);
        match self {
            Format::Json => json::read(&text),
            Format::Toml => toml::read(&text),
            Format::Lines => Ok(text.lines().collect()),
        }
    }

    /// Applies `edit` to `text` and returns the result. Returns `text` unchanged if it already contains the edit.
    pub(super) fn apply(self, text: &str, edit: &Edit) -> Result<String> {
        if edit.is_applied(&self.read(text)?) {
            return Ok(text.to_owned());
        }
        let before = plain(text);
        let after = match (self, &edit.action, edit.path.as_slice()) {
            (Format::Json, Action::Set(value), path) => json::set(&before, path, value)?,
            (Format::Json, Action::Append(element), path) => json::append(&before, path, element)?,
            (Format::Json, Action::Delete, path) => json::delete(&before, path)?,
            (Format::Toml, Action::Set(Value::Object(entry)), [table, name]) => toml::set(&before, table, name, entry)?,
            (Format::Toml, Action::Delete, [table, name]) => toml::restore(&before, table, name, "")?,
            (Format::Lines, Action::Append(Value::String(line)), []) => {
                join_lines(before.lines().chain([line.as_str()]))
            }
            _ => bail!("this format does not support the change of `{}`", edit.path.join(".")),
        };
        let is_correct = self.read(&after).is_ok_and(|document| edit.is_applied(&document));
        ensure!(is_correct, "`{}` cannot be changed in this layout", edit.path.join("."));
        Ok(copy_bom_and_line_endings(text, &after))
    }

    /// Reverts `edit` in the file content `text`, which the user may have changed since the edit. `original` is the
    /// file content before the edit, and provides the value to restore.
    pub(super) fn undo(self, text: &str, edit: &Edit, original: &str) -> Result<String> {
        if !edit.is_still_present_in_document(&self.read(text)?) || edit.is_applied(&self.read(original)?) {
            return Ok(text.to_owned());
        }
        let before = plain(text);
        let original = plain(original);
        let after = match (self, &edit.action, edit.path.as_slice()) {
            (Format::Json, Action::Append(element), path) => json::remove_element(&before, path, element, &original)?,
            (Format::Json, _, path) => json::restore(&before, path, &original)?,
            (Format::Toml, _, [table, name]) => toml::restore(&before, table, name, &original)?,
            (Format::Lines, Action::Append(Value::String(line)), []) => {
                join_lines(before.lines().filter(|other| other != line))
            }
            _ => bail!("this format does not support the change of `{}`", edit.path.join(".")),
        };
        ensure!(self.read(&after).is_ok(), "`{}` cannot be removed from this layout", edit.path.join("."));
        Ok(copy_bom_and_line_endings(text, &after))
    }
}

/// Returns the fields of a server's entry in the order for the configuration file: `type`, then the `IDENTIFYING_KEYS`,
/// then all others.
pub(super) fn fields_in_output_order(entry: &Map<String, Value>) -> Vec<(&String, &Value)> {
    let mut fields: Vec<_> = entry.iter().collect();
    let rank = |key: &str| IDENTIFYING_KEYS.iter().position(|other| *other == key).unwrap_or(usize::MAX);
    fields.sort_by_key(|(key, _)| (*key != "type", rank(key)));
    fields
}

fn plain(text: &str) -> String {
    text.trim_start_matches(BYTE_ORDER_MARK).replace("\r\n", "\n")
}

fn join_lines<'a>(lines: impl Iterator<Item = &'a str>) -> String {
    lines.flat_map(|line| [line, "\n"]).collect()
}

/// Returns `changed` in the style of `model`: with the same byte order mark and the same line endings. The result has
/// no final line ending if `model` lacks one.
fn copy_bom_and_line_endings(model: &str, changed: &str) -> String {
    let body = model.trim_start_matches(BYTE_ORDER_MARK);
    let mut result = model[..model.len() - body.len()].to_owned();
    let endings: Vec<&str> = body
        .split_inclusive('\n')
        .filter(|line| line.ends_with('\n'))
        .map(|line| if line.ends_with("\r\n") { "\r\n" } else { "\n" })
        .collect();
    let old_lines: Vec<&str> = body.lines().collect();
    let new_lines: Vec<&str> = changed.lines().collect();
    let mut ending = "";
    for change in TextDiff::from_slices(&old_lines, &new_lines).iter_all_changes() {
        let Some(index) = change.new_index() else { continue };
        result.extend([ending, new_lines[index]]);
        ending = change.old_index().and_then(|index| endings.get(index)).or(endings.first()).copied().unwrap_or("\n");
    }
    if body.is_empty() || body.ends_with('\n') {
        result.push_str(ending);
    }
    result
}
