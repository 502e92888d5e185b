//! Carries a client's network address along with the work for its request, so that the audit can name it.

use std::net::IpAddr;

use http::{HeaderMap, HeaderValue};

/// The header of an edge's calls. A gateway reads it only on connections from its own process.
const HEADER: &str = "conclave-peer";
const FORWARDED_FOR: &str = "x-forwarded-for";

tokio::task_local! {
    static CURRENT: Peer;
}

/// The client for which a task works. The default stands for the process itself.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Peer {
    pub address: Option<IpAddr>,
    /// The client that the nearest proxy names. A client without a proxy can choose it.
    pub forwarded_for: Option<IpAddr>,
}

impl Peer {
    pub fn of_request(address: Option<IpAddr>, headers: &HeaderMap) -> Peer {
        let last = headers.get_all(FORWARDED_FOR).iter().next_back();
        let forwarded_for = last.and_then(|value| value.to_str().ok()?.rsplit(',').next()?.trim().parse().ok());
        Peer { address: address.map(|address| address.to_canonical()), forwarded_for }
    }

    /// Reads what [`Self::to_headers`] has written.
    pub fn from_headers(headers: &HeaderMap) -> Peer {
        Peer::of_request(headers.get(HEADER).and_then(|value| value.to_str().ok()?.parse().ok()), headers)
    }

    pub fn to_headers(self) -> HeaderMap {
        let mut headers = HeaderMap::new();
        for (name, address) in [(HEADER, self.address), (FORWARDED_FOR, self.forwarded_for)] {
            if let Some(Ok(value)) = address.map(|address| HeaderValue::try_from(address.to_string())) {
                headers.insert(name, value);
            }
        }
        headers
    }

    /// Returns the peer of the enclosing scope. A spawned task inherits none.
    pub fn current() -> Peer {
        CURRENT.try_with(|peer| *peer).unwrap_or_default()
    }

    pub fn scope<F: Future>(self, work: F) -> tokio::task::futures::TaskLocalFuture<Peer, F> {
        CURRENT.scope(self, work)
    }

    pub fn enter<T>(self, work: impl FnOnce() -> T) -> T {
        CURRENT.sync_scope(self, work)
    }
}
