//! A TCP relay in front of a gateway, which records requests and can lose an answer.

use std::sync::Arc;

use anyhow::Result;
use parking_lot::Mutex;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

/// Dropping the relay closes its port and its connections.
pub struct Relay {
    pub address: String,
    state: Arc<Mutex<State>>,
    _listener: JoinSet<()>,
}

#[derive(Default)]
struct State {
    requests: String,
    cut_at: Option<&'static str>,
}

impl Relay {
    /// Listens at `listen`, such as `127.0.0.1:10000`, and relays to the gateway with the URL `gateway`.
    pub async fn start(listen: &str, gateway: &str) -> Result<Relay> {
        let listener = TcpListener::bind(listen).await?;
        let gateway = gateway.trim_start_matches("http://").to_owned();
        let state = Arc::<Mutex<State>>::default();
        let shared = Arc::clone(&state);
        let mut task = JoinSet::new();
        task.spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((client, _)) = listener.accept().await {
                connections.spawn(relay(client, gateway.clone(), Arc::clone(&shared)));
            }
        });
        Ok(Relay { address: format!("http://{listen}"), state, _listener: task })
    }

    /// Closes the next connection on which the gateway sends `text`, without passing the text on.
    pub fn cut_when_gateway_sends(&self, text: &'static str) {
        self.state.lock().cut_at = Some(text);
    }

    /// Returns everything that clients have sent through the relay since this method was last called.
    pub fn take_requests(&self) -> String {
        std::mem::take(&mut self.state.lock().requests)
    }
}

async fn relay(mut client: TcpStream, gateway: String, state: Arc<Mutex<State>>) -> Result<()> {
    let mut gateway = TcpStream::connect(gateway).await?;
    let mut request = vec![0; 1 << 16];
    let mut answer = vec![0; 1 << 16];
    loop {
        tokio::select! {
            read = client.read(&mut request) => {
                let bytes = &request[..read?];
                if bytes.is_empty() {
                    return Ok(());
                }
                state.lock().requests.push_str(&String::from_utf8_lossy(bytes));
                gateway.write_all(bytes).await?;
            }
            read = gateway.read(&mut answer) => {
                let bytes = &answer[..read?];
                let received = String::from_utf8_lossy(bytes);
                let is_cut = state.lock().cut_at.take_if(|text| received.contains(*text)).is_some();
                if bytes.is_empty() || is_cut {
                    return Ok(());
                }
                client.write_all(bytes).await?;
            }
        }
    }
}
