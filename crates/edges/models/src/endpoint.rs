//! Lists the parts of the providers' APIs that the proxy serves.
//!
//! All projects share the operator's account. So the list has nothing that shows or changes what that account stores,
//! such as files and batches.

use http::{Method, StatusCode};

use crate::failure::Failure;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Api {
    OpenAi,
    Anthropic,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// Runs a model.
    Generation,
    /// Counts the tokens of a prompt, and uses none.
    Estimate,
    /// Describes the provider's models.
    Catalog,
    /// Runs a model over a WebSocket.
    Socket,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Endpoint {
    pub api: Api,
    pub kind: Kind,
    /// The path after `/v1/`.
    pub path: String,
}

impl Api {
    /// Returns the name in paths, scopes, settings and usage records.
    pub fn name(self) -> &'static str {
        match self {
            Api::OpenAi => "openai",
            Api::Anthropic => "anthropic",
        }
    }
}

impl Endpoint {
    pub fn is_realtime(&self) -> bool {
        self.path == "realtime"
    }

    pub fn find(method: &Method, path: &str) -> Result<Endpoint, Failure> {
        let found = [Api::OpenAi, Api::Anthropic].into_iter().find_map(|api| {
            let path = path.strip_prefix("/models/")?.strip_prefix(api.name())?.strip_prefix("/v1/")?;
            Some(Endpoint { api, kind: kind_of(api, method, path)?, path: path.to_owned() })
        });
        let text = "the model proxy does not serve this method and path: docs/models.md lists those that it serves";
        found.ok_or_else(|| Failure::new(StatusCode::NOT_FOUND, text))
    }
}

fn kind_of(api: Api, method: &Method, path: &str) -> Option<Kind> {
    Some(match (api, method.as_str(), path) {
        (Api::OpenAi, "POST", "responses" | "responses/compact" | "chat/completions" | "embeddings")
        | (Api::OpenAi, "POST", "audio/speech" | "audio/transcriptions" | "audio/translations")
        | (Api::OpenAi, "POST", "images/generations" | "images/edits" | "images/variations")
        | (Api::Anthropic, "POST", "messages" | "complete") => Kind::Generation,
        (Api::OpenAi, "POST", "responses/input_tokens") | (Api::Anthropic, "POST", "messages/count_tokens") => {
            Kind::Estimate
        }
        (Api::OpenAi, "GET", "responses" | "realtime") => Kind::Socket,
        (_, "GET", path) if path == "models" || path.strip_prefix("models/").is_some_and(is_plain) => Kind::Catalog,
        _ => return None,
    })
}

/// True if no server can read the segment as a way to another path.
fn is_plain(segment: &str) -> bool {
    segment.starts_with(|first: char| first.is_ascii_alphanumeric())
        && segment.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.:".contains(&byte))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stored_objects_of_the_operators_account_are_out_of_reach() {
        let kind = |method: Method, path: &str| Endpoint::find(&method, &format!("/models/{path}")).map(|end| end.kind);
        assert_eq!(kind(Method::GET, "openai/v1/models/gpt-5.4"), Ok(Kind::Catalog));
        assert_eq!(kind(Method::POST, "anthropic/v1/messages"), Ok(Kind::Generation));
        for path in
            ["files", "chat/completions", "responses/resp_1", "models/..", "models/a/../../files", "models/a%2f"]
        {
            assert!(kind(Method::GET, &format!("openai/v1/{path}")).is_err(), "{path}");
        }
        assert!(kind(Method::DELETE, "openai/v1/models/tuned").is_err());
        assert!(kind(Method::GET, "anthropic/v1/messages/batches").is_err());
    }
}
