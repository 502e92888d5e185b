//! Follows a path into the room, and converts no more than the expression needs of the place where the path ends.

use std::collections::HashMap;

use cel::ExecutionError;
use cel::common::types::{CelBool, CelInt, CelList, CelMap};
use cel::common::value::CowVal;
use serde_json::Value;

use super::functions::{Arguments, Outcome};
use super::values::{Converted, as_number, as_text, from_json, from_text, key, to_json};
use super::{Node, Source};

enum Place<'a> {
    Folder(&'a [&'a str]),
    Json(&'a Value),
}

pub fn value<'b, 'v>(source: &dyn Source, path: Arguments<'b, 'v>) -> Outcome<'b, 'v> {
    follow(source, &path, &|place| convert(source, place))
}

/// Returns the range of a loop: a list, or the sorted keys of a map.
pub fn items<'b, 'v>(source: &dyn Source, path: Arguments<'b, 'v>) -> Outcome<'b, 'v> {
    let list = |names: &mut dyn Iterator<Item = &String>| -> Converted {
        let names: Result<Vec<_>, _> = names.map(|name| from_text(name, source.meter())).collect();
        Ok(Box::new(CelList::from(names?)))
    };
    follow(source, &path, &|place| match place {
        Place::Folder(folder) => list(&mut source.names(folder).iter()),
        Place::Json(Value::Object(members)) => list(&mut members.keys()),
        place => convert(source, place),
    })
}

pub fn size<'b, 'v>(source: &dyn Source, path: Arguments<'b, 'v>) -> Outcome<'b, 'v> {
    follow(source, &path, &|place| {
        let size = match place {
            Place::Folder(folder) => source.names(folder).len(),
            Place::Json(Value::Object(members)) => members.len(),
            Place::Json(Value::Array(items)) => items.len(),
            place => {
                as_text(&*convert(source, place)?).ok_or_else(|| needs("size", "a text, list or map"))?.chars().count()
            }
        };
        Ok(Box::new(CelInt::from(size as i64)))
    })
}

pub fn exists<'b, 'v>(source: &dyn Source, path: Arguments<'b, 'v>) -> Outcome<'b, 'v> {
    Ok(CowVal::owned(CelBool::from(is_present(source, &path))))
}

/// Takes a path followed by an item, and computes `item in path`.
pub fn contains<'b, 'v>(source: &dyn Source, arguments: Arguments<'b, 'v>) -> Outcome<'b, 'v> {
    let (item, path) = arguments.split_last().ok_or(ExecutionError::MissingArgumentOrTarget)?;
    follow(source, path, &|place| {
        Ok(Box::new(CelBool::from(match place {
            Place::Folder(_) | Place::Json(Value::Object(_)) => is_present(source, &arguments),
            place => {
                convert(source, place)?.as_container().ok_or_else(|| needs("in", "a list or map"))?.contains(&**item)?
            }
        })))
    })
}

/// An empty folder can be read, but does not count as present.
fn is_present(source: &dyn Source, path: &[CowVal]) -> bool {
    let found = follow(source, path, &|place| match place {
        Place::Folder(folder) if source.names(folder).is_empty() => Err(ExecutionError::no_such_key("")),
        _ => Ok(Box::new(CelBool::from(true))),
    });
    found.is_ok()
}

fn follow<'b, 'v>(source: &dyn Source, path: &[CowVal], finish: &dyn Fn(Place) -> Converted) -> Outcome<'b, 'v> {
    let mut folder = Vec::new();
    let mut indexes = path.iter();
    while let Some(index) = indexes.next() {
        folder.push(as_text(&**index).ok_or_else(|| missing(index))?);
        if let Node::Json(json) = source.node(&folder).ok_or_else(|| missing(index))? {
            let end = indexes.try_fold(&*json, |value, index| member(value, index).ok_or_else(|| missing(index)))?;
            return Ok(CowVal::Owned(finish(Place::Json(end))?));
        }
    }
    Ok(CowVal::Owned(finish(Place::Folder(&folder))?))
}

fn member<'a>(value: &'a Value, index: &CowVal) -> Option<&'a Value> {
    match value {
        Value::Array(items) => items.get(as_number(&**index).filter(|at| *at >= 0.0 && at.fract() == 0.0)? as usize),
        value => value.get(as_text(&**index)?),
    }
}

fn convert(source: &dyn Source, place: Place) -> Converted {
    let folder = match place {
        Place::Json(value) => return from_json(value, source.meter()),
        Place::Folder(folder) => folder,
    };
    let mut members = HashMap::new();
    for name in source.names(folder) {
        let path = [folder, &[name.as_str()]].concat();
        let value = match source.node(&path) {
            Some(Node::Folder) => convert(source, Place::Folder(&path))?,
            Some(Node::Json(value)) => from_json(&value, source.meter())?,
            None => continue,
        };
        members.insert(key(&name, source.meter())?, value);
    }
    Ok(Box::new(CelMap::from(members)))
}

fn missing(index: &CowVal) -> ExecutionError {
    match as_text(&**index) {
        Some(name) => ExecutionError::no_such_key(name),
        None => ExecutionError::no_such_key(&to_json(&**index, 0).unwrap_or_default().to_string()),
    }
}

fn needs(function: &str, operand: &str) -> ExecutionError {
    ExecutionError::function_error(function, format!("it needs {operand}"))
}
