//! Fills a request message from a JSON body and from query parameters.

use bytes::Bytes;
use conclave_proto::status::ApiError;
use conclave_proto::v1::ErrorReason;
use prost_reflect::{DynamicMessage, FieldDescriptor, Kind, MessageDescriptor, ReflectMessage, Value};

use super::raw::Raw;
use super::scalar::{self, object_type};
use super::{Invalid, JSON, TEXT, content_field};

/// Maximum number of values in a body; the content of a `json` member does not count. Each value takes far more memory
/// than its shortest text.
const MAX_VALUES: usize = 50_000;
/// Maximum nesting of messages. Only a recursive message type can reach it.
const MAX_DEPTH: usize = 16;

/// Sets the fields that a JSON object names. An empty body sets none.
pub fn merge_body(message: &mut DynamicMessage, body: &str) -> Result<(), ApiError> {
    if body.trim().is_empty() {
        return Ok(());
    }
    let malformed = |error| ApiError::new(ErrorReason::Malformed, format!("the body is not JSON: {error}"));
    let body = Raw::parse(body).map_err(malformed)?;
    Reader { implies_content_types: true, ..Reader::default() }.merge(message, body)?;
    imply_mask(message, body);
    Ok(())
}

/// Sets the fields that a JSON object names. Unlike in a body, no content type and no mask is implied.
pub fn merge_json(message: &mut DynamicMessage, json: &str) -> Result<(), Invalid> {
    Reader::default().merge(message, Raw::parse(json).map_err(|error| Invalid::new(error.to_string()))?)
}

/// Lets an update without a mask change the settings that its body names. The message alone cannot tell `false` from an
/// absent field.
fn imply_mask(message: &mut DynamicMessage, body: Raw<'_>) -> Option<()> {
    let mask = message.descriptor().get_field_by_name("update_mask").filter(|mask| !message.has_field(mask))?;
    let settings = message.get_field_by_name("settings")?.as_message()?.clone();
    let (_, named) = body.members().ok()?.find(|(name, _)| name.source() == "\"settings\"")?;
    let named = named.members().ok()?.filter(|(_, value)| !value.is_null());
    let named = named.filter_map(|(name, _)| find_field(&settings.descriptor(), &name.string().ok()?).ok());
    let paths = named.chain(settings.fields().map(|(field, _)| field)).map(|field| Value::String(field.name().into()));
    message.get_field_mut(&mask).as_message_mut()?.try_set_field_by_name("paths", Value::List(paths.collect())).ok()
}

/// Sets the field that a parameter names: `pageSize`, `condition.revision` or `annotations[team]`. A list grows by one
/// element with each parameter.
pub fn merge_parameter(message: &mut DynamicMessage, name: &str, text: &str) -> Result<(), ApiError> {
    let (path, key) = match name.strip_suffix(']').and_then(|name| name.split_once('[')) {
        Some((path, key)) => (path, Some(key)),
        None => (name, None),
    };
    let path: Vec<&str> = path.splitn(MAX_DEPTH, '.').collect();
    set_at_path(message, &path, key, text).map_err(|invalid| invalid.within(name).into())
}

fn set_at_path(message: &mut DynamicMessage, path: &[&str], key: Option<&str>, text: &str) -> Result<(), Invalid> {
    let Some((name, rest)) = path.split_first() else { return Ok(()) };
    let field = find_field(&message.descriptor(), name)?;
    let kind = field.kind();
    if rest.is_empty() && key.is_none() && !field.is_list() && !field.is_map() {
        return set_once(message, &field, scalar::parse(&kind, text)?);
    }
    check_oneof(message, &field)?;
    match (message.get_field_mut(&field), rest, key, &kind) {
        (Value::Message(inner), [_, ..], _, _) => set_at_path(inner, rest, key, text)?,
        (Value::List(list), [], None, _) => list.push(scalar::parse(&kind, text)?),
        (Value::Map(map), [], Some(key), Kind::Message(entry)) => {
            let value = scalar::parse(&entry.map_entry_value_field().kind(), text)?;
            map.extend(scalar::parse(&entry.map_entry_key_field().kind(), key)?.into_map_key().map(|key| (key, value)));
        }
        _ => return Err(Invalid::new("does not fit its field; write `field`, `object.field` or `map[key]`")),
    }
    Ok(())
}

#[derive(Default)]
struct Reader {
    values: usize,
    depth: usize,
    implies_content_types: bool,
}

impl Reader {
    fn merge(&mut self, message: &mut DynamicMessage, object: Raw<'_>) -> Result<(), Invalid> {
        let mut content_type = None;
        for (name, value) in object.members()? {
            let name = name.string()?;
            let implied = self.merge_member(message, &name, value).map_err(|invalid| invalid.within(&name))?;
            content_type = content_type.or(implied);
        }
        if let Some(implied) = content_type.filter(|_| self.implies_content_types)
            && let Some(Value::String(given)) = message.get_field_by_name_mut("content_type")
            && given.is_empty()
        {
            given.push_str(implied);
        }
        Ok(())
    }

    /// Sets one field. For the members `text` and `json`, returns the content type that they imply.
    fn merge_member(
        &mut self,
        message: &mut DynamicMessage,
        name: &str,
        value: Raw<'_>,
    ) -> Result<Option<&'static str>, Invalid> {
        self.count_value()?;
        if matches!(name, TEXT | JSON)
            && let Some(field) = content_field(&message.descriptor())
        {
            let (content, content_type) = match name {
                JSON => (value.source().to_owned(), "application/json"),
                _ if value.is_null() => return Ok(None),
                _ => (value.string()?, "text/plain; charset=utf-8"),
            };
            set_once(message, &field, Value::Bytes(Bytes::from(content)))?;
            return Ok(Some(content_type));
        }
        let field = find_field(&message.descriptor(), name)?;
        let value = match field.kind() {
            _ if value.is_null() => return Ok(None),
            Kind::Message(entry) if field.is_map() => self.read_map(&entry, value)?,
            kind if field.is_list() => self.read_list(&kind, value)?,
            kind => self.read_single(&kind, value)?,
        };
        set_once(message, &field, value).map(|()| None)
    }

    fn read_list(&mut self, kind: &Kind, array: Raw<'_>) -> Result<Value, Invalid> {
        let mut list = Vec::new();
        for (index, element) in array.elements()?.enumerate() {
            self.count_value()?;
            list.push(self.read_single(kind, element).map_err(|invalid| invalid.within(&format!("[{index}]")))?);
        }
        Ok(Value::List(list))
    }

    fn read_map(&mut self, entry: &MessageDescriptor, object: Raw<'_>) -> Result<Value, Invalid> {
        let (key_kind, value_kind) = (entry.map_entry_key_field().kind(), entry.map_entry_value_field().kind());
        let mut map = std::collections::HashMap::new();
        for (name, value) in object.members()? {
            self.count_value()?;
            let name = name.string()?;
            let value = self.read_single(&value_kind, value).map_err(|invalid| invalid.within(&name))?;
            map.extend(scalar::parse(&key_kind, &name)?.into_map_key().map(|key| (key, value)));
        }
        Ok(Value::Map(map))
    }

    fn read_single(&mut self, kind: &Kind, value: Raw<'_>) -> Result<Value, Invalid> {
        match object_type(kind) {
            Some(_) if self.depth == MAX_DEPTH => Err(Invalid::new(format!("is nested more than {MAX_DEPTH} deep"))),
            Some(descriptor) => {
                let mut message = DynamicMessage::new(descriptor.clone());
                self.depth += 1;
                self.merge(&mut message, value)?;
                self.depth -= 1;
                Ok(Value::Message(message))
            }
            None if value.is_string() || *kind == Kind::String => scalar::parse(kind, &value.string()?),
            // `1234` and `true` would pass as base64.
            None if *kind == Kind::Bytes => Err(Invalid::new("must be a string in base64; send JSON as `json`")),
            None => scalar::parse(kind, value.source()),
        }
    }

    fn count_value(&mut self) -> Result<(), Invalid> {
        self.values += 1;
        if self.values > MAX_VALUES {
            return Err(Invalid::new(format!("takes the body over {MAX_VALUES} values; split the request")));
        }
        Ok(())
    }
}

fn find_field(message: &MessageDescriptor, name: &str) -> Result<FieldDescriptor, Invalid> {
    message.get_field_by_json_name(name).or_else(|| message.get_field_by_name(name)).ok_or_else(|| {
        let mut names: Vec<String> = message.fields().map(|field| field.json_name().to_owned()).collect();
        names.extend(content_field(message).map(|_| format!("and in a body {TEXT} or {JSON}")));
        Invalid::new(format!("is not a field of {}, which has: {}", message.name(), names.join(", ")))
    })
}

/// Sets a field, unless the request has already given it another value.
pub fn set_once(message: &mut DynamicMessage, field: &FieldDescriptor, value: Value) -> Result<(), Invalid> {
    check_oneof(message, field)?;
    if message.has_field(field) && *message.get_field(field) != value {
        return Err(Invalid::new(format!("gives {} a second value; give only one", field.json_name())));
    }
    message.try_set_field(field, value).map_err(|_| Invalid::new("has the wrong type"))
}

fn check_oneof(message: &DynamicMessage, field: &FieldDescriptor) -> Result<(), Invalid> {
    let Some(oneof) = field.containing_oneof() else { return Ok(()) };
    match oneof.fields().find(|other| other != field && message.has_field(other)) {
        Some(other) => Err(Invalid::new(format!("cannot be combined with {}; give only one", other.json_name()))),
        None => Ok(()),
    }
}
