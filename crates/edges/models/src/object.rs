//! Reads and replaces the fields of a JSON object, and leaves the bytes of all other values as they are.
//!
//! A parsed prompt could take many times the memory of its text. It would also lose the order of a schema's properties,
//! which decides the order in which a model writes them.

use std::collections::BTreeMap;

use conclave_edge::json;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde_json::json;

const MAX_FIELDS: usize = 1_024;

/// The fields of an object, each as JSON text.
#[derive(Debug, Default)]
pub struct Object<'a>(pub BTreeMap<String, &'a [u8]>);

impl<'a> Object<'a> {
    /// Returns `None` unless `text` is one object. A name may occur only once, because a provider might read another
    /// of its values than the proxy has checked.
    pub fn parse(text: &'a [u8]) -> Option<Object<'a>> {
        serde_json::from_slice::<IgnoredAny>(text).ok()?;
        let mut fields = BTreeMap::new();
        for (name, value) in json::members(text.trim_ascii())? {
            if fields.insert(serde_json::from_slice(name).ok()?, value).is_some() || fields.len() > MAX_FIELDS {
                return None;
            }
        }
        Some(Object(fields))
    }

    /// Returns a field's value, or `None` if it is missing or has another type.
    pub fn get<T: DeserializeOwned>(&self, name: &str) -> Option<T> {
        serde_json::from_slice(self.0.get(name)?).ok()
    }

    pub fn text(&self, name: &str) -> Option<String> {
        self.get(name)
    }

    /// True unless the field is missing, null or false. Some servers take other values than `true` for it.
    pub fn is_set(&self, name: &str) -> bool {
        self.0.get(name).is_some_and(|value| !matches!(*value, b"null" | b"false"))
    }

    pub fn object(&self, name: &str) -> Option<Object<'a>> {
        self.0.get(name).copied().and_then(Object::parse)
    }

    /// Returns a count, or 0 if the field is none.
    pub fn number(&self, name: &str) -> u64 {
        self.get(name).unwrap_or(0)
    }

    /// Returns the objects in a field's array.
    pub fn objects(&self, name: &str) -> impl Iterator<Item = Object<'a>> + use<'a> {
        elements(self.0.get(name).copied().unwrap_or_default()).filter_map(Object::parse)
    }

    pub fn to_vec(&self) -> Vec<u8> {
        let mut text = vec![b'{'];
        for (name, value) in &self.0 {
            let separator = if text.len() > 1 { "," } else { "" };
            text.extend_from_slice(format!("{separator}{}:", json!(name)).as_bytes());
            text.extend_from_slice(value);
        }
        text.push(b'}');
        text
    }
}

/// Returns the elements of a valid JSON array, and none for any other value.
pub fn elements(text: &[u8]) -> impl Iterator<Item = &[u8]> {
    json::elements(text).into_iter().flatten()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_keep_their_bytes() {
        let object = Object::parse(br#" {"a" : 1.50, "mod\u0065l":"m", "s": {"z":"}", "b":[]} ,"t":true} "#).unwrap();
        assert_eq!(object.text("model").as_deref(), Some("m"));
        assert_eq!(object.to_vec(), br#"{"a":1.50,"model":"m","s":{"z":"}", "b":[]},"t":true}"#);
    }

    #[test]
    fn anything_but_one_object_with_distinct_names_is_refused() {
        for text in ["", "[]", "{", "{1:2}", r#"{"a":1,}"#, r#"{"a":1}{}"#, r#"{"a":1 "b":2}"#, r#"{"a":1,"\u0061":2}"#]
        {
            assert!(Object::parse(text.as_bytes()).is_none(), "{text}");
        }
    }
}
