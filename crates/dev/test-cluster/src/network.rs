//! Connections in memory, which Tokio's paused time waits for.

use std::io;
use std::sync::Arc;

use conclave_network::{Connection, Dial, Dialing, Incoming, Network};
use futures::StreamExt;
use parking_lot::Mutex;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;

/// Number of connections that can wait to be accepted.
const BACKLOG: usize = 16;
/// Maximum number of unread bytes in each direction of a connection.
const BUFFER_BYTES: usize = 256 << 10;

/// Returns a listener, and a network in which every address leads to it.
pub fn listen() -> (Incoming, Network) {
    let dialer = Arc::new(Dialer::default());
    (dialer.listen(), Network::Other(dialer))
}

/// Leads every address to the latest listener.
#[derive(Default)]
pub struct Dialer(Mutex<Option<mpsc::Sender<Box<dyn Connection>>>>);

impl Dialer {
    pub fn listen(&self) -> Incoming {
        let (dialer, dialed) = mpsc::channel(BACKLOG);
        *self.0.lock() = Some(dialer);
        Incoming::Other(ReceiverStream::new(dialed).map(Ok).boxed())
    }
}

impl Dial for Dialer {
    fn dial(&self, _address: &str) -> Dialing {
        let listener = self.0.lock().clone();
        Box::pin(async move {
            let listener = listener.ok_or(io::ErrorKind::ConnectionRefused)?;
            let (client, server) = tokio::io::duplex(BUFFER_BYTES);
            listener.send(Box::new(server)).await.map_err(|_| io::ErrorKind::ConnectionRefused)?;
            Ok(Box::new(client) as Box<dyn Connection>)
        })
    }
}
