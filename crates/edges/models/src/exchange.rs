//! One request or WebSocket of a client: its permissions, its lifetime, and its way to the provider.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::SystemTime;

use bytes::Bytes;

use conclave_edge::{Account, Body, Caller, web};
use conclave_proto::status::ApiError;
use conclave_proto::v1::{CredentialKind, ErrorReason, GetRoomRequest};
use futures::FutureExt;
use http::request::Parts;
use http::{Request, Response, StatusCode};
use tokio::time::{Instant, sleep, sleep_until};

use crate::endpoint::{Api, Endpoint};
use crate::estimate::Forecast;
use crate::events::within_silence_limit;
use crate::failure::Failure;
use crate::limits::{MAX_LIFETIME, MAX_MODEL_BYTES};
use crate::names::Names;
use crate::object::Object;
use crate::provider::Provider;
use crate::{Shared, owners};

/// The name of a model call in quotas and in the audit.
pub const OPERATION: &str = "models";
/// The header with which a credential for several rooms says which of them a call is for.
const ROOM_HEADER: &str = "conclave-room";

/// A request to run a model that the caller may make.
pub struct Prompt {
    pub model: String,
    pub forecast: Forecast,
    pub ids: BTreeSet<String>,
}

pub struct Exchange {
    pub shared: Arc<Shared>,
    pub endpoint: Endpoint,
    pub provider: Provider,
    /// The request to the provider, without its method and body.
    pub template: Request<Bytes>,
    pub caller: Caller,
    /// Empty if the call is for no room.
    pub room: String,
    pub account: Arc<dyn Account>,
    /// The names of the models that the caller may use. A final `*` makes a name a prefix.
    patterns: Vec<String>,
    deadline: Instant,
    _permit: conclave_edge::budget::Held,
}

impl Exchange {
    /// Checks all that the head of a request shows.
    pub async fn admit(shared: Arc<Shared>, head: &Parts) -> Result<Exchange, Failure> {
        let endpoint = Endpoint::find(&head.method, head.uri.path())?;
        let caller = match head.extensions.get::<Caller>() {
            Some(caller) => caller.clone(),
            None => shared.edge.authenticate(credential(head).unwrap_or_default()).await?,
        };
        let allowed =
            patterns(caller.kind, &caller.scopes).and_then(|patterns| Ok((patterns, room_of(&caller, head)?)));
        let (patterns, room) = allowed
            .inspect_err(|failure| shared.edge.account_of(&caller, "").denied(OPERATION, "", &failure.message))?;
        let account = shared.edge.account_of(&caller, &room);
        account.request(OPERATION).map_err(over_quota)?;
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
        let permit = shared.edge.acquire_wait_permit(&caller.project, &caller.name)?;

        Ok(Exchange {
            shared,
            endpoint,
            provider,
            template,
            caller,
            patterns,
            deadline,
            _permit: permit,
            room,
            account,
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
        Err(self.deny(format!("the credential does not allow this model: {remedy}")))
    }

    /// Checks a request to run a model.
    pub async fn check_request(&self, request: &Object<'_>) -> Result<Prompt, Failure> {
        if request.is_set("background") {
            return Err(Failure::invalid(
                "background is not supported, because its tokens cannot be counted: use stream",
            ));
        }
        let model = request.text("model").unwrap_or_default();
        self.require_model(&model)?;
        Ok(Prompt {
            model,
            forecast: Forecast::of(&self.endpoint.path, request),
            ids: self.check_names(request).await?,
        })
    }

    /// Checks every model and stored object that a message names, and returns the objects' ids.
    pub async fn check_names(&self, message: &Object<'_>) -> Result<BTreeSet<String>, Failure> {
        let Names { models, ids, mut loaded, loaded_items } = Names::of(message)?;
        // The items of the Realtime API end with their socket, and are not recorded.
        loaded.extend(loaded_items.into_iter().filter(|_| !self.endpoint.is_realtime()));
        models.iter().try_for_each(|model| self.require_model(model))?;
        match owners::find_foreign(&self.shared.edge, &self.caller.project, ids.clone(), &loaded).boxed().await? {
            Some(id) => Err(self.deny(format!("the id {id:.128} is not from this project: send the content instead"))),
            None => Ok(ids),
        }
    }

    /// Checks that a credential for several rooms names an existing one, if any of its rooms has a budget. An API key
    /// with all rights is exempt, because it is the project's own.
    pub async fn require_room_under_budget(&self) -> Result<(), Failure> {
        let Exchange { shared, caller, room, account, .. } = self;
        let chooses_room = caller.room.is_none() && caller.kind != CredentialKind::ApiKey;
        if !chooses_room || !account.rooms_with_budgets().iter().any(|room| room == "*" || caller.covers(room)) {
            return Ok(());
        }
        let refusal = || self.deny(format!("rooms have budgets: name an existing room in the header {ROOM_HEADER}"));
        if room.is_empty() {
            return Err(refusal());
        }
        let request = GetRoomRequest { name: format!("rooms/{room}"), ..Default::default() };
        match Box::pin(shared.edge.own_actor(&caller.project).call(request)).await {
            Err(error) if error.reason == Some(ErrorReason::RoomNotFound) => Err(refusal()),
            found => found.map(drop).map_err(Failure::from),
        }
    }

    /// Returns an account that counts as a connection until it is dropped.
    pub fn connect(&self) -> Result<Arc<dyn Account>, Failure> {
        let account = self.shared.edge.account_of(&self.caller, &self.room);
        account.connect(OPERATION).map_err(over_quota)?;
        Ok(account)
    }

    fn deny(&self, message: String) -> Failure {
        let resource = if self.room.is_empty() { String::new() } else { format!("rooms/{}", self.room) };
        self.account.denied(OPERATION, &resource, &message);
        Failure::new(StatusCode::FORBIDDEN, message)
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
            () = self.shared.edge.closing().cancelled().then(|()| sleep(self.shared.options.drain)) => Failure::stopping(),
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

fn over_quota(error: ApiError) -> Failure {
    Failure::new(StatusCode::TOO_MANY_REQUESTS, error.message)
}

fn room_of(caller: &Caller, head: &Parts) -> Result<String, Failure> {
    let Some(named) = head.headers.get(ROOM_HEADER) else { return Ok(caller.room.clone().unwrap_or_default()) };
    let room =
        named.to_str().ok().filter(|room| room.parse::<conclave_types::RoomName>().is_ok() && caller.covers(room));
    room.map(str::to_owned).ok_or_else(|| {
        Failure::new(StatusCode::FORBIDDEN, format!("the header {ROOM_HEADER} must name a room of the credential"))
    })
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
