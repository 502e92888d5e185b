//! Authenticates a REST request, and gives handlers its parts.

use std::ops::RangeInclusive;
use std::sync::Arc;

use axum::extract::{self, RawPathParams};
use bytes::Bytes;
use conclave_edge::{Actor, Body, Caller, web};
use conclave_proto::v1::{CredentialKind, Room};
use http::StatusCode;
use http::request::Parts;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::{Failure, Result};
use crate::Shared;
use crate::aliases::Directory;
use crate::login::Account;
use crate::records::Records;

const MAX_BODY_BYTES: usize = 512 << 10;
const MAX_PAGE_SIZE: usize = 1_000;
/// The labels of the calls that also take the token of an identity provider. Their handlers ask for [`Request::person`].
const FOR_PEOPLE: [&str; 2] = ["rooms.connect", "room_grants.of_user"];

/// A request whose caller may manage `project`.
pub struct Request {
    pub shared: Arc<Shared>,
    pub account: Account,
    /// The native name of the project in the path, or else of the caller's project.
    pub project: String,
    head: Parts,
    parameters: RawPathParams,
    body: Bytes,
}

impl Request {
    pub async fn accept(
        label: &str,
        shared: Arc<Shared>,
        parameters: RawPathParams,
        request: extract::Request,
    ) -> Result<Request> {
        let (head, body) = request.into_parts();
        // The body comes first, so that a client cannot delay a request until after its key was revoked.
        let body = web::read_body(Body::new(body), MAX_BODY_BYTES).await?;
        let remedy = "this call needs an API key: set MESHAGENT_API_KEY, or run `meshagent auth login`";
        // The command line sends Python's `None` if it has no credential.
        let credential = web::bearer(&head.headers).filter(|credential| *credential != "None");
        let credential = credential.ok_or_else(|| Failure::new(StatusCode::UNAUTHORIZED, remedy))?;
        let account = Account::verify(&shared.edge, credential).await?;
        let is_personal = account.caller.kind == CredentialKind::ProviderToken && FOR_PEOPLE.contains(&label);
        if account.caller.kind != CredentialKind::ApiKey && !is_personal {
            return Err(Failure::new(StatusCode::FORBIDDEN, remedy));
        }
        let project = account.project(find(&parameters, "project").unwrap_or(&account.caller.project)).await?;
        Ok(Request { shared, account, project, head, parameters, body })
    }

    /// Returns the caller if it may use only its own room grants.
    pub fn person(&self) -> Option<&Caller> {
        Some(&self.account.caller).filter(|caller| caller.kind != CredentialKind::ApiKey)
    }

    /// Cuts a list down to the page that the token names, and returns the next token. Its items have an `id`.
    pub fn keep_page(items: &mut Vec<Value>, size: usize, token: &str) -> Value {
        items.retain(|item| item["id"].as_str() > Some(token));
        items.sort_by(|one, other| one["id"].as_str().cmp(&other["id"].as_str()));
        let next = if items.len() > size { items[size - 1]["id"].clone() } else { Value::Null };
        items.truncate(size);
        next
    }

    pub fn has_header(&self, name: &str) -> bool {
        self.head.headers.contains_key(name)
    }

    /// Returns the time in the form of RFC 3339.
    pub fn now(&self) -> String {
        conclave_proto::time::timestamp(conclave_types::Timestamp(self.shared.edge.now_ms())).to_string()
    }

    /// Returns a parameter of the route's path.
    pub fn parameter(&self, name: &str) -> &str {
        find(&self.parameters, name).unwrap_or_default()
    }

    pub fn query(&self, name: &str) -> Option<String> {
        web::query(&self.head.uri, name)
    }

    /// Returns a number from the query.
    pub fn number(&self, name: &str, range: RangeInclusive<usize>) -> Result<Option<usize>> {
        let Some(text) = self.query(name) else { return Ok(None) };
        let invalid = || Failure::invalid(format!("{name} must be a number from {} to {}", range.start(), range.end()));
        text.parse::<usize>().ok().filter(|number| range.contains(number)).map(Some).ok_or_else(invalid)
    }

    /// Returns `page_size`, or `limit` as older clients call it.
    pub fn page_size(&self, default: usize) -> Result<usize> {
        let limit = self.number("limit", 1..=MAX_PAGE_SIZE)?;
        Ok(self.number("page_size", 1..=MAX_PAGE_SIZE)?.or(limit).unwrap_or(default))
    }

    pub fn page_token(&self) -> String {
        self.query("continuation_token").unwrap_or_default()
    }

    /// Reads the body. An empty one counts as an empty object.
    pub fn json<T: DeserializeOwned>(&self) -> Result<T> {
        let body: &[u8] = if self.body.is_empty() { b"{}" } else { &self.body[..] };
        let invalid = |error: serde_json::Error| format!("the body is invalid: {:.300}", error.to_string());
        serde_json::from_slice(body).map_err(invalid).map_err(Failure::invalid)
    }

    /// Returns the address under which the client reached the edge.
    pub fn base_url(&self) -> String {
        web::base_url(&self.head, self.shared.edge.tls()) + "/meshagent"
    }

    /// Acts in the caller's name, in all rooms of the project.
    pub fn actor(&self) -> Actor {
        self.shared.edge.actor(&self.project, &self.account.caller.name)
    }

    pub fn directory(&self) -> Directory {
        Directory(self.actor())
    }

    pub fn records(&self) -> Records {
        Records::of(&self.shared.edge, &self.project)
    }

    /// Returns the room whose MeshAgent name is the parameter `room`.
    pub async fn room(&self) -> Result<Room> {
        let name = self.parameter("room");
        self.directory().find(name).await?.ok_or_else(|| Failure::not_found("room", name))
    }
}

fn find<'a>(parameters: &'a RawPathParams, name: &str) -> Option<&'a str> {
    parameters.iter().find(|(key, _)| *key == name).map(|(_, value)| value)
}
