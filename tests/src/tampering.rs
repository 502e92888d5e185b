//! A TCP proxy in front of a host. It flips bits in message bodies that contain the byte string `MARK`.
//!
//! This simulates corruption in transit that TCP does not detect. The TCP checksum misses about one damaged segment in
//! 65,536. A switch or network card with bad memory damages enough segments for some to get through.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use anyhow::Result;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

/// The proxy corrupts only message bodies that contain these bytes.
pub const MARK: &[u8] = b"genuine";
/// Size of the proxy's read buffer.
const PIECE_BYTES: usize = 64 << 10;

/// A TCP proxy that corrupts data on its way to a host. Dropping this value stops the proxy.
pub struct Tampering {
    /// Number of bodies still to corrupt. `changed` counts those already corrupted.
    left: Arc<AtomicU64>,
    changed: Arc<AtomicU64>,
    _accepting: JoinSet<()>,
}

impl Tampering {
    /// Starts the proxy, which listens at `at` and forwards connections to the address `host`. The proxy corrupts
    /// nothing at first.
    pub fn start(at: &str, host: String) -> Result<Tampering> {
        let listener = std::net::TcpListener::bind(at)?;
        listener.set_nonblocking(true)?;
        let listener = TcpListener::from_std(listener)?;
        let (left, changed) = (Arc::new(AtomicU64::new(0)), Arc::new(AtomicU64::new(0)));
        let mut accepting = JoinSet::new();
        accepting.spawn(accept(listener, host, left.clone(), changed.clone()));
        Ok(Tampering { left, changed, _accepting: accepting })
    }

    /// Makes the proxy corrupt the next `bodies` message bodies that contain the marker [`MARK`].
    pub fn change(&self, bodies: u64) {
        self.left.store(bodies, Ordering::SeqCst);
    }

    pub fn changed(&self) -> u64 {
        self.changed.load(Ordering::SeqCst)
    }
}

async fn accept(listener: TcpListener, host: String, left: Arc<AtomicU64>, changed: Arc<AtomicU64>) {
    let mut connections = JoinSet::new();
    while let Ok((peer, _)) = listener.accept().await {
        let (host, left, changed) = (host.clone(), left.clone(), changed.clone());
        connections.spawn(async move {
            // If the host is down, the proxy closes the incoming connection.
            let Ok(host) = TcpStream::connect(host).await else { return };
            // Disable Nagle's algorithm, as hosts do on their own connections.
            let _ = (peer.set_nodelay(true), host.set_nodelay(true));
            let (from_peer, to_peer) = peer.into_split();
            let (from_host, to_host) = host.into_split();
            tokio::select! {
                () = carry(from_peer, to_host, |piece| tamper(piece, &left, &changed)) => {}
                () = carry(from_host, to_peer, |_| {}) => {}
            }
        });
    }
}

/// Forwards bytes until either side closes the connection.
async fn carry(mut from: OwnedReadHalf, mut to: OwnedWriteHalf, change: impl Fn(&mut [u8])) {
    let mut piece = vec![0; PIECE_BYTES];
    while let Ok(length @ 1..) = from.read(&mut piece).await {
        change(&mut piece[..length]);
        if to.write_all(&piece[..length]).await.is_err() {
            return;
        }
    }
}

/// Flips a bit in each occurrence of [`MARK`] in `piece`, until the counter `left` reaches zero. An occurrence that is
/// split across two socket reads stays unchanged.
fn tamper(piece: &mut [u8], left: &AtomicU64, changed: &AtomicU64) {
    let mut at = 0;
    while let Some(found) = piece[at..].windows(MARK.len()).position(|window| window == MARK) {
        let taken = left.try_update(Ordering::SeqCst, Ordering::SeqCst, |left| left.checked_sub(1));
        if taken.is_err() {
            return;
        }
        at += found;
        piece[at] ^= 1;
        changed.fetch_add(1, Ordering::SeqCst);
        at += MARK.len();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tamper_flips_one_bit_per_marker_up_to_the_limit() {
        let (left, changed) = (AtomicU64::new(2), AtomicU64::new(0));
        let mut piece = b"a genuine, genuine and genuine body".to_vec();
        tamper(&mut piece, &left, &changed);
        assert_eq!(piece, b"a fenuine, fenuine and genuine body");
        assert_eq!((left.into_inner(), changed.into_inner()), (0, 2));
    }
}
