//! The toolkit `secrets`, which maps to the room's encrypted secrets.
//!
//! A secret belongs to the name in a token. [`store`] keeps the owners apart, [`request`] asks another participant for
//! a value, and [`oauth`] asks for an authorization.

mod oauth;
mod request;
mod store;

use bytes::Bytes;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::call::Call;
use crate::connection::Connection;
use crate::content::Content;
use crate::error::{Error, Result};
use crate::toolkits::item::BINARY;
pub use request::serve as serve_request;
use store::{Label, Secret, Store, derived_id};

/// The arguments that name a secret: by its id, or else by its name and type.
#[derive(Deserialize)]
struct Selector {
    #[serde(alias = "id")]
    secret_id: Option<String>,
    name: Option<String>,
    r#type: Option<String>,
    delegated_to: Option<String>,
    for_identity: Option<String>,
}

/// True if the call answers a request for a secret, which needs no grant. MeshAgent's tokens for users lack the grant,
/// and users are the ones who are asked.
pub fn is_answer(call: &Call) -> bool {
    call.toolkit == "secrets" && matches!(call.tool.as_str(), "provide_secret" | "provide_oauth_authorization")
}

pub async fn invoke(call: &mut Call) -> Result<Content> {
    if is_answer(call) {
        return request::provide(call);
    }
    let connection = &*call.connection;
    connection.grants.section("secrets")?;
    match call.tool.as_str() {
        "set_secret" if call.arguments.kind() != "binary" => Err(Error::invalid("the value must be a binary content")),
        "set_secret" => set(connection, call.parse()?, call.arguments.data.clone()).await,
        "get_secret" => Ok(get(connection, call.parse()?).await?.map_or_else(Content::empty, Secret::into_file)),
        "exists" => Ok(Content::json(json!({"exists": get(connection, call.parse()?).await?.is_some()}))),
        "list_secrets" => list(connection).await,
        "delete_secret" => {
            let (store, id) = call.parse::<Selector>()?.resolve(connection).await?;
            store.delete(&id).await.map(|()| Content::empty())
        }
        "request_secret" => Box::pin(request::request_secret(connection, &call.arguments)).await,
        "delete_requested_secret" => request::delete_requested(connection, call.parse()?).await,
        "request_oauth_token" => Box::pin(oauth::request_token(connection, &call.arguments)).await,
        "get_offline_oauth_token" => Box::pin(oauth::offline_token(connection, &call.arguments)).await,
        _ => Err(call.unknown_tool()),
    }
}

async fn set(connection: &Connection, selector: Selector, value: Bytes) -> Result<Content> {
    let (store, id) = selector.resolve(connection).await?;
    let name = selector.name.unwrap_or_else(|| id.clone());
    let label = Label { name, r#type: selector.r#type.unwrap_or_else(|| BINARY.into()), provided_by: None };
    store.put(&id, &label, &value, None).await.map(|_| Content::empty())
}

async fn get(connection: &Connection, selector: Selector) -> Result<Option<Secret>> {
    let (store, id) = selector.resolve(connection).await?;
    store.get(&id).await
}

async fn list(connection: &Connection) -> Result<Content> {
    let listed = Store::own(connection, None)?.list_of_owner().await?.into_iter().map(|secret| {
        json!({"id": secret.id, "name": secret.label.name, "type": secret.label.r#type, "delegated_to": secret.delegate})
    });
    Ok(Content::json(json!({"secrets": Value::from_iter(listed)})))
}

impl Selector {
    /// Returns the store and the id of the secret, which need not exist.
    async fn resolve(&self, connection: &Connection) -> Result<(Store, String)> {
        let owner = self.for_identity.as_ref().unwrap_or(&connection.caller.name);
        if *owner != connection.caller.name {
            connection.grants.require("admin", "config")?;
        }
        let store = Store::new(connection, owner, self.delegated_to.as_deref())?;
        if let Some(id) = self.secret_id.as_ref().filter(|id| !id.is_empty()) {
            return Ok((store, id.clone()));
        }
        let name = self.name.as_ref().ok_or_else(|| Error::invalid("secret_id or name is missing"))?;
        let found = store.list_of_owner().await?.into_iter().find(|secret| {
            let has_type = self.r#type.as_ref().is_none_or(|wanted| *wanted == secret.label.r#type);
            has_type && secret.label.name == *name && secret.delegate == self.delegated_to
        });
        let new_id = || derived_id("named", &[name, self.r#type.as_deref().unwrap_or(BINARY)]);
        Ok((store, found.map_or_else(new_id, |secret| secret.id)))
    }
}
