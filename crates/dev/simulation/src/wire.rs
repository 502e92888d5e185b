//! The simulated network, which connects hosts, gateways and clients. It adds all their traffic to a hash ([`Trace`])
//! that shows whether two runs were identical.

use std::collections::BTreeSet;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use conclave_network::{Connection, Dial, Dialing, Incoming, Network};
use futures::stream::{self, StreamExt};
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use turmoil::net::{TcpListener, TcpStream};

use crate::trace::Trace;

/// Port on which every node listens, each at its own address.
pub const PORT: u16 = 7_400;
/// Time until a machine without a process refuses a connection.
const REFUSAL_DELAY: Duration = Duration::from_millis(1);

/// Names of the machines that have power but no host process. The simulation makes these machines refuse connections.
/// Otherwise turmoil, the network simulator, would leave the connections unanswered, as if the machine had no power.
pub type RefusingMachines = Arc<Mutex<BTreeSet<String>>>;

/// `host:port` of a node.
pub fn address(node: &str) -> String {
    format!("{node}:{PORT}")
}

struct Simulated {
    refusing: RefusingMachines,
    trace: Arc<Trace>,
}

/// Creates the simulated network of one run.
pub fn network(trace: Arc<Trace>, refusing: RefusingMachines) -> Network {
    Network::Other(Arc::new(Simulated { refusing, trace }))
}

impl Dial for Simulated {
    fn dial(&self, address: &str) -> Dialing {
        let trace = self.trace.clone();
        let refusing = self.refusing.clone();
        let target = address.rsplit_once(':').map(|(host, port)| (host.to_owned(), port.parse::<u16>()));
        Box::pin(async move {
            let Some((host, Ok(port))) = target else { return Err(io::ErrorKind::InvalidInput.into()) };
            if refusing.lock().contains(&host) {
                tokio::time::sleep(REFUSAL_DELAY).await;
                return Err(io::ErrorKind::ConnectionRefused.into());
            }
            let stream = TcpStream::connect((host.as_str(), port)).await?;
            Ok(Box::new(Traced { stream, trace }) as Box<dyn Connection>)
        })
    }
}

/// Listens for connections on the simulated node that calls this function.
pub async fn listen(trace: Arc<Trace>) -> io::Result<Incoming> {
    let listener = TcpListener::bind(("0.0.0.0", PORT)).await?;
    let accepted = stream::unfold((listener, trace), |(listener, trace)| async move {
        let accepted = listener.accept().await;
        let connection = accepted.map(|(stream, _)| {
            let trace = trace.clone();
            Box::new(Traced { stream, trace }) as Box<dyn Connection>
        });
        Some((connection, (listener, trace)))
    });
    Ok(Incoming::Other(accepted.boxed()))
}

/// A connection that adds every write to the run's traffic hash. If two runs of one seed behave differently, they soon
/// send different bytes and get different hashes.
struct Traced {
    stream: TcpStream,
    trace: Arc<Trace>,
}

impl AsyncRead for Traced {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(cx, buffer)
    }
}

impl AsyncWrite for Traced {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.stream).poll_write(cx, bytes);
        if let Poll::Ready(Ok(count)) = written {
            self.trace.note(&bytes[..count]);
        }
        written
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}
