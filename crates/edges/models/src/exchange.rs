//! One request or WebSocket of a client: its permissions, its lifetime, and its way to the provider.

use std::sync::Arc;
use std::time::SystemTime;

use bytes::Bytes;
use conclave_edge::work::Work;
use conclave_edge::{Body, Caller, web};
use conclave_proto::v1::CredentialKind;
use http::request::Parts;
use http::{Request, Response, StatusCode};
use parking_lot::Mutex;
use tokio::sync::OwnedSemaphorePermit;
use tokio::time::{Instant, sleep_until};

use crate::Shared;
use crate::endpoint::{Api, Endpoint, Kind};
use crate::events::within_silence_limit;
use crate::failure::Failure;
use crate::limits::{MAX_LIFETIME, MAX_MODEL_BYTES};
use crate::meter::Meter;
use crate::object::Object;
use crate::provider::Provider;

pub struct Exchange {
    pub shared: Arc<Shared>,
    pub endpoint: Endpoint,
    pub provider: Provider,
    /// The request to the provider, without its method and body.
    pub template: Request<Bytes>,
    caller: Caller,
    /// The names of the models that the caller may use. A final `*` makes a name a prefix.
    patterns: Vec<String>,
    deadline: Instant,
    _permit: OwnedSemaphorePermit,
    /// A WebSocket works only while it has an answer in progress.
    work: Arc<Mutex<Option<Work>>>,
}

impl Exchange {
    /// Checks all that the head of a request shows.
    pub async fn admit(shared: Arc<Shared>, head: &Parts) -> Result<Exchange, Failure> {
        let endpoint = Endpoint::find(&head.method, head.uri.path())?;
        let caller = match head.extensions.get::<Caller>() {
            Some(caller) => caller.clone(),
            None => shared.edge.authenticate(credential(head).unwrap_or_default()).await?,
        };
        let patterns = patterns(caller.kind, &caller.scopes)?;
        let usage = shared.edge.account_of(&caller, caller.room.as_deref().unwrap_or_default());
        usage.request("models").map_err(|error| Failure::new(StatusCode::TOO_MANY_REQUESTS, error.message))?;
        let provider = match endpoint.api {
            Api::OpenAi => shared.options.openai.clone(),
            Api::Anthropic => shared.options.anthropic.clone(),
        };
        let provider = provider.ok_or_else(|| {
            let name = endpoint.api.name();
            let remedy = format!("the operator must set gateway.{name}_key or gateway.{name}_url");
            Failure::new(StatusCode::NOT_FOUND, format!("the model proxy is off for {name}: {remedy}"))
        })?;
        let template = provider.request(&endpoint, &head.uri, &head.headers)?;
        let expiry = caller.expires.and_then(|time| SystemTime::try_from(time).ok());
        let valid_for = expiry.map_or(MAX_LIFETIME, |time| time.duration_since(shared.edge.now()).unwrap_or_default());
        let deadline = Instant::now() + valid_for.min(MAX_LIFETIME);
        let permit = shared.edge.acquire_wait_permit()?;
        let work = if matches!(endpoint.kind, Kind::Socket) {
            None
        } else {
            shared.working_rooms.begin(&shared.edge, &caller)
        };
        Ok(Exchange {
            shared,
            endpoint,
            provider,
            template,
            caller,
            patterns,
            deadline,
            _permit: permit,
            work: Arc::new(Mutex::new(work)),
        })
    }

    /// Checks that the caller may use a model. The empty name stands for a model that the proxy does not know, and
    /// needs the permission for all models of the provider.
    pub fn require_model(&self, model: &str) -> Result<(), Failure> {
        if !is_model_name(model) {
            return Err(Failure::invalid(format!("model must have at most {MAX_MODEL_BYTES} bytes of printable text")));
        }
        let name = format!("{}/{}", self.endpoint.api.name(), if model.is_empty() { "*" } else { model });
        if self.patterns.iter().any(|pattern| matches(pattern, &name)) {
            return Ok(());
        }
        let remedy = format!("it needs the scope models={name}, or that name in its grant llm.models");
        Err(Failure::new(StatusCode::FORBIDDEN, format!("the credential does not allow this model: {remedy}")))
    }

    /// Checks a request to run a model, counts it as work, and returns the model's name.
    pub fn check_request(&self, request: &Object<'_>) -> Result<String, Failure> {
        if request.is_set("background") {
            return Err(Failure::invalid(
                "background is not supported, because its tokens cannot be counted: use stream",
            ));
        }
        let model = request.text("model").unwrap_or_default();
        self.require_model(&model)?;
        *self.work.lock() = self.shared.working_rooms.begin(&self.shared.edge, &self.caller);
        Ok(model)
    }

    /// Returns a meter that adds to the usage of the caller's project.
    pub fn meter(&self, model: String) -> Meter {
        let ledger = self.shared.ledger.clone();
        let project = self.caller.project.clone();
        let api = self.endpoint.api;
        let work = self.work.clone();
        Meter::new(model, move |model, counts| {
            work.lock().take();
            ledger.add(&project, api, model, counts);
        })
    }

    /// Sends a request to the provider. Fails for the responses that only the operator can act on.
    pub async fn send(&self, request: Request<Bytes>) -> Result<Response<Body>, Failure> {
        let provider = self.endpoint.api.name();
        let (problem, setting) = match within_silence_limit(Box::pin(self.shared.outgoing.open(request))).await? {
            // Such a response quotes parts of the key, and the client would blame its own credential.
            Ok(response) if response.status() == StatusCode::UNAUTHORIZED => ("refused the operator's key", "key"),
            Ok(response) if response.status().is_redirection() => ("answered with a redirect", "url"),
            Ok(response) => return Ok(response.map(Body::new)),
            Err(error) => {
                tracing::warn!(provider, %error, "model provider did not answer");
                ("did not answer", "url")
            }
        };
        Err(Failure::of_provider(&format!("{problem}: if this persists, check gateway.{provider}_{setting}")))
    }

    /// Runs `work` until the credential ends or the gateway stops.
    pub async fn while_allowed<T>(&self, work: impl Future<Output = Result<T, Failure>>) -> Result<T, Failure> {
        tokio::select! {
            biased;
            failure = Box::pin(self.ended()) => Err(failure),
            result = work => result,
        }
    }

    /// Waits until the exchange must end, and returns the reason.
    pub async fn ended(&self) -> Failure {
        tokio::select! {
            () = self.shared.edge.closing().cancelled() => {
                Failure::new(StatusCode::SERVICE_UNAVAILABLE, "the gateway stops: send the request again")
            }
            () = sleep_until(self.deadline) => {
                let limit = MAX_LIFETIME.as_secs();
                let text = format!("the credential has expired, or {limit} s have passed: connect again");
                Failure::new(StatusCode::UNAUTHORIZED, text)
            }
            Some(failure) = self.revoked() => failure,
        }
    }

    async fn revoked(&self) -> Option<Failure> {
        let mut revocations = self.caller.revocations.clone();
        loop {
            revocations.changed().await.ok()?;
            if let Err(error) = self.caller.check().await {
                return Some(error.into());
            }
        }
    }
}

/// True if the text can be part of a usage record's key.
pub fn is_model_name(text: &str) -> bool {
    text.len() <= MAX_MODEL_BYTES && !text.contains(char::is_control)
}

fn credential(head: &Parts) -> Option<&str> {
    web::bearer(&head.headers).or_else(|| head.headers.get("x-api-key")?.to_str().ok())
}

fn patterns(kind: CredentialKind, scopes: &[String]) -> Result<Vec<String>, Failure> {
    // A participant with the scope `keys` can give a room key any scope, and could so spend the operator's money.
    if !matches!(
        kind,
        CredentialKind::Token | CredentialKind::ApiKey | CredentialKind::NarrowKey | CredentialKind::ProviderToken
    ) {
        return Err(Failure::new(StatusCode::FORBIDDEN, "the model proxy needs a participant token or an API key"));
    }
    let patterns = scopes.iter().filter_map(|scope| match scope.as_str() {
        "admin" | "models" => Some("*"),
        scope => scope.strip_prefix("models="),
    });
    let patterns: Vec<String> = patterns.map(str::to_owned).collect();
    if patterns.is_empty() {
        let text = "the credential allows no model: it needs the scope models, or the grant llm";
        return Err(Failure::new(StatusCode::FORBIDDEN, text));
    }
    Ok(patterns)
}

fn matches(pattern: &str, name: &str) -> bool {
    pattern.strip_suffix('*').map_or(pattern == name, |prefix| name.starts_with(prefix))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn models_need_their_scope_and_a_credential_that_no_participant_can_make() {
        let allowed = |kind, scope: &str| patterns(kind, &[scope.to_owned()]).unwrap_or_default();
        assert_eq!(allowed(CredentialKind::ApiKey, "admin"), ["*"]);
        assert_eq!(allowed(CredentialKind::Token, "models=openai/gpt-*"), ["openai/gpt-*"]);
        assert!(allowed(CredentialKind::Token, "files").is_empty());
        assert!(allowed(CredentialKind::RoomKey, "admin").is_empty());
    }
}
