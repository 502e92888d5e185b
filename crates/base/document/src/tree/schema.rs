//! Reads the schema of a tree: a JSON Schema of a fixed form, with one definition for each tag.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Map, Value};

use super::ID;
use crate::view::number;

/// Maximum size of a schema as compact JSON.
const MAX_SCHEMA_BYTES: usize = 256 << 10;
/// Maximum length of a name or value that a message quotes.
const QUOTED_CHARACTERS: usize = 80;
const VALUE_TYPES: [&str; 4] = ["string", "number", "boolean", "null"];

/// A mistake in a schema.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{field} {rule}")]
pub struct SchemaError {
    pub field: String,
    pub rule: String,
}

/// The tags of a tree, with the attributes and children that each may have.
#[derive(Debug, Clone)]
pub struct Schema {
    json: Value,
    pub(super) root: String,
    pub(super) elements: BTreeMap<String, ElementType>,
}

#[derive(Debug, Clone, Default)]
pub(super) struct ElementType {
    pub attributes: BTreeMap<String, ValueType>,
    pub children: Option<Children>,
}

#[derive(Debug, Clone)]
pub(super) struct ValueType {
    types: Vec<&'static str>,
    choices: Option<Vec<Value>>,
}

#[derive(Debug, Clone)]
pub(super) struct Children {
    /// Name of the list in the JSON form.
    pub property: String,
    pub tags: Vec<String>,
    /// True if the n-th child must have the n-th tag.
    pub is_ordered: bool,
}

impl Schema {
    pub fn from_text(text: &str) -> Result<Schema, SchemaError> {
        let json =
            serde_json::from_str(text).map_err(|error| mistake("the schema", &format!("is not JSON: {error}")))?;
        Schema::from_json(json)
    }

    pub fn from_json(json: Value) -> Result<Schema, SchemaError> {
        let bytes = json.to_string().len();
        if bytes > MAX_SCHEMA_BYTES {
            return Err(mistake("the schema", &format!("has {bytes} bytes; shorten it to {MAX_SCHEMA_BYTES}")));
        }
        let definitions = json["$defs"].as_object();
        let definitions = definitions.ok_or_else(|| mistake("$defs", "must be an object that defines each tag"))?;
        let root = referenced_tag(&json["$root_tag_ref"], "$root_tag_ref", definitions)?;
        let elements = definitions.keys().map(|tag| Ok((tag.clone(), ElementType::read(tag, definitions)?)));
        let elements = elements.collect::<Result<_, SchemaError>>()?;
        Ok(Schema { json, root, elements })
    }

    pub fn json(&self) -> &Value {
        &self.json
    }

    /// Adds the tags, attributes, child tags and enum values that only `other` has. Nothing is removed or changes its
    /// type. Returns `None` if there is nothing to add.
    pub fn extended_by(&self, other: &Schema) -> Result<Option<Schema>, SchemaError> {
        if self.root != other.root {
            return Err(mistake("$root_tag_ref", &format!("must name the document's root tag, {}", quote(&self.root))));
        }
        let mut json = self.json.clone();
        for (tag, theirs) in &other.elements {
            let (definition, addition) = (&mut json["$defs"][tag], &other.json["$defs"][tag]);
            match self.elements.get(tag) {
                None => *definition = addition.clone(),
                Some(ours) => ours.extend(&mut definition["properties"][tag], theirs, &addition["properties"][tag]),
            }
        }
        if json == self.json {
            return Ok(None);
        }
        json["properties"] = json["$defs"][&self.root]["properties"].clone();
        Schema::from_json(json).map(Some)
    }

    pub(super) fn children_of(&self, tag: &str) -> Option<&Children> {
        self.elements.get(tag)?.children.as_ref()
    }

    /// Returns the broken rule if `parent` must not contain `child`.
    pub(super) fn check_child(&self, parent: &str, child: &str) -> Result<(), String> {
        let tags = self.children_of(parent).map_or(&[][..], |children| &children.tags);
        if tags.iter().any(|tag| tag == child) {
            return Ok(());
        }
        Err(format!("{} cannot contain {}; allowed: {}", quote(parent), quote(child), list(tags.iter())))
    }

    /// Returns the broken rule if the attribute must not have this value.
    pub(super) fn check_attribute(&self, tag: &str, name: &str, value: &Value) -> Result<(), String> {
        let element = self.elements.get(tag).ok_or_else(|| format!("the schema has no tag {}", quote(tag)))?;
        let expected = match element.attributes.get(name) {
            None if name == ID && value.is_string() => return Ok(()),
            None => {
                let allowed = list(element.attributes.keys());
                return Err(format!("{} has no attribute {}; allowed: {allowed}", quote(tag), quote(name)));
            }
            Some(rule) if rule.allows(value) => return Ok(()),
            Some(ValueType { choices: Some(choices), .. }) => format!("one of {}", list(choices.iter())),
            Some(rule) => rule.types.join(" or "),
        };
        Err(format!("{} of {} must be {expected}, not {}", quote(name), quote(tag), shorten(&value.to_string())))
    }
}

impl ElementType {
    fn read(tag: &str, definitions: &Map<String, Value>) -> Result<ElementType, SchemaError> {
        let field = format!("$defs.{tag}.properties.{tag}.properties");
        let properties = definitions[tag]["properties"][tag]["properties"].as_object();
        let mut element = ElementType::default();
        for (name, property) in properties.ok_or_else(|| mistake(&field, "must be an object"))? {
            let field = format!("{field}.{name}");
            if property["type"] != "array" {
                element.attributes.insert(name.clone(), ValueType::read(property, &field)?);
                continue;
            }
            let unordered = property["items"]["anyOf"].as_array();
            let items = unordered.or(property["prefixItems"].as_array());
            let items = items.ok_or_else(|| mistake(&field, "must list its tags in items.anyOf or prefixItems"))?;
            let tags = items.iter().map(|item| referenced_tag(&item["$ref"], &field, definitions));
            let tags = tags.collect::<Result<_, _>>()?;
            let children = Children { property: name.clone(), tags, is_ordered: unordered.is_none() };
            if element.children.replace(children).is_some() {
                return Err(mistake(&field, "is a second list of children; an element can have only one"));
            }
        }
        Ok(element)
    }

    /// Adds to this element's `json` what only `other` has, whose JSON is `addition`.
    fn extend(&self, json: &mut Value, other: &ElementType, addition: &Value) {
        let new_children = other.children.iter().filter(|_| self.children.is_none());
        for name in other.attributes.keys().chain(new_children.map(|children| &children.property)) {
            let (ours, theirs) = (&mut json["properties"][name], &addition["properties"][name]);
            if ours.is_null() {
                *ours = theirs.clone();
            } else if ours["type"] == theirs["type"] {
                add_missing(ours.get_mut("enum"), &theirs["enum"]);
            }
        }
        if let (Some(ours), Some(theirs)) = (&self.children, &other.children) {
            let tags = json["properties"][&ours.property].pointer_mut("/items/anyOf");
            add_missing(tags, &addition["properties"][&theirs.property]["items"]["anyOf"]);
        }
    }
}

impl ValueType {
    fn read(property: &Value, field: &str) -> Result<ValueType, SchemaError> {
        let named = property["type"].as_array().map_or(std::slice::from_ref(&property["type"]), Vec::as_slice);
        let types = named.iter().map(|name| VALUE_TYPES.into_iter().find(|known| name == known));
        let types = types.collect::<Option<Vec<_>>>().filter(|types| !types.is_empty());
        let types = types.ok_or_else(|| mistake(field, "must have the type string, number, boolean, null or array"))?;
        match &property["enum"] {
            Value::Null => Ok(ValueType { types, choices: None }),
            Value::Array(choices) => Ok(ValueType { types, choices: Some(choices.clone()) }),
            _ => Err(mistake(field, "must have an array as its enum")),
        }
    }

    /// An enum always allows null, because the SDKs write optional and required enums alike.
    pub fn allows(&self, value: &Value) -> bool {
        let kind = match value {
            Value::Null if self.choices.is_some() => return true,
            Value::Null => "null",
            Value::Bool(_) => "boolean",
            Value::Number(_) => "number",
            Value::String(_) => "string",
            Value::Array(_) | Value::Object(_) => return false,
        };
        let is_chosen = |choice: &Value| match (choice, value) {
            (Value::Number(choice), Value::Number(value)) => number::same(choice, value),
            _ => choice == value,
        };
        self.types.contains(&kind) && self.choices.as_ref().is_none_or(|choices| choices.iter().any(is_chosen))
    }
}

fn referenced_tag(reference: &Value, field: &str, definitions: &Map<String, Value>) -> Result<String, SchemaError> {
    match reference.as_str().map(|text| text.strip_prefix("#/$defs/").unwrap_or(text)) {
        Some(tag) if definitions.contains_key(tag) => Ok(tag.to_owned()),
        Some(tag) => Err(mistake(field, &format!("names the tag {}, which $defs lacks", quote(tag)))),
        None => Err(mistake(field, "must name a tag in the form #/$defs/TAG")),
    }
}

fn add_missing(list: Option<&mut Value>, additions: &Value) {
    if let (Some(Value::Array(list)), Value::Array(additions)) = (list, additions) {
        let mut present: BTreeSet<_> = list.iter().map(Value::to_string).collect();
        list.extend(additions.iter().filter(|addition| present.insert(addition.to_string())).cloned());
    }
}

fn mistake(field: &str, rule: &str) -> SchemaError {
    SchemaError { field: field.to_owned(), rule: rule.to_owned() }
}

fn list(names: impl Iterator<Item = impl ToString>) -> String {
    let names: Vec<_> = names.take(QUOTED_CHARACTERS).map(|name| name.to_string()).collect();
    if names.is_empty() { "none".to_owned() } else { shorten(&names.join(", ")) }
}

pub(super) fn quote(name: &str) -> String {
    format!("`{}`", shorten(name))
}

fn shorten(text: &str) -> String {
    text.char_indices().nth(QUOTED_CHARACTERS).map_or_else(|| text.to_owned(), |(end, _)| format!("{}…", &text[..end]))
}
