//! Counts up in one entry of each room, and checks what a repair promises to clients:
//!
//! - A room keeps each write that a remaining host had.
//! - No revision is issued twice.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use conclave_client::{Client, ClientError};
use conclave_cluster::ClusterTable;
use conclave_placement::{shard_of, slot};
use conclave_proto::v1::{CreateRoomRequest, ErrorReason, GetEntryRequest, PutEntryRequest};
use conclave_raft::read_owner;
use conclave_types::ShardId;
use futures::future::join_all;
use tokio::time::sleep;

use super::{GATEWAY, Script, violation};
use crate::client::mint;
use crate::machine::Machine;
use crate::wire;

const RETRY_PAUSE: Duration = Duration::from_millis(200);

#[derive(Clone)]
pub(super) struct Room {
    name: String,
    pub shard: ShardId,
    /// The count that the room must have at least. With 0, the room may be gone.
    count: u8,
    /// The revision of the last acknowledged write.
    revision: u64,
}

impl Script<'_> {
    pub(super) fn create_rooms(&mut self, count: usize) -> Result<()> {
        let (project, shards) = ("default".parse()?, self.table()?.shard_count());
        for name in (0..count).map(|number| format!("room-{number}")) {
            let shard = shard_of(slot(&project, &name.parse()?), shards);
            self.rooms.push(Room { name, shard, count: 0, revision: 0 });
        }
        self.write_rooms()?;
        self.wait(super::SETTLE)
    }

    /// Lowers the expected counts to those that the remaining hosts have. The `lagging` ones have missed one write.
    pub(super) fn accept_losses(&mut self, before: &ClusterTable, lagging: &[Arc<Machine>]) {
        for room in &mut self.rooms {
            let holders = before.shard(room.shard).map(|placement| placement.nodes()).unwrap_or_default();
            let holds = |machine: &&Arc<Machine>| {
                machine.node_uuid_in_table(before).is_some_and(|node| holders.contains(&node))
                    && read_owner(&*machine.disk.engine(), room.shard).is_ok_and(|owner| owner.is_some())
            };
            let count =
                |machine: &Arc<Machine>| room.count - u8::from(lagging.iter().any(|it| it.name == machine.name));
            room.count = self.world.machines.iter().filter(holds).map(count).max().unwrap_or(0);
        }
    }

    /// Checks and raises the count of each room.
    pub(super) fn write_rooms(&mut self) -> Result<()> {
        let (machine, rooms) = (self.world.machines[0].clone(), self.rooms.clone());
        let token = mint(&*self.table()?, &machine.settings.token, 0, &machine.clock)?;
        let written = self.run("every room serves", async move {
            let client = Client::connect_lazy_over(&machine.settings.network, &wire::address(GATEWAY))?;
            let client = client.with_token(&token)?;
            let write = async |room: &Room| loop {
                match Box::pin(count_up(&client, room)).await {
                    Ok(written) => return written,
                    Err(error) => tracing::info!(target: "conclave_simulation", %error, room.name, "no write"),
                }
                sleep(RETRY_PAUSE).await;
            };
            Ok::<_, ClientError>(join_all(rooms.iter().map(write)).await)
        })??;
        for (room, (count, revision)) in self.rooms.iter_mut().zip(written) {
            if count < room.count {
                return Err(violation(format!("{} has the count {count}, and a host had {}", room.name, room.count)));
            }
            if revision <= room.revision {
                return Err(violation(format!("{} issued revision {revision} after {}", room.name, room.revision)));
            }
            (room.count, room.revision) = (room.count + 1, revision);
        }
        Ok(())
    }
}

/// Returns the count before the write, and the write's revision.
async fn count_up(client: &Client, room: &Room) -> Result<(u8, u64), ClientError> {
    let name = format!("rooms/{}/state/count", room.name);
    if room.count == 0 {
        // The room may exist, and any other failure shows below.
        let _ = client.call(CreateRoomRequest { name: format!("rooms/{}", room.name), ..Default::default() }).await;
    }
    let count = match client.call(GetEntryRequest { name: name.clone(), ..Default::default() }).await {
        Err(error) if error.reason == Some(ErrorReason::EntryNotFound) => 0,
        read => read?.entry.and_then(|entry| entry.value.first().copied()).unwrap_or(0),
    };
    let written =
        client.call(PutEntryRequest { name, value: vec![room.count + 1].into(), ..Default::default() }).await?;
    Ok((count, written.revision))
}
