//! A web server on loopback that records the webhooks that it gets. The path chooses its answer.
//!
//! | path | answer |
//! | --- | --- |
//! | `/hang` | none |
//! | `/endless` | 200, with a body that never ends |
//! | `/STATUS`, such as `/500` | that status, with `Location: /200` |

use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use conclave_workload::patience::eventually;
use http::{HeaderMap, HeaderName};
use parking_lot::Mutex;
use serde_json::Value;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

/// Dropping it stops the server.
pub struct Receiver {
    /// `http://HOST:PORT`.
    pub origin: String,
    requests: Arc<Mutex<Vec<Request>>>,
    _server: JoinSet<()>,
}

#[derive(Debug, Clone)]
pub struct Request {
    pub path: String,
    pub headers: HeaderMap,
    pub body: Vec<u8>,
    pub json: Value,
}

impl Receiver {
    pub async fn start() -> Result<Receiver> {
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let origin = format!("http://{}", listener.local_addr()?);
        let requests = Arc::<Mutex<Vec<Request>>>::default();
        let record = requests.clone();
        let mut server = JoinSet::new();
        server.spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((stream, _)) = listener.accept().await {
                connections.spawn(answer(BufReader::new(stream), record.clone()));
            }
        });
        Ok(Receiver { origin, requests, _server: server })
    }

    /// Waits until `path` has got at least `count` requests, and returns all of them.
    pub async fn wait_for(&self, path: &str, count: usize) -> Result<Vec<Request>> {
        eventually("requests", || async {
            let found: Vec<_> = self.requests.lock().iter().filter(|request| request.path == path).cloned().collect();
            ensure!(found.len() >= count, "{path} has got {} of {count}", found.len());
            Ok(found)
        })
        .await
    }
}

async fn answer(mut stream: BufReader<TcpStream>, record: Arc<Mutex<Vec<Request>>>) -> Result<()> {
    let request = read(&mut stream).await?;
    record.lock().push(request.clone());
    match request.path.trim_start_matches('/') {
        "hang" => std::future::pending().await,
        "endless" => {
            stream.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await?;
            loop {
                stream.write_all(&[b'x'; 1_024]).await?;
            }
        }
        status => {
            let answer = format!("HTTP/1.1 {status} Chosen\r\nlocation: /200\r\ncontent-length: 6\r\n\r\nreason");
            Ok(stream.write_all(answer.as_bytes()).await?)
        }
    }
}

async fn read(stream: &mut BufReader<TcpStream>) -> Result<Request> {
    let mut line = String::new();
    stream.read_line(&mut line).await?;
    let path = line.split(' ').nth(1).context("no path")?.to_owned();
    let mut headers = HeaderMap::new();
    loop {
        line.clear();
        stream.read_line(&mut line).await?;
        let Some((name, value)) = line.split_once(':') else { break };
        headers.insert(name.parse::<HeaderName>()?, value.trim().parse::<http::HeaderValue>()?);
    }
    let mut body = vec![0; headers.get("content-length").context("no length")?.to_str()?.parse()?];
    stream.read_exact(&mut body).await?;
    Ok(Request { path, headers, json: serde_json::from_slice(&body)?, body })
}
