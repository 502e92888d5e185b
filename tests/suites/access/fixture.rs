//! Fixture of the access tests: a cluster with two gateways and two projects.

use std::fmt::Debug;
use std::net::TcpListener;
use std::time::{SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result, bail, ensure};
use conclave_client::{Client, ClientError};
use conclave_proto::v1::*;
use conclave_tests::cluster::{CLUSTER_TOKEN, Cluster, Gateway};
use conclave_tests::raw::RawClient;
use conclave_types::Timestamp;
use conclave_workload::patience::eventually;

/// The value of `--token-audience`.
pub const AUDIENCE: &str = "access-tests";
pub const PROJECT_ID: &str = "acme";
pub const PROJECT: &str = "projects/acme";
pub const OTHER_PROJECT: &str = "projects/rival";

/// A test cluster with a second gateway, `managing_gateway`. The tests change projects through that gateway, and use
/// credentials on the cluster's first gateway.
pub struct Fixture {
    pub cluster: Cluster,
    managing_gateway: Gateway,
    pub operator_token: String,
    /// An API key of [`PROJECT`].
    pub key: String,
    /// An API key of [`OTHER_PROJECT`].
    pub other_key: String,
    /// Listener whose only purpose is to reserve a port. The tests' identity providers have that port in their issuer
    /// URL. No test presents a token from that issuer.
    issuer: TcpListener,
}

impl Fixture {
    pub async fn start(hosts: usize) -> Result<Fixture> {
        Fixture::start_with(hosts, &[]).await
    }

    /// Sets further environment variables for the hosts and the first gateway.
    pub async fn start_with(hosts: usize, environment: &[(&str, &str)]) -> Result<Fixture> {
        let usual = [
            ("CONCLAVE_GATEWAY_TOKEN_AUDIENCE", AUDIENCE),
            ("CONCLAVE_GATEWAY_ROUTE_DOMAINS", "*.routes.test"),
            ("CONCLAVE_GATEWAY_MAIL_DOMAINS", "rooms.test"),
        ];
        let cluster = Cluster::start_with(hosts, 2, &[&usual[..], environment].concat()).await?;
        let managing_gateway = cluster.start_extra_gateway()?;
        cluster.wait_for_latest_feature_level().await?;
        let table = cluster.table().await?;
        let operator_token = conclave_access::operator_token(&table, &CLUSTER_TOKEN.parse()?, now()?);
        let operator = connect_once_credential_is_accepted(&managing_gateway.address, &operator_token).await?;
        let key = create_project_with_key(&operator, PROJECT).await?;
        let other_key = create_project_with_key(&operator, OTHER_PROJECT).await?;
        let issuer = TcpListener::bind("127.0.0.1:0")?;
        let fixture = Fixture { cluster, managing_gateway, operator_token, key, other_key, issuer };
        fixture.wait_until_serving().await?;
        Ok(fixture)
    }

    /// Kills all hosts and gateways, and starts them again.
    pub async fn restart_all_processes(&mut self) -> Result<()> {
        let hosts: Vec<usize> = (0..self.cluster.hosts()).collect();
        self.cluster.kill_hosts(&hosts)?;
        self.cluster.restart_gateway()?;
        self.managing_gateway = self.cluster.start_extra_gateway()?;
        for host in hosts {
            self.cluster.start_host(host)?;
        }
        self.wait_until_serving().await
    }

    /// Waits until both gateways can read from every shard and change the cluster table.
    pub async fn wait_until_serving(&self) -> Result<()> {
        for client in [self.manager(&self.other_key).await?, self.user(&self.other_key).await?] {
            eventually("leaders of all Raft groups", || async {
                client.list_rooms(ListRoomsRequest::default()).await?;
                let revoke = request!(RevokeParticipantRequest { parent: OTHER_PROJECT, participant: "probe" });
                client.revoke_participant(revoke).await?;
                let restore = request!(RestoreParticipantRequest { parent: OTHER_PROJECT, participant: "probe" });
                client.restore_participant(restore).await?;
                Ok(())
            })
            .await?;
        }
        Ok(())
    }

    /// Returns a client of the gateway that the tests use for management calls. Waits until that gateway accepts the
    /// credential.
    pub async fn manager(&self, credential: &str) -> Result<Client> {
        connect_once_credential_is_accepted(&self.managing_gateway.address, credential).await
    }

    /// Connects to the cluster's first gateway (not `managing_gateway`), and waits until that gateway accepts the
    /// credential.
    pub async fn user(&self, credential: &str) -> Result<Client> {
        connect_once_credential_is_accepted(&self.cluster.address(), credential).await
    }

    /// Connects to the cluster's own gateway, without a credential.
    pub async fn raw(&self) -> Result<RawClient> {
        RawClient::connect(&self.cluster.address()).await
    }

    /// Calls `GetCaller` once on the cluster's first gateway (not `managing_gateway`).
    pub async fn caller(&self, credential: &str) -> Result<Caller, ClientError> {
        let client = Client::connect(&self.cluster.address(), credential).await?;
        Ok(client.get_caller(GetCallerRequest {}).await?.caller.unwrap_or_default())
    }

    /// Waits until the cluster's first gateway (not `managing_gateway`) refuses the credential as revoked.
    pub async fn wait_until_revoked(&self, credential: &str) -> Result<()> {
        eventually("a refusal", || async { refused(self.caller(credential).await, ErrorReason::TokenRevoked) }).await
    }

    /// Returns valid settings of an identity provider.
    pub fn provider(&self) -> Result<IdentityProvider> {
        let issuer = format!("http://{}", self.issuer.local_addr()?);
        let rule = request!(IdentityRule { scopes: ["rooms.read".to_owned()] });
        Ok(request!(IdentityProvider { issuer: issuer, audience: "conclave", rules: [rule] }))
    }

    /// Fails if a process has panicked.
    pub fn finish(self) -> Result<()> {
        let panics = self.cluster.panics();
        ensure!(panics.is_empty(), "{panics:?}");
        Ok(())
    }
}

/// A new API key.
pub struct NewKey {
    /// The key's resource name.
    pub name: String,
    /// The key itself.
    pub text: String,
}

/// Creates an API key of [`PROJECT`].
pub async fn create_key(client: &Client, format: ApiKeyFormat) -> Result<NewKey> {
    let created = client.create_api_key(request!(CreateApiKeyRequest { parent: PROJECT, format: format })).await?;
    Ok(NewKey { name: created.api_key.context("no description of the key")?.name, text: created.key })
}

/// Fails unless the call failed with this reason.
pub fn refused<T: Debug>(result: Result<T, ClientError>, reason: ErrorReason) -> Result<()> {
    match result {
        Err(error) if error.reason == Some(reason) => Ok(()),
        other => bail!("expected {reason:?}, got {other:?}"),
    }
}

pub fn now() -> Result<Timestamp> {
    Ok(Timestamp(SystemTime::now().duration_since(UNIX_EPOCH)?.as_millis() as u64))
}

pub fn seconds(seconds: i64) -> prost_types::Duration {
    prost_types::Duration { seconds, nanos: 0 }
}

pub fn strings(texts: &[&str]) -> Vec<String> {
    texts.iter().map(|text| (*text).to_owned()).collect()
}

async fn create_project_with_key(operator: &Client, project: &str) -> Result<String> {
    // Retry the call, because a new gateway may not know the cluster's feature level or leader yet.
    let create = || async { Ok(operator.create_project(request!(CreateProjectRequest { name: project })).await?) };
    eventually("a project", create).await?;
    Ok(operator.create_api_key(request!(CreateApiKeyRequest { parent: project })).await?.key)
}

async fn connect_once_credential_is_accepted(address: &str, credential: &str) -> Result<Client> {
    eventually("a gateway that accepts the credential", || async {
        let client = Client::connect(address, credential).await?;
        client.get_caller(GetCallerRequest {}).await?;
        Ok(client.with_request_ids())
    })
    .await
}
