//! A test cluster whose project `default` accepts the tokens of a running OIDC identity provider.

use std::path::Path;
use std::time::SystemTime;

use anyhow::{Context, Result};
use conclave_client::Client;
use conclave_proto::v1::{
    Caller, ClaimCondition, ErrorReason, GetCallerRequest, IdentityProvider, IdentityRule, PutIdentityProviderRequest,
};
use conclave_tests::cluster::{CLUSTER_TOKEN, Cluster};
use conclave_types::Timestamp;
use serde_json::json;

use crate::oidc::provider::{AUDIENCE, CLIENT_ID, Provider};

pub const PROJECT: &str = "projects/default";
/// Resource name of the identity provider that is configured to accept OAuth access tokens.
pub const SERVICES: &str = "projects/default/identityProviders/services";
/// Resource name of the identity provider that is configured to accept OIDC ID tokens.
pub const PEOPLE: &str = "projects/default/identityProviders/people";
pub const ROOM: &str = "rooms/lobby";

pub struct Fixture {
    pub cluster: Cluster,
    pub provider: Provider,
    pub operator: Client,
}

impl Fixture {
    pub async fn start(packages: &Path) -> Result<Fixture> {
        let provider = Provider::start(packages).await?;
        let ca_file = provider.ca_file.path().display().to_string();
        let cluster = Cluster::start_with(1, 1, &[("SSL_CERT_FILE", &ca_file)]).await?;
        cluster.wait_for_latest_feature_level().await?;
        cluster.client_with_room("owner", "lobby").await?;
        let now = Timestamp(SystemTime::now().duration_since(SystemTime::UNIX_EPOCH)?.as_millis().try_into()?);
        let table = cluster.table().await?;
        let token = conclave_access::operator_token(&table, &CLUSTER_TOKEN.parse()?, now);
        let operator = Client::connect(&cluster.address(), &token).await?;
        for settings in [services(&provider.issuer), people(&provider.issuer)] {
            let request = PutIdentityProviderRequest {
                name: settings.name.clone(),
                identity_provider: Some(settings),
                etag: String::new(),
            };
            // Retry, because the gateway may learn of the cluster's new feature level a moment after the hosts.
            let put = || async { Ok(operator.put_identity_provider(request.clone()).await?) };
            conclave_workload::patience::eventually("a stored provider", put).await?;
        }
        Ok(Fixture { cluster, provider, operator })
    }

    /// Returns an access token for a member of the group `staff`. The identity provider [`SERVICES`] has a rule that
    /// accepts such tokens.
    pub async fn staff_token(&mut self, algorithm: &str, subject: &str) -> Result<String> {
        self.provider.access_token(algorithm, json!({"sub": subject, "groups": ["staff"]})).await
    }

    pub async fn client(&self, token: &str) -> Result<Client> {
        Ok(Client::connect(&self.cluster.address(), token).await?)
    }

    pub async fn caller(&self, token: &str) -> Result<Caller> {
        self.client(token).await?.get_caller(GetCallerRequest {}).await?.caller.context("no caller")
    }

    /// Returns the reason for which the gateway refuses the token, or `None` if the gateway accepts the token.
    pub async fn refusal(&self, token: &str) -> Result<Option<ErrorReason>> {
        match self.client(token).await?.get_caller(GetCallerRequest {}).await {
            Ok(_) => Ok(None),
            Err(error) => Ok(Some(error.reason.ok_or(error)?)),
        }
    }
}

fn services(issuer: &str) -> IdentityProvider {
    let condition = |claim: &str, value: &str| ClaimCondition { claim: claim.into(), value: value.into() };
    let rule = IdentityRule {
        conditions: vec![condition("scope", "rooms"), condition("groups", "staff")],
        room: "lobby".into(),
        role: "agent".into(),
        scopes: vec!["rooms.read".into(), "messaging.read".into()],
        ..Default::default()
    };
    IdentityProvider {
        name: SERVICES.into(),
        issuer: issuer.into(),
        audience: AUDIENCE.into(),
        participant_prefix: "sso:".into(),
        rules: vec![rule],
        ..Default::default()
    }
}

fn people(issuer: &str) -> IdentityProvider {
    IdentityProvider {
        name: PEOPLE.into(),
        issuer: issuer.into(),
        audience: CLIENT_ID.into(),
        participant_claim: "email".into(),
        rules: vec![IdentityRule { scopes: vec!["rooms.read".into()], ..Default::default() }],
        ..Default::default()
    }
}
