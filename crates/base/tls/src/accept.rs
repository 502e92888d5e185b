//! Accepts connections and performs the server's side of the TLS handshake.
//!
//! Each handshake runs in its own task, so a silent client delays no other client.

use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use conclave_network::{Accepted, Caller, Connection, Incoming, WarningRateLimiter, accept_tcp};
use futures::stream::{self, Stream, StreamExt};
use rustls::ServerConfig;
use rustls::server::{NoServerSessionStorage, WebPkiClientVerifier};
use rustls::sign::SingleCertAndKey;
use tokio::io::{AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::timeout;
use tokio_rustls::TlsAcceptor;

use crate::credentials::{Credentials, PROVIDER};
use crate::explain::underlying_tls_error;
use crate::names::VerifiedCertificate;
use crate::reload::Reloading;
use crate::{Port, READ_BUFFER_BYTES, plain_text};

/// Time from accepting a connection to the end of its handshake.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum number of unfinished handshakes. At the limit, a new connection replaces the oldest unfinished one. If new
/// connections waited instead, clients that connect and send nothing could lock out all other clients.
const MAX_HANDSHAKES: usize = 4_096;
/// Time that a refused client gets to read the reason.
const REFUSAL_TIMEOUT: Duration = Duration::from_secs(2);
/// First byte of every TLS connection: the content type of a handshake record. No HTTP request starts with it.
const TLS_FIRST_BYTE: u8 = 22;

/// Treatment of a client that does not use TLS.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PlainTextPolicy {
    Accept,
    /// Answers with an error that says that the port requires TLS.
    Refuse,
}

pub(crate) fn incoming(
    listeners: Vec<TcpListener>,
    credentials: Arc<Reloading>,
    port: Port,
    plain_text: PlainTextPolicy,
) -> Incoming {
    let handshakes = Handshakes {
        connections: accept_tcp(listeners),
        acceptor: Arc::new(Acceptor { credentials, port, plain_text, warnings: WarningRateLimiter::default() }),
        tasks: JoinSet::new(),
        oldest_first: VecDeque::new(),
    };
    let accepted =
        stream::unfold(handshakes, |mut handshakes| async move { Some((handshakes.next().await?, handshakes)) });
    Incoming::Tls(accepted.boxed())
}

pub(crate) async fn upgrade(credentials: &Reloading, plain: Box<dyn Connection>) -> io::Result<Box<dyn Connection>> {
    let mut config = server_config(credentials.current()).map_err(io::Error::other)?;
    config.alpn_protocols.clear();
    let handshake = TlsAcceptor::from(Arc::new(config)).accept(plain);
    let stream = timeout(HANDSHAKE_TIMEOUT, handshake).await??;
    Ok(Box::new(stream))
}

/// The listeners and their unfinished handshakes. Dropping the value aborts the handshakes.
struct Handshakes<S> {
    connections: S,
    acceptor: Arc<Acceptor>,
    tasks: JoinSet<Option<Accepted>>,
    /// Abort handles of the handshake tasks, oldest first. Some of the tasks may have finished.
    oldest_first: VecDeque<AbortHandle>,
}

impl<S: Stream<Item = io::Result<TcpStream>> + Unpin> Handshakes<S> {
    async fn next(&mut self) -> Option<io::Result<Accepted>> {
        loop {
            tokio::select! {
                biased;
                Some(finished) = self.tasks.join_next() => if let Ok(Some(accepted)) = finished {
                    return Some(Ok(accepted));
                },
                connection = self.connections.next() => match connection? {
                    Ok(connection) => self.start(connection),
                    Err(error) => return Some(Err(error)),
                },
            }
        }
    }

    fn start(&mut self, connection: TcpStream) {
        while self.oldest_first.pop_front_if(|task| task.is_finished()).is_some() {}
        if self.oldest_first.len() >= MAX_HANDSHAKES {
            self.oldest_first.retain(|task| !task.is_finished());
        }
        if self.oldest_first.len() >= MAX_HANDSHAKES
            && let Some(oldest) = self.oldest_first.pop_front()
        {
            oldest.abort();
        }
        let acceptor = self.acceptor.clone();
        let handshake = async move { timeout(HANDSHAKE_TIMEOUT, acceptor.accept(connection)).await.ok().flatten() };
        self.oldest_first.push_back(self.tasks.spawn(handshake));
    }
}

struct Acceptor {
    credentials: Arc<Reloading>,
    port: Port,
    plain_text: PlainTextPolicy,
    warnings: WarningRateLimiter,
}

impl Acceptor {
    /// Accepts a connection, with a TLS handshake if the client starts one. Returns `None` if the client is refused or
    /// has closed the connection.
    async fn accept(&self, connection: TcpStream) -> Option<Accepted> {
        let from = connection.peer_addr().ok()?;
        let mut first = [0];
        // A TCP health probe closes its connection without sending anything, which is not worth a log line.
        connection.peek(&mut first).await.ok().filter(|length| *length > 0)?;
        if first == [TLS_FIRST_BYTE] {
            return self.handshake(connection, from).await;
        }
        match self.plain_text {
            PlainTextPolicy::Accept => Some(Accepted::plain_text(connection)),
            PlainTextPolicy::Refuse => {
                self.report_refusal(from, "the caller uses plain text, and this port requires TLS");
                let _ = timeout(REFUSAL_TIMEOUT, plain_text::refuse(connection, self.port)).await;
                None
            }
        }
    }

    async fn handshake(&self, connection: TcpStream, from: SocketAddr) -> Option<Accepted> {
        let config = server_config(self.credentials.current());
        let config = config.inspect_err(|error| tracing::error!(%error, "cannot configure TLS")).ok()?;
        let connection = BufReader::with_capacity(READ_BUFFER_BYTES, connection);
        match TlsAcceptor::from(Arc::new(config)).accept(connection).into_fallible().await {
            Ok(stream) => {
                let certificate = stream.get_ref().1.peer_certificates().and_then(|chain| chain.first());
                let caller = match certificate {
                    Some(certificate) => Caller::Certified(Arc::new(VerifiedCertificate(certificate.clone()))),
                    None => Caller::Anonymous,
                };
                Some(Accepted::tls(stream, caller, from.ip()))
            }
            Err((error, mut connection)) => {
                self.report_refusal(from, &underlying_tls_error(&error)?.to_string());
                // Discard the client's remaining data before closing. Closing a socket with unread data resets the
                // connection, and the client could then miss the TLS alert that explains the refusal.
                let _ = connection.shutdown().await;
                let _ = timeout(REFUSAL_TIMEOUT, tokio::io::copy_buf(&mut connection, &mut tokio::io::sink())).await;
                None
            }
        }
    }

    /// Counts and logs a refused connection. Logs a warning only on the port for cluster nodes. On a gateway's port it
    /// logs at debug level, because anyone on the internet may reach that port.
    fn report_refusal(&self, from: SocketAddr, reason: &str) {
        self.credentials.count_failed_handshake();
        if self.port == Port::Node && self.warnings.allows_warning() {
            tracing::warn!(%from, reason, "refused a connection: the TLS handshake failed");
        } else {
            tracing::debug!(%from, reason, "refused a connection: the TLS handshake failed");
        }
    }
}

fn server_config(credentials: Credentials) -> Result<ServerConfig, rustls::Error> {
    let identity = credentials.identity.ok_or(rustls::Error::NoCertificatesPresented)?;
    let verifier = match credentials.roots.is_empty() {
        true => WebPkiClientVerifier::no_client_auth(),
        false => WebPkiClientVerifier::builder_with_provider(credentials.roots, PROVIDER.clone())
            .build()
            .map_err(|error| rustls::Error::General(error.to_string()))?,
    };
    let mut config = ServerConfig::builder_with_provider(PROVIDER.clone())
        .with_safe_default_protocol_versions()?
        .with_client_cert_verifier(verifier)
        .with_cert_resolver(Arc::new(SingleCertAndKey::from(identity)));
    config.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config.send_tls13_tickets = 0;
    Ok(config)
}
