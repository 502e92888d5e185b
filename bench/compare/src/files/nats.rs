//! Measures the object store of NATS with its client's default chunks. Clients connect to the bucket's leader.

use anyhow::Result;
use async_nats::jetstream;
use async_nats::jetstream::object_store::{Config, ObjectStore};
use async_nats::jetstream::stream::StorageType;
use bytes::Bytes;
use conclave_workload::patience::eventually;
use tokio::io::BufReader;

use super::{Files, Rates, WORKS};
use crate::nats::{Fsync, Nats, leader};
use crate::servers::SERVERS;

/// Size of the client's chunks. A smaller buffer would make it copy each chunk twice.
const CHUNK_BYTES: usize = 128 << 10;

impl Files for ObjectStore {
    async fn upload(&self, name: &str, content: Bytes) -> Result<()> {
        Box::pin(self.put(name, &mut &content[..])).await?;
        Ok(())
    }

    async fn download(&self, name: &str) -> Result<usize> {
        let mut object = BufReader::with_capacity(CHUNK_BYTES, self.get(name).await?);
        Ok(tokio::io::copy_buf(&mut object, &mut tokio::io::sink()).await? as usize)
    }
}

/// Starts the servers, and measures each workload once.
pub async fn turn() -> Result<Vec<Rates>> {
    let nats = Nats::start(Fsync::Always).await?;
    let context = jetstream::new(nats.connect(0).await?);
    let mut rates = Vec::new();
    for (index, work) in WORKS.into_iter().enumerate() {
        let bucket = format!("files-{index}");
        let config = || Config {
            bucket: bucket.clone(),
            storage: StorageType::File,
            num_replicas: SERVERS,
            ..Config::default()
        };
        eventually("a bucket", || async { Ok(context.create_object_store(config()).await?) }).await?;
        let server = eventually("a bucket on three servers", || async {
            let mut stream = context.get_stream(format!("OBJ_{bucket}")).await?;
            leader(stream.info().await?.cluster.as_ref())
        })
        .await?;
        let mut clients = Vec::new();
        for _ in 0..work.clients {
            clients.push(jetstream::new(nats.connect(server).await?).get_object_store(&bucket).await?);
        }
        rates.push(work.measure(&clients).await?);
    }
    Ok(rates)
}
