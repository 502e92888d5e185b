//! Describes each RPC method of the public API, based on the method's options in the proto files.
//!
//! The build script generates:
//! - [`METHODS`];
//! - the implementations of [`Call`], [`Paged`] and [`Framed`];
//! - the macros `for_each_service!`, `for_each_unary!`, `for_each_stream!` and `for_each_frame!`.
//!
//! Gateways, hosts and the Rust client all use this generated code instead of keeping their own lists of methods.

use std::collections::HashMap;
use std::sync::LazyLock;

use conclave_types::FeatureLevel;
use prost::Message;

pub use crate::v1::method_rules::{Effect, Kind, Repeat, Resume, Scope};
use crate::v1::{self, client_frame, server_frame};
use crate::wire::{Fields, Value};

/// The feature level from which all hosts know the fields with `FIELD_ROLE_CONDITION`.
pub const CONDITION_LEVEL: FeatureLevel = FeatureLevel(5);

/// Properties of one RPC method, such as its gRPC path and the permission that it needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Method {
    /// Method name, such as `SendItems`.
    pub name: &'static str,
    /// gRPC path, such as `/conclave.v1.QueueService/SendItems`.
    pub path: &'static str,
    pub kind: Kind,
    pub scope: Scope,
    pub resume: Resume,
    pub effect: Effect,
    pub repeat: Repeat,
    pub is_audited: bool,
    /// The feature level that introduced the method.
    pub feature_level: FeatureLevel,
    /// Protobuf field numbers of the request id and of the at-most-once flag, if the request has these fields. A
    /// gateway uses the numbers to read both fields without decoding the whole request.
    pub request_id_field: Option<u32>,
    pub at_most_once_field: Option<u32>,
    /// Number of the request's field that needs [`CONDITION_LEVEL`] if it is set.
    pub condition_field: Option<u32>,
    /// Protobuf field number that carries the method's request and response in the frames of a session. `None` if
    /// sessions cannot call the method.
    pub frame_field: Option<u32>,
}

/// Implemented by the request message of each public RPC method.
pub trait Call: Message + Default + 'static {
    /// The response, or one element of the response stream.
    type Response: Message + Default + 'static;

    const METHOD: Method;

    /// Returns the name of the resource that the request addresses (protobuf field 1); empty if the method has no
    /// resource.
    fn resource(&self) -> &str;

    /// Returns the request id; empty if it is not set or the method has none.
    fn request_id(&self) -> &str {
        ""
    }

    /// Returns the field of the request id, if the method has one.
    fn request_id_mut(&mut self) -> Option<&mut String> {
        None
    }

    /// Changes a stream request so that it asks only for events after the given revision. Does nothing if the stream
    /// cannot replay past events.
    fn resume_after(&mut self, _revision: u64) {}
}

/// A request for one page of a list.
pub trait Paged: Call + Clone {
    fn page_token_mut(&mut self) -> &mut String;

    /// Returns an empty token for the last page.
    fn next_page_token(response: &Self::Response) -> &str;
}

/// A request that a client can also send as a frame of a session stream.
pub trait Framed: Call {
    fn into_body(self) -> client_frame::Body;

    fn reply(response: Self::Response) -> server_frame::Body;

    /// Extracts this method's response from a reply; `None` if the reply belongs to another method.
    fn response_of(reply: server_frame::Body) -> Option<Self::Response>;
}

impl Method {
    pub fn by_path(path: &str) -> Option<&'static Method> {
        static BY_PATH: LazyLock<HashMap<&str, &Method>> =
            LazyLock::new(|| METHODS.iter().map(|method| (method.path, method)).collect());
        BY_PATH.get(path).copied()
    }

    /// True if the answer to this encoded request may wait for another client.
    pub fn may_wait(&self, request: &[u8]) -> bool {
        /// Number of the field `GetEntryRequest.for_update`.
        const FOR_UPDATE: u32 = 3;
        let is_for_update = || {
            let values = Fields::of(request).flatten().filter(|(number, _)| *number == FOR_UPDATE);
            values.last().is_some_and(|(_, value)| value.flag() == Ok(true))
        };
        self.kind == Kind::Receive
            || self.name == v1::GetToolkitRequest::METHOD.name
            || (self.name == v1::GetEntryRequest::METHOD.name && is_for_update())
    }

    /// True if this encoded request sets the method's condition.
    pub fn has_condition(&self, request: &[u8]) -> bool {
        let last = |field| Fields::of(request).flatten().filter(|(number, _)| *number == field).last();
        !matches!(self.condition_field.and_then(last), None | Some((_, Value::Varint(0) | Value::Bytes([]))))
    }

    /// Returns the method with the feature level that a request with a condition needs.
    pub fn with_condition(&self) -> Method {
        Method { feature_level: self.feature_level.max(CONDITION_LEVEL), ..*self }
    }

    /// True if a bundle can hold a small request of this method that does not [wait](Self::may_wait).
    pub fn can_be_bundled(&self) -> bool {
        matches!(self.kind, Kind::Read | Kind::Write | Kind::Ephemeral) && !self.may_wait(&[])
    }

    /// Finds a method by the field number of a frame's body.
    pub fn find_by_frame_field_number(field: u32) -> Option<&'static Method> {
        METHODS.iter().find(|method| method.frame_field == Some(field))
    }
}

include!(concat!(env!("OUT_DIR"), "/methods.rs"));

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn method_properties_match_its_proto_options() {
        let expected = Method {
            name: "ReceiveItems",
            path: "/conclave.v1.QueueService/ReceiveItems",
            kind: Kind::Receive,
            scope: Scope::QueuesReceive,
            resume: Resume::Unspecified,
            effect: Effect::Change,
            repeat: Repeat::RequestId,
            is_audited: false,
            feature_level: FeatureLevel::FIRST,
            request_id_field: Some(7),
            at_most_once_field: Some(8),
            condition_field: None,
            frame_field: Some(61),
        };
        assert_eq!(Method::by_path(expected.path), Some(&expected));
        assert_eq!(Method::by_path("/conclave.v1.QueueService/Unknown"), None);
    }

    #[test]
    fn read_of_an_entry_may_wait_only_with_for_update() {
        for for_update in [false, true] {
            let request = v1::GetEntryRequest { for_update, ..Default::default() };
            assert_eq!(v1::GetEntryRequest::METHOD.may_wait(&request.encode_to_vec()), for_update);
        }
    }

    #[test]
    fn no_method_needs_a_feature_level_above_the_latest() {
        for method in METHODS {
            assert!(method.feature_level <= FeatureLevel::LATEST, "{}: raise FeatureLevel::LATEST", method.name);
        }
    }

    #[test]
    fn released_feature_levels_gain_no_method() {
        let count = |level| METHODS.iter().filter(|method| method.feature_level == FeatureLevel(level)).count();
        let released = [1, 2, 3, 4].map(count);
        assert_eq!(released, [46, 35, 169, 26], "a new method needs feature level {}", FeatureLevel::LATEST);
    }

    #[test]
    fn resumed_document_stream_does_not_create_the_document() {
        let mut request = v1::OpenDocumentRequest { create: Some(true), ..Default::default() };
        request.resume_after(7);
        assert_eq!((request.after_revision, request.create), (7, Some(false)));
    }

    #[test]
    fn revision_of_a_reply_frame_is_read_from_its_response_message() {
        let response = v1::GetQueueResponse { queue: None, revision: 9 };
        let reply = v1::GetQueueRequest::reply(response.clone());
        assert_eq!(revision_of(&reply), 9);
        assert_eq!(v1::GetRoomRequest::response_of(reply.clone()), None);
        assert_eq!(v1::GetQueueRequest::response_of(reply), Some(response));
    }
}
