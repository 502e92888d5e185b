//! Edits JSON and keeps its comments, order and indentation.

use anyhow::{Context, Result, anyhow};
use jsonc_parser::ParseOptions;
use jsonc_parser::cst::{CstInputValue, CstNode, CstObject, CstObjectProp, CstRootNode};
use serde_json::Value;

use super::edit::fields_in_output_order;

/// Allows comments and trailing commas, but no other extensions of JSON. No editor accepts more, so a file that this
/// parser rejects is also invalid for the editor.
const SYNTAX: ParseOptions = ParseOptions {
    allow_comments: true,
    allow_trailing_commas: true,
    allow_loose_object_property_names: false,
    allow_missing_commas: false,
    allow_single_quoted_strings: false,
    allow_hexadecimal_numbers: false,
    allow_unary_plus_numbers: false,
    allow_bare_decimal_point_numbers: false,
    allow_non_finite_numbers: false,
    allow_extended_string_escapes: false,
};

pub(super) fn read(text: &str) -> Result<Value> {
    Ok(parse(text)?.to_serde_value().unwrap_or_default())
}

pub(super) fn set(text: &str, path: &[String], value: &Value) -> Result<String> {
    let root = parse(text)?;
    find_or_add_property(&root, path, CstInputValue::Null)?.set_value(input(value));
    Ok(root.to_string())
}

pub(super) fn append(text: &str, path: &[String], element: &Value) -> Result<String> {
    let root = parse(text)?;
    let property = find_or_add_property(&root, path, CstInputValue::Array(Vec::new()))?;
    let list = property.array_value().ok_or_else(|| wrong_type_error(&property, "a list"))?;
    list.append(input(element));
    if list.elements().len() == 1 {
        list.ensure_multiline();
    }
    Ok(root.to_string())
}

pub(super) fn delete(text: &str, path: &[String]) -> Result<String> {
    let root = parse(text)?;
    if let Some(property) = find(&root, path) {
        property.remove();
    }
    Ok(root.to_string())
}

/// Gives the property at `path` the text that it has in `original`, or removes it if `original` lacks it.
pub(super) fn restore(text: &str, path: &[String], original: &str) -> Result<String> {
    let root = parse(text)?;
    let original = parse(original)?;
    if let Some(value) = find(&original, path).and_then(|property| property.value()) {
        // Insert a placeholder string, and replace its raw text with the source text of the old value. Raw text is
        // printed unchanged, so the old value keeps its comments and its order of keys.
        let property = find_or_add_property(&root, path, CstInputValue::Null)?;
        property.set_value(CstInputValue::String(String::new()));
        let placeholder = property.value().and_then(|node| node.as_string_lit());
        placeholder.context("the old entry cannot be put back")?.set_raw_value(value.to_string());
    } else if let Some(property) = find(&root, path) {
        property.remove();
        remove_empty_containers(&root, path, &original);
    }
    Ok(root.to_string())
}

pub(super) fn remove_element(text: &str, path: &[String], element: &Value, original: &str) -> Result<String> {
    let root = parse(text)?;
    let elements = find(&root, path).and_then(|property| property.array_value()).map(|list| list.elements());
    if let Some(node) = elements.into_iter().flatten().find(|node| node.to_serde_value().as_ref() == Some(element)) {
        node.remove();
    }
    remove_empty_containers(&root, path, &parse(original)?);
    Ok(root.to_string())
}

/// Removes the empty objects and lists along `path`, unless they already existed in `original`. An object or list that
/// holds a comment does not count as empty.
fn remove_empty_containers(root: &CstRootNode, path: &[String], original: &CstRootNode) {
    for length in (1..=path.len()).rev() {
        let Some(property) = find(root, &path[..length]) else { continue };
        let text = property.value().map(|value| value.to_string()).unwrap_or_default();
        let is_empty = matches!(text.split_whitespace().collect::<String>().as_str(), "{}" | "[]");
        if is_empty && find(original, &path[..length]).is_none() {
            property.remove();
        }
    }
}

fn parse(text: &str) -> Result<CstRootNode> {
    CstRootNode::parse(text, &SYNTAX).map_err(|error| anyhow!("line {}: {}", error.line_display(), error.kind()))
}

/// Returns the last property with this name, which is the one that editors use if a name occurs twice.
fn child(object: &CstObject, name: &str) -> Option<CstObjectProp> {
    object.properties().into_iter().rfind(|property| property.decoded_name().as_deref() == Some(name))
}

fn find(root: &CstRootNode, path: &[String]) -> Option<CstObjectProp> {
    let (name, parents) = path.split_last()?;
    let parent = parents.iter().try_fold(root.object_value()?, |object, key| child(&object, key)?.object_value())?;
    child(&parent, name)
}

fn find_or_add_property(root: &CstRootNode, path: &[String], initial: CstInputValue) -> Result<CstObjectProp> {
    let (name, parents) = path.split_last().context("the change names no key")?;
    let mut object = root.object_value_or_create().with_context(|| {
        format!("line {}: the file must hold an object", root.value().map_or(1, line_number_of_node))
    })?;
    for key in parents {
        let property = child(&object, key).unwrap_or_else(|| object.append(key, CstInputValue::Object(Vec::new())));
        object = property.object_value().ok_or_else(|| wrong_type_error(&property, "an object"))?;
    }
    Ok(child(&object, name).unwrap_or_else(|| object.append(name, initial)))
}

fn wrong_type_error(property: &CstObjectProp, expected: &str) -> anyhow::Error {
    let name = property.decoded_name().unwrap_or_default();
    anyhow!("line {}: `{name}` must be {expected}", line_number_of_node(property.clone().into()))
}

fn line_number_of_node(node: CstNode) -> usize {
    let ancestors = node.ancestors().map(CstNode::from);
    let earlier = ancestors.chain([node.clone()]).flat_map(|node| node.previous_siblings().collect::<Vec<_>>());
    earlier.map(|node| node.to_string().matches('\n').count()).sum::<usize>() + 1
}

fn input(value: &Value) -> CstInputValue {
    match value {
        Value::Null => CstInputValue::Null,
        Value::Bool(value) => CstInputValue::Bool(*value),
        Value::Number(number) => CstInputValue::Number(number.to_string()),
        Value::String(text) => CstInputValue::String(text.clone()),
        Value::Array(elements) => CstInputValue::Array(elements.iter().map(input).collect()),
        Value::Object(fields) => CstInputValue::Object(
            fields_in_output_order(fields).into_iter().map(|(key, value)| (key.clone(), input(value))).collect(),
        ),
    }
}
