//! Deletes a queue. Prints nothing on success.

use anyhow::Result;
use conclave_client::Client;
use conclave_proto::v1;

use super::name;
use crate::flags::QueueArgs;

pub async fn run(client: &Client, target: &QueueArgs) -> Result<()> {
    client.delete_queue(v1::DeleteQueueRequest { name: name(target), ..Default::default() }).await?;
    Ok(())
}
