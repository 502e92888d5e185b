//! Measures embedded files with the Rust client.

use anyhow::Result;
use bytes::Bytes;
use conclave_bench::bench::Bench;
use conclave_client::{Client, UploadOptions};
use conclave_workload::patience::eventually;

use super::{Files, Rates, WORKS};

pub struct RoomFiles {
    pub client: Client,
    room: String,
}

impl Files for RoomFiles {
    async fn upload(&self, name: &str, content: Bytes) -> Result<()> {
        let name = format!("rooms/{}/files/{name}", self.room);
        let size = Some(content.len() as u64);
        let mut writer = self.client.upload(UploadOptions { name, size, ..Default::default() });
        writer.write(content).await?;
        writer.finish().await?;
        Ok(())
    }

    async fn download(&self, name: &str) -> Result<usize> {
        let mut reader = self.client.download(format!("rooms/{}/files/{name}", self.room), 0..u64::MAX).await?;
        let mut size = 0;
        while let Some(chunk) = reader.next().await? {
            size += chunk.len();
        }
        Ok(size)
    }
}

/// Creates the room, and returns its clients once the cluster serves files.
pub async fn clients(bench: &Bench, room: &str, count: usize) -> Result<Vec<RoomFiles>> {
    let clients = bench.clients(room, count).await?.into_iter();
    let clients: Vec<_> = clients.map(|client| RoomFiles { client, room: room.to_owned() }).collect();
    eventually("the feature level of files", || clients[0].upload("warm-up", Bytes::new())).await?;
    Ok(clients)
}

/// Starts a cluster, and measures each workload once.
pub async fn turn() -> Result<Vec<Rates>> {
    let bench = Bench::start_without_leader_balancing().await?;
    let mut rates = Vec::new();
    for (index, work) in WORKS.into_iter().enumerate() {
        rates.push(work.measure(&clients(&bench, &format!("files-{index}"), work.clients).await?).await?);
    }
    Ok(rates)
}
