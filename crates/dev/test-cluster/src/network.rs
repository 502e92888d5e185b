//! Connections in memory, which Tokio's paused time waits for.

use std::io;
use std::sync::Arc;

use conclave_network::{Connection, Dial, Dialing, Incoming, Network};
use futures::StreamExt;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;

/// Number of connections that can wait to be accepted.
const BACKLOG: usize = 16;
/// Maximum number of unread bytes in each direction of a connection.
const BUFFER_BYTES: usize = 256 << 10;

/// Returns a listener, and a network in which every address leads to it.
pub fn listen() -> (Incoming, Network) {
    let (dialer, dialed) = mpsc::channel(BACKLOG);
    (Incoming::Other(ReceiverStream::new(dialed).map(Ok).boxed()), Network::Other(Arc::new(Dialer(dialer))))
}

struct Dialer(mpsc::Sender<Box<dyn Connection>>);

impl Dial for Dialer {
    fn dial(&self, _address: &str) -> Dialing {
        let listener = self.0.clone();
        Box::pin(async move {
            let (client, server) = tokio::io::duplex(BUFFER_BYTES);
            listener.send(Box::new(server)).await.map_err(|_| io::ErrorKind::ConnectionRefused)?;
            Ok(Box::new(client) as Box<dyn Connection>)
        })
    }
}
