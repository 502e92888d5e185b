//! Implements `conclave token …`.

use anyhow::{Context, Result};
use conclave_auth::token::Unverified;
use conclave_auth::{AccessibleRooms, NewTokenContents, Rights, TokenId};
use conclave_cluster::{ClusterTable, ClusterToken};
use conclave_proto::v1;
use conclave_types::{Clock, ProjectId};
use serde_json::{Value, json};

use super::access_output::{self, optional, time};
use super::credential::{self, ProjectClient};
use super::operator::{start_operator_client, table};
use super::{notices, print};
use crate::flags::{CreateToken, InspectToken, Output, RestoreToken, RevokeToken, TokenCommand};
use crate::system_clock::SystemClock;

pub async fn run(command: TokenCommand) -> Result<()> {
    match command {
        TokenCommand::Create(arguments) => create(&arguments).await,
        TokenCommand::Revoke(arguments) => revoke(*arguments).await,
        TokenCommand::Restore(arguments) => restore(*arguments).await,
        TokenCommand::Inspect(arguments) => inspect(&arguments).await,
    }
}

/// Creates a participant token for `project`. Signs it with the key that the holder of the cluster token (the operator)
/// uses, so no API key is needed.
pub fn create_signed_token(
    table: &ClusterTable,
    cluster_token: &ClusterToken,
    project: &ProjectId,
    spec: &NewTokenContents,
) -> Result<String> {
    let key = conclave_access::signing_key_for_operator(table, cluster_token, project)
        .map_err(|error| anyhow::anyhow!(error.message))?;
    let now = conclave_access::issue_time(table, project, &spec.rooms, SystemClock::new().wall());
    Ok(conclave_auth::mint(&key, spec, now))
}

async fn create(create: &CreateToken) -> Result<()> {
    let scopes = if create.scopes.is_empty() { Rights::admin().to_scopes() } else { create.scopes.clone() };
    let token = match &create.api_key {
        Some(key) => sign_with_api_key(create, scopes, &key.0).await?,
        None => sign_with_cluster_token(create, &scopes).await?,
    };
    notices::report_scopes(&create.scopes);
    if create.client.output == Output::Table {
        return print::line(&token);
    }
    let expires = Unverified::read(&token).context("the new token is not a JWT")?.expires;
    let expire_time = prost_types::Timestamp { seconds: i64::try_from(expires.0 / 1_000)?, nanos: 0 };
    let id = TokenId::of(&token).to_string();
    print::text(&print::document(&json!({"token": token, "token_id": id, "expire_time": time(Some(expire_time))}))?)
}

async fn sign_with_api_key(create: &CreateToken, scopes: Vec<String>, key: &str) -> Result<String> {
    let project = ProjectClient::connect_with_api_key(&create.client, key, create.project.as_ref()).await?;
    let request = v1::CreateTokenRequest {
        parent: project.name,
        participant: create.name.to_string(),
        room: create.room.as_ref().map(ToString::to_string).unwrap_or_default(),
        role: create.role.to_string(),
        scopes,
        ttl: Some(create.expires.try_into()?),
    };
    Ok(project.client.create_token(request).await?.token)
}

async fn sign_with_cluster_token(create: &CreateToken, scopes: &[String]) -> Result<String> {
    let spec = NewTokenContents {
        participant: create.name.clone(),
        role: create.role,
        rooms: create.room.clone().unwrap_or(AccessibleRooms::All),
        rights: Rights::from_scopes(scopes)?,
        lifetime: create.expires,
    };
    let project = create.project.as_ref().context("no project: give --project")?;
    let client = start_operator_client(&create.operator)?;
    let table = table(&client).await?;
    client.shutdown().await;
    create_signed_token(&table, client.meta_client().cluster_token(), project, &spec)
}

async fn revoke(revoke: RevokeToken) -> Result<()> {
    let token = credential::read(&revoke.revoked)?.unwrap_or_default();
    let project = ProjectClient::connect(&revoke.flags).await?;
    let request = v1::RevokeTokenRequest {
        parent: project.name.clone(),
        token,
        token_id: revoke.id.unwrap_or_default(),
        expire_time: revoke.expire_time,
        keep_made: revoke.keep_made,
    };
    let revoked = project.client.revoke_token(request).await?.revoked.context("the answer has no token")?;
    notices::report_implied_project(&revoke.flags, &project.name);
    super::made::report(&project.client, &project.name, format!("tokens/{}", revoked.token_id), None).await;
    if revoked.expire_time.is_none() {
        eprintln!(
            "notice: this revocation counts towards the project's limit until `conclave token restore` removes it; \
             with --id, give --expire-time if the token expires"
        );
    }
    let record = vec![json!(revoked.token_id), time(revoked.expire_time)];
    access_output::one(revoke.flags.client.output, &["token_id", "expire_time"], record)
}

async fn restore(restore: RestoreToken) -> Result<()> {
    let project = ProjectClient::connect(&restore.flags).await?;
    let request = v1::RestoreTokenRequest { parent: project.name.clone(), token_id: restore.id.clone() };
    let existed = project.client.restore_token(request).await?.existed;
    notices::report_implied_project(&restore.flags, &project.name);
    access_output::one(restore.flags.client.output, &["token_id", "restored"], vec![json!(restore.id), json!(existed)])
}

async fn inspect(inspect: &InspectToken) -> Result<()> {
    let client = match credential::read(&inspect.inspected)? {
        Some(inspected) => credential::connect(&inspect.client, &inspected).await?,
        None => inspect.client.connect().await?,
    };
    access_output::fields(inspect.client.output, &describe(&credential::caller(&client).await?))
}

fn describe(caller: &v1::Caller) -> [(&'static str, Value); 10] {
    let kind = caller.credential().as_str_name().trim_start_matches("CREDENTIAL_KIND_").to_lowercase();
    [
        ("credential", json!(kind)),
        ("project", optional(caller.project.trim_start_matches("projects/"))),
        ("participant", optional(&caller.participant)),
        ("role", optional(&caller.role)),
        ("room", optional(caller.room.trim_start_matches("rooms/"))),
        ("scopes", json!(caller.scopes)),
        ("expire_time", time(caller.expire_time)),
        ("source", optional(&caller.source)),
        ("token_id", optional(&caller.token_id)),
        ("operator", json!(caller.operator)),
    ]
}
