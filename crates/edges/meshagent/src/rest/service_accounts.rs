//! Manages service accounts, which group API keys and own secrets. The account `default` always exists.

use std::collections::BTreeMap;

use conclave_auth::free_names::label_of;
use conclave_edge::{Transaction, to_json};
use futures::FutureExt;
use http::StatusCode;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};
use uuid::Uuid;

use super::{DELETE, Failure, GET, POST, PUT, Request, Result, Route, account_secrets, api_keys};
use crate::login::uuid_of;

pub const ROUTES: &[Route] = &[
    (POST, "service-accounts", "service_accounts.create", |request| create(request).boxed()),
    (GET, "service-accounts", "service_accounts.list", |request| list(request).boxed()),
    (GET, "service-accounts/by-name/{name}", "service_accounts.get", |request| find(request).boxed()),
    (GET, "service-accounts/{account}", "service_accounts.get", |request| get(request).boxed()),
    (PUT, "service-accounts/{account}", "service_accounts.update", |request| update(request).boxed()),
    (DELETE, "service-accounts/{account}", "service_accounts.delete", |request| delete(request).boxed()),
];

pub const DEFAULT: &str = "default";
const PREFIX: &str = "accounts/";
const MAX_ACCOUNTS: usize = 100;
const MAX_ACCOUNT_BYTES: usize = 8 << 10;

#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Account {
    /// The key, a dot and a random text.
    pub id: String,
    /// The part of the address before the `@`, which never changes.
    pub key: String,
    name: String,
    display_name: Option<String>,
    description: String,
    metadata: Map<String, Value>,
    annotations: BTreeMap<String, String>,
    created_at: Option<String>,
    #[serde(skip)]
    revision: u64,
}

/// Returns the account that the path names, if it has such a part.
pub async fn in_path(request: &Request) -> Result<Option<Account>> {
    if request.parameter("account").is_empty() { Ok(None) } else { named(request).await.map(Some) }
}

async fn create(request: &Request) -> Result<Value> {
    let account: Account = request.json()?;
    let wanted = if account.key.is_empty() { &account.name } else { &account.key };
    let key = label_of(&wanted.to_lowercase()).map_err(|error| Failure::invalid(format!("name {}", error.rule)))?;
    let id = format!("{key}.{}", Uuid::new_v4().simple());
    write(request, Account { id, key, created_at: Some(request.now()), ..account }).await
}

async fn list(request: &Request) -> Result<Value> {
    let filter = request.query("filter").unwrap_or_default().to_lowercase();
    let mut accounts: Vec<_> = all(request).await?.iter().map(|account| describe(request, account)).collect();
    let fields = ["id", "name", "display_name", "email"];
    accounts.retain(|account| {
        fields.iter().filter_map(|field| account[field].as_str()).any(|text| text.to_lowercase().contains(&filter))
    });
    let token = Request::keep_page(&mut accounts, request.page_size(MAX_ACCOUNTS)?, &request.page_token());
    Ok(json!({"service_accounts": accounts, "continuation_token": token}))
}

async fn find(request: &Request) -> Result<Value> {
    let name = request.parameter("name");
    let found = all(request).await?.into_iter().find(|account| account.name == name);
    Ok(describe(request, &found.ok_or_else(|| Failure::not_found("service account", name))?))
}

async fn get(request: &Request) -> Result<Value> {
    Ok(describe(request, &named(request).await?))
}

/// Keeps the fields that the request leaves out.
async fn update(request: &Request) -> Result<Value> {
    let old = named(request).await?;
    let mut fields = json!(old);
    request.json::<Map<String, Value>>()?.into_iter().for_each(|(field, value)| fields[field] = value);
    let new =
        serde_json::from_value(fields).map_err(|error| Failure::invalid(format!("the body is invalid: {error}")))?;
    write(request, Account { id: old.id, key: old.key, created_at: old.created_at, revision: old.revision, ..new })
        .await
}

/// The record goes last, so that a repetition completes an interrupted deletion.
async fn delete(request: &Request) -> Result<Value> {
    let account = named(request).await?;
    if account.id == DEFAULT {
        return Err(Failure::invalid("the account default cannot be deleted: delete its keys and secrets"));
    }
    api_keys::delete_all_of(request, &account.id).await?;
    account_secrets::delete_all(request).await?;
    let is_deleted = request.records().delete(&format!("{PREFIX}{}", account.key), account.revision).await?;
    if is_deleted { Ok(json!({})) } else { Err(Failure::changed_meanwhile()) }
}

async fn write(request: &Request, account: Account) -> Result<Value> {
    if account.name.trim().is_empty() || to_json(&account).len() > MAX_ACCOUNT_BYTES {
        return Err(Failure::invalid(format!(
            "a service account needs a name, and has at most {MAX_ACCOUNT_BYTES} bytes"
        )));
    }
    let mut others = all(request).await?;
    others.retain(|other| other.id != account.id);
    if others.iter().any(|other| other.name == account.name || other.key == account.key) {
        return Err(Failure::new(StatusCode::CONFLICT, "a service account has this name or key: choose another"));
    } else if others.len() >= MAX_ACCOUNTS {
        return Err(Failure::invalid(format!("a project has at most {MAX_ACCOUNTS} service accounts: delete some")));
    }
    let key = format!("{PREFIX}{}", account.key);
    let mut transaction = Transaction::default();
    transaction.require(&key, account.revision);
    transaction.put(&key, &account);
    request.records().commit(transaction).await?.ok_or_else(Failure::changed_meanwhile)?;
    Ok(describe(request, &account))
}

async fn named(request: &Request) -> Result<Account> {
    let id = request.parameter("account");
    let stored =
        request.records().get::<Account>(&format!("{PREFIX}{}", id.split('.').next().unwrap_or_default())).await?;
    let account = stored.map_or_else(built_in, |stored| Account { revision: stored.revision, ..stored.value });
    if account.id == id { Ok(account) } else { Err(Failure::not_found("service account", id)) }
}

async fn all(request: &Request) -> Result<Vec<Account>> {
    let mut accounts = BTreeMap::from_iter(request.records().all(PREFIX).await?);
    accounts.entry(DEFAULT.into()).or_insert_with(built_in);
    Ok(accounts.into_values().collect())
}

fn built_in() -> Account {
    Account { id: DEFAULT.into(), key: DEFAULT.into(), name: DEFAULT.into(), ..Account::default() }
}

fn describe(request: &Request, account: &Account) -> Value {
    let mut fields = json!(account);
    fields["project_id"] = uuid_of(&request.project).into();
    fields["email"] = format!("{}@service.{}.conclave.internal", account.key, request.project).into();
    fields
}
