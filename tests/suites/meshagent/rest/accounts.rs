//! Tests that a service account gives no credential more than it had: only the project's own keys reach an account.

use anyhow::Result;
use conclave_tests::web::Web;
use conclave_workload::patience::eventually;
use serde_json::{Value, json};

use super::{project, refused, text};
use crate::meshagent::fixture::{Fixture, all_apis};

pub async fn only_full_keys_read_secrets_and_make_keys(fixture: &Fixture, api: &Web) -> Result<()> {
    let id = text(&api.call("POST", "/service-accounts", &json!({"name": "clerk"})).await?["id"])?;
    let account = format!("/service-accounts/{id}");
    let created = api.call("POST", &format!("{account}/secrets"), &json!({"name": "word"})).await?;
    let secret = format!("{account}/secrets/{}", text(&created["id"])?);
    api.call("POST", &format!("{secret}/versions"), &json!({"value_base64": "YQ=="})).await?;
    let read = format!("{secret}?include_value=true");
    assert_eq!(api.get(&read).await?["value_base64"], "YQ==");

    let narrow = fixture.manage(&["keys", "create", "--scope=admin", "--scope=secrets", "--scope=keys"])?;
    for credential in [narrow, fixture.token("ann", all_apis())?] {
        let lesser = project(&fixture.cluster.address(), "default", &credential);
        let line = format!("GET {read}");
        eventually("a gateway that knows the key", || refused(&lesser, &line, Value::Null, 403, "API key")).await?;
        refused(&lesser, &format!("POST {account}/api-keys"), json!({"name": "a"}), 403, "API key").await?;
    }

    // No role can limit an account's keys, so none is accepted.
    let grant = json!({"subject": {"type": "service_account", "id": id}, "roles": ["viewer"]});
    let room = text(&api.get("/rooms/lab").await?["id"])?;
    refused(api, &format!("POST /iam/room/{room}/policy:grant"), grant.clone(), 400, "only users").await?;
    for resource in ["project/default".to_owned(), format!("service_account/{id}")] {
        refused(api, &format!("POST /iam/{resource}/policy:grant"), grant.clone(), 404, "").await?;
    }
    api.call("DELETE", &account, &Value::Null).await.map(drop)
}
