//! Checks the JSON form of a whole tree: `{tag: {attribute: value, …, list: [children]}}`.

use serde_json::{Map, Value};

use super::schema::{Children, quote};
use super::{DELTA, Schema, TEXT};

/// A place that breaks the schema.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("at {pointer:?}: {problem}")]
pub struct Violation {
    /// A JSON Pointer into the JSON form.
    pub pointer: String,
    pub problem: String,
}

/// Strictness of a validation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Completeness {
    /// Checks what is there, as for an update.
    InProgress,
    /// Also checks that required attributes are set and that ordered children are in order.
    Finished,
}

impl Schema {
    /// Returns the first `limit` violations.
    pub fn validate(&self, json: &Value, completeness: Completeness, limit: usize) -> Vec<Violation> {
        let mut validation = Validation { schema: self, completeness, limit, found: Vec::new() };
        match tag_and_properties(json) {
            Some((tag, properties)) if tag == self.root => validation.element("", tag, properties),
            _ => validation.report("", format!("must have one key, {}, that holds an object", quote(&self.root))),
        }
        validation.found
    }
}

/// Appends a key to a JSON Pointer.
pub fn child_pointer(pointer: &str, key: &str) -> String {
    format!("{pointer}/{}", key.replace('~', "~0").replace('/', "~1"))
}

pub(super) fn tag_and_properties(element: &Value) -> Option<(&str, &Map<String, Value>)> {
    let (tag, properties) = element.as_object().filter(|object| object.len() == 1)?.iter().next()?;
    Some((tag, properties.as_object()?))
}

/// Returns the runs of a `text` element, if this property holds them. They are in `delta`, or in a text node that is
/// the only entry in the element's list of children.
pub(super) fn text_runs<'a>(schema: &Schema, name: &str, value: &'a Value) -> Option<&'a [Value]> {
    let is_child_list = schema.children_of(TEXT).is_some_and(|children| children.property == name);
    let runs = match value.as_array()?.as_slice() {
        [node] if is_child_list && node[TEXT].is_object() => node[TEXT][DELTA].as_array()?.as_slice(),
        runs if name == DELTA => runs,
        _ => return None,
    };
    let is_run = |run: &Value| !run["insert"].is_null() && matches!(run["attributes"], Value::Null | Value::Object(_));
    runs.iter().all(is_run).then_some(runs)
}

struct Validation<'a> {
    schema: &'a Schema,
    completeness: Completeness,
    limit: usize,
    found: Vec<Violation>,
}

impl Validation<'_> {
    fn element(&mut self, pointer: &str, tag: &str, properties: &Map<String, Value>) {
        let (schema, pointer) = (self.schema, child_pointer(pointer, tag));
        for (name, value) in properties {
            if tag == TEXT && text_runs(schema, name, value).is_some() {
                continue;
            }
            if let Some(rule) = schema.children_of(tag).filter(|children| children.property == *name) {
                self.children(&child_pointer(&pointer, name), tag, rule, value);
            } else if let Err(problem) = schema.check_attribute(tag, name, value) {
                self.report(&child_pointer(&pointer, name), problem);
            }
        }
        if self.completeness == Completeness::Finished {
            for (name, rule) in &schema.elements[tag].attributes {
                if !properties.contains_key(name) && !rule.allows(&Value::Null) {
                    self.report(&pointer, format!("{} lacks the attribute {}", quote(tag), quote(name)));
                }
            }
        }
    }

    fn children(&mut self, pointer: &str, parent: &str, rule: &Children, children: &Value) {
        let Some(children) = children.as_array() else {
            return self.report(pointer, "must be an array of elements".to_owned());
        };
        for (index, child) in children.iter().enumerate() {
            let pointer = format!("{pointer}/{index}");
            let Some((tag, properties)) = tag_and_properties(child) else {
                self.report(&pointer, "must have one key, the tag, that holds an object".to_owned());
                continue;
            };
            if let Err(problem) = self.schema.check_child(parent, tag) {
                self.report(&pointer, problem);
                continue;
            }
            let expected = rule.tags.get(index).map(String::as_str);
            if rule.is_ordered && self.completeness == Completeness::Finished && expected != Some(tag) {
                let expected = expected.map_or("no further child".to_owned(), quote);
                self.report(&pointer, format!("{} expects {expected} here, not {}", quote(parent), quote(tag)));
            }
            self.element(&pointer, tag, properties);
        }
    }

    fn report(&mut self, pointer: &str, problem: String) {
        if self.found.len() < self.limit {
            self.found.push(Violation { pointer: pointer.to_owned(), problem });
        }
    }
}
