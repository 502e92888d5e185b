//! Accepts SMTP connections. A [`session`] answers the commands that its [`wire`] reads.

mod session;
mod sign_in;
mod wire;

use std::collections::HashMap;
use std::io::Write;
use std::net::{IpAddr, Ipv6Addr};
use std::sync::Arc;
use std::time::Duration;

use conclave_client::ClientError;
use conclave_edge::{Caller, Edge, Peer};
use conclave_tls::ServerTls;
use futures::future::BoxFuture;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::{Id, JoinSet};
use tokio::time::{sleep, timeout};

use crate::Options;
use wire::Wire;

const MAX_CONNECTIONS: usize = 2_000;
/// Maximum number of connections from one IPv4 address or one IPv6 network.
const MAX_CONNECTIONS_OF_SOURCE: usize = 100;
/// Stands for a project in the gateway's memory, and has the sources of mail as its participants. It is no valid name.
const ALL_MAIL: &str = "arriving mail";
/// Time that a stopping gateway gives to the mail that it is storing.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(3);
/// Pause after a failure to accept, such as a lack of file descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// Adjusts or refuses a verified caller, for tokens that name their room in another protocol's terms.
pub type SignIn = fn(Caller) -> BoxFuture<'static, Result<Caller, ClientError>>;

/// One gateway's SMTP server.
pub struct Server {
    pub edge: Edge,
    pub options: Arc<Options>,
    /// With a certificate, the server offers STARTTLS, and clients can sign in only after it.
    pub tls: Option<ServerTls>,
    pub sign_in: SignIn,
}

impl Server {
    /// Serves clients until [`Edge::closing`] fires.
    pub async fn serve(self, listener: TcpListener) {
        let (memory, server) = (self.edge.memory().clone(), Arc::new(self));
        let closing = server.edge.closing();
        let mut sessions: JoinSet<()> = JoinSet::new();
        let mut sources: HashMap<Id, IpAddr> = HashMap::new();
        while let Some(accepted) = closing.run_until_cancelled(listener.accept()).await {
            while let Some(ended) = sessions.try_join_next_with_id() {
                sources.remove(&ended.map_or_else(|error| error.id(), |(id, ())| id));
            }
            let Ok((socket, peer)) = accepted else {
                sleep(ACCEPT_PAUSE).await;
                continue;
            };
            let peer = peer.ip().to_canonical();
            let source = source_of(peer);
            let of_source = sources.values().filter(|other| **other == source).count();
            if sources.len() >= MAX_CONNECTIONS || of_source >= MAX_CONNECTIONS_OF_SOURCE {
                turn_away(socket);
                continue;
            }
            // Without the option, the replies to pipelined commands are only slower.
            let _ = socket.set_nodelay(true);
            let wire = Wire::new(Box::new(socket), memory.share(ALL_MAIL, &source.to_string()), closing.clone());
            sources.insert(
                sessions
                    .spawn(Peer { address: Some(peer), forwarded_for: None }.scope(session::serve(
                        server.clone(),
                        wire,
                        peer,
                    )))
                    .id(),
                source,
            );
        }
        drop(listener);
        // The senders of the mail that takes longer get no answer, and send it again.
        let _ = timeout(DRAIN_TIMEOUT, async { while sessions.join_next().await.is_some() {} }).await;
    }
}

fn source_of(peer: IpAddr) -> IpAddr {
    match peer {
        IpAddr::V4(_) => peer,
        IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() & (u128::MAX << 64)).into(),
    }
}

fn turn_away(socket: TcpStream) {
    // The write does not block, and a new socket's buffer has room for it.
    let _ = socket.into_std().and_then(|mut socket| socket.write_all(b"421 4.7.0 too many connections; try later\r\n"));
}
