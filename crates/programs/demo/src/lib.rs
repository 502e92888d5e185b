//! The programs of `conclave dev --demo`: a shop with workers, a team of scripted agents, and a vote in a parc room.
//!
//! They are ordinary clients of a gateway's HTTP APIs, each with its own token. Start with `shop.rs`.

mod actor;
mod office;
mod shop;
mod team;
mod vote;

use std::time::Duration;

use anyhow::{Result, ensure};
use conclave_auth::Role;
use futures::future::{BoxFuture, join_all};
use serde_json::json;
use tonic::transport::Channel;

use crate::actor::Actor;
pub use crate::shop::ROOM;

/// Time after which the programs stop, so that a forgotten demo does not fill a disk.
const LIFETIME: Duration = Duration::from_secs(2 * 60 * 60);
/// Annotation that tells the demo's room from a user's room of the same name.
const MARK: &str = "conclave-demo";

type Programs = Vec<BoxFuture<'static, ()>>;

/// Access to the cluster in which the demo runs.
pub struct Demo<'a> {
    pub gateway: Channel,
    /// Name of the participant that owns the team.
    pub owner: &'a str,
    /// Returns a token with the scope `admin` for a participant.
    pub token: &'a (dyn Fn(&str, Role) -> Result<String> + Sync),
}

impl Demo<'_> {
    /// Creates the rooms that are missing, and returns a future that runs the programs.
    pub fn prepare(&self) -> BoxFuture<'_, Result<BoxFuture<'static, ()>>> {
        Box::pin(async {
            self.create_room().await?;
            let mut programs = shop::prepare(self).await?;
            programs.extend(office::prepare(self).await?);
            programs.extend(team::prepare(self).await?);
            programs.extend(vote::prepare(self).await?);
            let running: BoxFuture<()> = Box::pin(async {
                if tokio::time::timeout(LIFETIME, join_all(programs)).await.is_err() {
                    tracing::warn!("the demo has ended after two hours; the cluster keeps running");
                }
            });
            Ok(running)
        })
    }

    /// Refuses to work in rooms that the demo did not create, because its workers would consume their items.
    async fn create_room(&self) -> Result<()> {
        let owner = self.actor(self.owner, Role::User)?;
        let existing = owner.get(&shop::path("")).await?;
        if existing.is_some_and(|found| found["room"]["annotations"][MARK].is_string()) {
            return Ok(());
        }
        for room in [ROOM, team::TEAM, vote::ROOM] {
            let is_free = owner.get(&format!("/v1/rooms/{room}")).await?.is_none();
            ensure!(is_free, "the demo needs the name of the room `{room}`: use --ephemeral, or another --data");
        }
        owner.post(&shop::path(""), json!({"annotations": {MARK: "true"}})).await?;
        // This read waits until a new cluster has raised its feature level.
        owner.get(&shop::path("/messages")).await.map(drop)
    }

    fn actor(&self, name: &str, role: Role) -> Result<Actor> {
        Ok(Actor { gateway: self.gateway.clone(), name: name.to_owned(), token: (self.token)(name, role)? })
    }
}

/// Returns the choice for a turn, and starts again after the last.
fn pick<T: Copy>(choices: &[T], turn: usize) -> T {
    choices[turn % choices.len()]
}

async fn pause_ms(duration_ms: u64) {
    tokio::time::sleep(Duration::from_millis(duration_ms)).await;
}
