//! Converts between MeshAgent's messages and ephemeral messages. The body is the JSON text, followed by the attachment.

use std::collections::BTreeMap;

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use bytes::Bytes;
use conclave_client::{Update, UpdateKind};
use conclave_proto::v1::event::Kind;
use conclave_proto::v1::{Event, Gap, Message, NewMessage};

use serde::Deserialize;
use serde_json::{Value, json};

use crate::developer::LOG_HEADER;
use crate::error::{Error, Result};

pub const JSON: &str = "application/json";
/// Header with the sender's participant name. The event itself has only the name from the sender's token.
const FROM_HEADER: &str = "meshagent-from";
/// Header with the position in the body at which the attachment starts.
const ATTACHMENT_HEADER: &str = "meshagent-attachment-offset";
/// The types with which the server reports presence. A participant that sent them could invent other participants.
const PRESENCE_TYPES: [&str; 4] =
    ["messaging.enabled", "participant.enabled", "participant.attributes", "participant.disabled"];

/// The input of `send` and `broadcast`.
#[derive(Deserialize)]
pub struct Outgoing {
    pub to_participant_id: Option<String>,
    r#type: String,
    message_json: String,
    #[serde(default)]
    attachment_base64: String,
}

/// A message for an SDK.
#[derive(Debug, PartialEq)]
pub struct Incoming {
    pub from: String,
    pub kind: String,
    pub message: Value,
    pub attachment: Bytes,
}

impl Outgoing {
    pub fn encode(self, from: &str) -> Result<NewMessage> {
        if PRESENCE_TYPES.contains(&self.r#type.as_str()) {
            return Err(Error::invalid(format!("only the server sends the type {}: use another", self.r#type)));
        }
        let mut body = self.message_json.into_bytes();
        let offset = body.len();
        BASE64_STANDARD
            .decode_vec(&self.attachment_base64, &mut body)
            .map_err(|error| Error::invalid(format!("attachment_base64 must be base64: {error}")))?;
        object(&body[..offset]).ok_or_else(|| Error::invalid("message_json must be the text of a JSON object"))?;
        let mut headers = BTreeMap::from([(FROM_HEADER.into(), from.into())]);
        let has_attachment = body.len() > offset;
        headers.extend(has_attachment.then(|| (ATTACHMENT_HEADER.into(), offset.to_string())));
        let content_type = if has_attachment { String::new() } else { JSON.into() };
        Ok(NewMessage { r#type: self.r#type, body: body.into(), content_type, headers })
    }
}

impl Incoming {
    /// Reads a message that the token with the name `sender` has sent. Returns `None` if it is not for the SDKs. A body
    /// that is not a JSON object becomes the attachment of an empty message.
    pub fn decode(sender: &str, Message { r#type: kind, body, mut headers, .. }: Message) -> Option<Incoming> {
        if headers.contains_key(LOG_HEADER) || PRESENCE_TYPES.contains(&kind.as_str()) {
            return None;
        }
        let is_own = |from: &String| from.rsplit_once('#').is_some_and(|(name, _)| name == sender);
        let from = headers.remove(FROM_HEADER).filter(is_own).unwrap_or_else(|| sender.to_owned());
        let offset = headers.get(ATTACHMENT_HEADER).and_then(|offset| offset.parse().ok()).unwrap_or(body.len());
        Some(match body.get(..offset).and_then(object) {
            Some(message) => Incoming { from, kind, message, attachment: body.slice(offset..) },
            None => Incoming { from, kind, message: json!({}), attachment: body },
        })
    }
}

/// Parses a JSON object.
pub fn object(json: &[u8]) -> Option<Value> {
    serde_json::from_slice(json).ok().filter(Value::is_object)
}

/// Returns the messages of an update, each with the name from its sender's token.
pub fn messages(update: &Update) -> Vec<(String, Message)> {
    let UpdateKind::Events(batch) = &update.kind else { return Vec::new() };
    let message = |event: Event| match event.kind? {
        Kind::Message(message) => Some((event.participant, message)),
        _ => None,
    };
    batch.events().unwrap_or_default().into_iter().filter_map(message).collect()
}

pub fn describe_gap(gap: &Gap) -> String {
    format!("{} messages or log entries were dropped, because this client read too slowly", gap.dropped_count)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sent() -> Message {
        let input = json!({"type": "chat", "message_json": r#"{"a": 1}"#, "attachment_base64": "aGk="});
        let NewMessage { r#type, body, headers, .. } = Outgoing::deserialize(input).unwrap().encode("ann#1").unwrap();
        Message { r#type, body, headers, ..Default::default() }
    }

    #[test]
    fn message_and_attachment_arrive_as_they_were_sent() {
        let expected =
            Incoming { from: "ann#1".into(), kind: "chat".into(), message: json!({"a": 1}), attachment: "hi".into() };
        assert_eq!(Incoming::decode("ann", sent()), Some(expected));
    }

    #[test]
    fn sender_can_claim_neither_another_name_nor_a_presence_change() {
        assert_eq!(Incoming::decode("an", sent()).unwrap().from, "an");
        assert_eq!(Incoming::decode("ann", Message { r#type: "participant.enabled".into(), ..sent() }), None);
    }

    #[test]
    fn body_without_an_object_before_the_offset_is_an_attachment() {
        for body in ["", "x", "plain text of some length"] {
            let incoming = Incoming::decode("ann", Message { body: body.into(), ..sent() }).unwrap();
            assert_eq!((incoming.message, incoming.attachment), (json!({}), Bytes::from(body)));
        }
    }
}
