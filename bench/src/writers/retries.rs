//! Reads the number of retries from the gateway's metrics page.

use anyhow::{Context, Result};
use conclave_tests::cluster::Cluster;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

/// Counter of the gateway's failed attempts to reach a shard's leader. The gateway retries each of them, unless it
/// fails the client's call.
pub const METRIC: &str = "conclave_attempts_failed_total";

/// Reads the gateway's counter [`METRIC`], the number of failed attempts since the gateway started.
pub async fn read(cluster: &Cluster) -> Result<u64> {
    let address = cluster.gateway_address();
    let mut stream = TcpStream::connect(address).await?;
    stream.write_all(format!("GET /metrics HTTP/1.0\r\nhost: {address}\r\n\r\n").as_bytes()).await?;
    let mut page = String::new();
    stream.read_to_string(&mut page).await?;
    let value = page.lines().find_map(|line| line.strip_prefix(METRIC)?.rsplit(' ').next()?.parse::<f64>().ok());
    Ok(value.with_context(|| format!("the gateway's metrics have no {METRIC}"))? as u64)
}
