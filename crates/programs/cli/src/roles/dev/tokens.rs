//! Signs the tokens of a development cluster.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use conclave_auth::{AccessibleRooms, NewTokenContents, Rights, Role};
use conclave_cluster::{ClusterTable, ClusterToken};
use conclave_host::Host;
use conclave_types::{Clock, ProjectId};

use crate::system_clock::SystemClock;
use crate::verbs::token::create_signed_token;

/// The participant of the printed tokens.
pub const DEVELOPER: &str = "dev";
/// Timeout for the first election and the creation of the cluster table.
const BOOTSTRAP_TIMEOUT: Duration = Duration::from_secs(30);
const LIFETIME: Duration = Duration::from_secs(30 * 24 * 60 * 60);

pub struct Tokens {
    table: Arc<ClusterTable>,
    cluster_token: ClusterToken,
    project: ProjectId,
}

impl Tokens {
    /// Waits until the cluster has its keys.
    pub async fn of(host: &Host, cluster_token: ClusterToken, project: ProjectId) -> Result<Tokens> {
        let mut table = host.table();
        let born = tokio::time::timeout(BOOTSTRAP_TIMEOUT, table.wait_for(Option::is_some)).await;
        let table = born.context("the cluster was not born in time: look at the log with --log info")??.clone();
        Ok(Tokens { table: table.context("the table went away")?, cluster_token, project })
    }

    /// Returns a token with all rights in the project's rooms.
    pub fn for_participant(&self, name: &str, role: Role) -> Result<String> {
        create_signed_token(&self.table, &self.cluster_token, &self.project, &contents(name, role)?)
    }

    /// Returns a token that also manages the project and the cluster.
    pub fn for_console(&self) -> Result<String> {
        let contents = contents(DEVELOPER, Role::User)?;
        let now = SystemClock::new().wall();
        Ok(conclave_access::console_token(&self.table, &self.cluster_token, &self.project, &contents, now))
    }
}

fn contents(name: &str, role: Role) -> Result<NewTokenContents> {
    let participant = name.parse()?;
    Ok(NewTokenContents { participant, role, rooms: AccessibleRooms::All, rights: Rights::owner(), lifetime: LIFETIME })
}
