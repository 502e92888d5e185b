//! Makes a section of a token's `api` grant that names one right grant no other.

use serde_json::{Value, json};

/// The fields that grant a right when they are absent: the section, its switches and its lists.
const OPEN_FIELDS: &[(&str, &[&str], &[&str])] = &[
    ("rooms", &["read", "list"], &[]),
    ("queues", &["list"], &["send", "receive"]),
    ("messaging", &["broadcast", "list", "send", "read"], &[]),
    ("calls", &["serve"], &["call"]),
    ("agents", &["use_tools", "register_public_toolkit"], &[]),
];

/// Returns the grant with a denial for each such field. A section that is empty or has only `false` stays as it is.
///
/// An empty list names its right. Otherwise a list that loses its last name would grant all other rights.
pub(crate) fn with_denials(api: &Value) -> Value {
    let mut api = api.clone();
    for (name, switches, lists) in OPEN_FIELDS {
        let Some(section) = api.get_mut(name).and_then(Value::as_object_mut) else { continue };
        if section.iter().all(|(field, value)| field == "patterns" || *value == false) {
            continue;
        }
        if section.contains_key("allowed_toolkits") {
            section.entry("use_tools").or_insert(true.into());
        }
        for (fields, denial) in [(switches, json!(false)), (lists, json!([]))] {
            for field in *fields {
                section.entry(*field).or_insert_with(|| denial.clone());
            }
        }
    }
    api
}
