//! Converts between MeshAgent's attributes, which are JSON, and a participant's attributes, which are strings.
//!
//! A string is stored as it is. Any other value is stored as JSON text, and [`MARKER`] lists its key.

use std::collections::BTreeMap;

use conclave_proto::v1::Participant;
use conclave_types::limits::{MAX_ATTRIBUTES_BYTES, MAX_LABEL_KEY_BYTES, MAX_LABELS};
use serde_json::{Map, Value, json};

use crate::error::{Error, Result, quoted};

/// The attribute of every SDK's participant: `{"messaging": ENABLED, "json": [KEY, …]}`.
const MARKER: &str = "meshagent";
/// The attribute that always holds the name from the token.
const NAME: &str = "name";

/// A participant as the SDKs see it.
#[derive(Debug, Default, PartialEq)]
pub struct Profile {
    /// True if the participant takes part in messaging. A participant of another protocol always does.
    pub enabled: bool,
    pub attributes: Map<String, Value>,
}

impl Profile {
    /// Applies the changes that are allowed, and returns the error of the first that is not. Null removes a key.
    pub fn merge(&mut self, changes: Map<String, Value>, own_name: &str) -> Result<()> {
        self.attributes.retain(|key, _| changes.get(key) != Some(&Value::Null));
        // After a reconnect the SDKs send all attributes again, also the name.
        let is_change = |(key, value): &(String, Value)| !(value.is_null() || (key == NAME && value == own_name));
        let mut result = Ok(());
        for (key, value) in changes.into_iter().filter(is_change).take(MAX_LABELS) {
            result = result.and(self.set(key, value));
        }
        result
    }

    fn set(&mut self, key: String, value: Value) -> Result<()> {
        let refused = |rule: &str| Err(Error::invalid(format!("the attribute {} was not set: {rule}", quoted(&key))));
        if key == NAME || key == MARKER {
            return refused("the server sets it; use another key");
        }
        if !(1..=MAX_LABEL_KEY_BYTES).contains(&key.len()) {
            return refused(&format!("a key must have 1 to {MAX_LABEL_KEY_BYTES} bytes"));
        }
        // The marker is longest while messaging is disabled.
        let mut changed = Profile { enabled: false, attributes: self.attributes.clone() };
        changed.attributes.insert(key.clone(), value);
        let encoded = changed.encode();
        let bytes: usize = encoded.iter().map(|(key, value)| key.len() + value.len()).sum();
        if encoded.len() > MAX_LABELS || bytes > MAX_ATTRIBUTES_BYTES {
            return refused(&format!(
                "the limit is {MAX_LABELS} keys and {MAX_ATTRIBUTES_BYTES} bytes; set some to null"
            ));
        }
        self.attributes = changed.attributes;
        Ok(())
    }

    pub fn encode(&self) -> BTreeMap<String, String> {
        let mut encoded = BTreeMap::new();
        let mut json_keys = Vec::new();
        for (key, value) in &self.attributes {
            encoded.insert(key.clone(), value.as_str().map_or_else(|| value.to_string(), str::to_owned));
            json_keys.extend((!value.is_string()).then_some(key));
        }
        encoded.insert(MARKER.into(), json!({"messaging": self.enabled, "json": json_keys}).to_string());
        encoded
    }

    pub fn of(participant: &Participant) -> Profile {
        let parse = |text: &String| serde_json::from_str::<Value>(text).ok();
        let marker = participant.attributes.get(MARKER).and_then(parse).unwrap_or_default();
        let mut attributes = Map::new();
        for (key, text) in participant.attributes.iter().filter(|(key, _)| *key != MARKER) {
            let is_json = marker["json"].as_array().is_some_and(|keys| keys.iter().any(|listed| listed == key));
            attributes.insert(key.clone(), is_json.then_some(text).and_then(parse).unwrap_or_else(|| json!(text)));
        }
        attributes.insert(NAME.into(), json!(participant.identity));
        Profile { enabled: marker["messaging"] != false, attributes }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn merge(profile: &mut Profile, changes: Value) -> Result<()> {
        profile.merge(serde_json::from_value(changes).unwrap(), "ann")
    }

    fn seen(attributes: BTreeMap<String, String>) -> (bool, Value) {
        let profile = Profile::of(&Participant { identity: "ann".into(), attributes, ..Default::default() });
        (profile.enabled, profile.attributes.into())
    }

    #[test]
    fn values_keep_their_types_and_null_removes_a_key() {
        let mut profile = Profile::default();
        merge(&mut profile, json!({"name": "ann", "text": "3", "number": 3, "old": [1]})).unwrap();
        merge(&mut profile, json!({"old": null})).unwrap();
        assert_eq!(seen(profile.encode()), (false, json!({"name": "ann", "text": "3", "number": 3})));
    }

    #[test]
    fn refused_attribute_does_not_affect_the_others() {
        for (key, value) in [("name", "bob"), ("meshagent", "x"), ("", "x"), ("large", &"x".repeat(4_096))] {
            let mut profile = Profile::default();
            assert!(merge(&mut profile, json!({key: value, "zone": 1})).unwrap_err().text.contains(&quoted(key)));
            assert_eq!(json!(profile.attributes), json!({"zone": 1}));
        }
    }

    #[test]
    fn native_participant_is_visible_under_the_name_of_its_token() {
        assert_eq!(seen([("name".into(), "bob".into())].into()), (true, json!({"name": "ann"})));
    }
}
