//! Opens the ports of a node.

use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};

use tokio::net::TcpListener;

use crate::config::Address;

/// Listens on `address`. `[::]` means both IP families, so it becomes `0.0.0.0` on a kernel without IPv6.
pub async fn on(address: &Address) -> io::Result<TcpListener> {
    match TcpListener::bind(address.to_string()).await {
        Ok(listener) => Ok(listener),
        Err(error) => TcpListener::bind(without_ipv6(address, &error).ok_or(error)?).await,
    }
}

/// Returns the address to try after `address` was refused with `error`.
fn without_ipv6(address: &Address, error: &io::Error) -> Option<SocketAddr> {
    let is_everywhere = address.ip() == Some(Ipv6Addr::UNSPECIFIED.into());
    let lacks_ipv6 = matches!(error.raw_os_error(), Some(libc::EAFNOSUPPORT | libc::EADDRNOTAVAIL));
    (is_everywhere && lacks_ipv6).then(|| (Ipv4Addr::UNSPECIFIED, address.port()).into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_wildcard_falls_back_to_ipv4_and_only_where_ipv6_is_missing() {
        let instead = |address: &str, code| {
            without_ipv6(&address.parse().unwrap(), &io::Error::from_raw_os_error(code)).map(|other| other.to_string())
        };
        assert_eq!(instead("[::]:7080", libc::EAFNOSUPPORT).as_deref(), Some("0.0.0.0:7080"));
        assert_eq!(instead("[::1]:7080", libc::EAFNOSUPPORT), None);
        assert_eq!(instead("[fd00::1]:7080", libc::EADDRNOTAVAIL), None);
        assert_eq!(instead("[::]:7080", libc::EADDRINUSE), None);
    }
}
