//! Writes a response message as one line of JSON.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use prost_reflect::{DynamicMessage, Kind, MapKey, ReflectMessage, Value};
use prost_types::{Duration, FieldMask, Timestamp};
use serde::Serialize;

use super::scalar::WellKnown;
use super::{JSON, TEXT, content_field};

/// The form in which a client wants content. Content that does not fit a form is written in the one before it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Values {
    #[default]
    Base64,
    Text,
    Json,
}

/// Appends the message to `out`. Fields with their default value are included, unless they can be absent.
pub fn append(out: &mut Vec<u8>, message: &DynamicMessage, values: Values) {
    Writer { out, values }.write_object(message);
}

struct Writer<'a> {
    out: &'a mut Vec<u8>,
    values: Values,
}

impl Writer<'_> {
    fn write_object(&mut self, message: &DynamicMessage) {
        let descriptor = message.descriptor();
        let content = if self.values == Values::Base64 { None } else { content_field(&descriptor) };
        self.out.push(b'{');
        for field in descriptor.fields().filter(|field| !field.supports_presence() || message.has_field(field)) {
            let value = message.get_field(&field);
            match value.as_bytes().filter(|_| content.as_ref() == Some(&field)).map(|bytes| str::from_utf8(bytes)) {
                Some(Ok(text)) => self.write_content(text),
                Some(Err(_)) | None => {
                    self.write_name(field.json_name());
                    self.write_value(&field.kind(), &value);
                }
            }
        }
        self.out.push(b'}');
    }

    fn write_content(&mut self, text: &str) {
        // A full parse also refuses extreme nesting and broken escapes, with which one stored value could make the
        // whole response unreadable for a client.
        if self.values == Values::Json && serde_json::from_str::<serde_json::Value>(text).is_ok() {
            self.write_name(JSON);
            // In valid JSON, a line break can only be white space. It would end a server-sent event's data.
            self.out.extend(text.bytes().filter(|byte| !matches!(byte, b'\r' | b'\n')));
        } else {
            self.write_name(TEXT);
            self.write(text);
        }
    }

    fn write_value(&mut self, kind: &Kind, value: &Value) {
        match value {
            Value::Bool(flag) => self.write(flag),
            Value::I32(number) => self.write(number),
            Value::U32(number) => self.write(number),
            // JavaScript would round a number above 2^53.
            Value::I64(number) => self.write(&number.to_string()),
            Value::U64(number) => self.write(&number.to_string()),
            Value::F32(number) => self.write_float(f64::from(*number)),
            Value::F64(number) => self.write_float(*number),
            Value::String(text) => self.write(text),
            Value::Bytes(bytes) => self.write(&BASE64_STANDARD.encode(bytes)),
            Value::EnumNumber(number) => match kind.as_enum().and_then(|values| values.get_value(*number)) {
                Some(value) => self.write(value.name()),
                None => self.write(number),
            },
            Value::Message(message) => match well_known_text(message) {
                Some(text) => self.write(&text),
                None => self.write_object(message),
            },
            Value::List(list) => {
                self.out.push(b'[');
                for element in list {
                    self.separate();
                    self.write_value(kind, element);
                }
                self.out.push(b']');
            }
            Value::Map(map) => {
                let kind = kind.as_message().map_or(Kind::String, |entry| entry.map_entry_value_field().kind());
                self.out.push(b'{');
                for (key, value) in map.iter().collect::<std::collections::BTreeMap<_, _>>() {
                    self.write_name(&key_text(key));
                    self.write_value(&kind, value);
                }
                self.out.push(b'}');
            }
        }
    }

    fn write_float(&mut self, number: f64) {
        match number {
            f64::INFINITY => self.write("Infinity"),
            f64::NEG_INFINITY => self.write("-Infinity"),
            _ if number.is_nan() => self.write("NaN"),
            _ => self.write(&number),
        }
    }

    fn write_name(&mut self, name: &str) {
        self.separate();
        self.write(name);
        self.out.push(b':');
    }

    /// Writes a comma, except before the first member or element.
    fn separate(&mut self) {
        if !matches!(self.out.last(), Some(b'{' | b'[')) {
            self.out.push(b',');
        }
    }

    fn write(&mut self, value: &(impl Serialize + ?Sized)) {
        serde_json::to_writer(&mut *self.out, value).expect("writing a string or a number to memory cannot fail");
    }
}

fn well_known_text(message: &DynamicMessage) -> Option<String> {
    Some(match WellKnown::of(&message.descriptor())? {
        WellKnown::Duration => message.transcode_to::<Duration>().ok()?.to_string(),
        WellKnown::Timestamp => message.transcode_to::<Timestamp>().ok()?.to_string(),
        WellKnown::FieldMask => message.transcode_to::<FieldMask>().ok()?.paths.join(","),
    })
}

fn key_text(key: &MapKey) -> String {
    match key {
        MapKey::Bool(key) => key.to_string(),
        MapKey::I32(key) => key.to_string(),
        MapKey::I64(key) => key.to_string(),
        MapKey::U32(key) => key.to_string(),
        MapKey::U64(key) => key.to_string(),
        MapKey::String(key) => key.clone(),
    }
}
