//! Parses and prints `host:port` addresses.

use std::fmt;
use std::net::IpAddr;
use std::str::FromStr;

/// A host name or IP address with a port. Names are resolved at connect time, because their IP address may change.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Address {
    host: String,
    port: u16,
}

impl Address {
    /// Returns the address `127.0.0.1:port`.
    pub fn loopback(port: u16) -> Address {
        Address { host: "127.0.0.1".to_owned(), port }
    }

    pub fn port(&self) -> u16 {
        self.port
    }

    /// True if only this machine can reach the address.
    pub fn is_loopback(&self) -> bool {
        self.host == "localhost" || self.ip().is_some_and(|ip| ip.is_loopback())
    }

    /// True for `localhost`, `127.0.0.1` and `::1`, but not for the other loopback addresses.
    pub fn is_localhost(&self) -> bool {
        ["localhost", "127.0.0.1", "::1"].contains(&self.host.as_str())
    }

    /// True for a wildcard address such as `0.0.0.0`, which can be bound but not connected to.
    pub fn is_unspecified(&self) -> bool {
        self.ip().is_some_and(|ip| ip.is_unspecified())
    }

    pub(crate) fn ip(&self) -> Option<IpAddr> {
        self.host.parse().ok()
    }
}

impl fmt::Display for Address {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.host.contains(':') {
            return write!(f, "[{}]:{}", self.host, self.port);
        }
        write!(f, "{}:{}", self.host, self.port)
    }
}

/// The text is not `host:port`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NotAnAddress;

impl FromStr for Address {
    type Err = NotAnAddress;

    fn from_str(text: &str) -> Result<Address, NotAnAddress> {
        let (host, port) = text.rsplit_once(':').ok_or(NotAnAddress)?;
        let port = port.parse().map_err(|_| NotAnAddress)?;
        let bracketed = host.strip_prefix('[').and_then(|host| host.strip_suffix(']'));
        let valid = match bracketed {
            Some(inner) => inner.parse::<IpAddr>().is_ok_and(|ip| ip.is_ipv6()),
            None => is_host_name(host),
        };
        if !valid {
            return Err(NotAnAddress);
        }
        Ok(Address { host: bracketed.unwrap_or(host).to_owned(), port })
    }
}

/// True if `host` looks like an IPv4 address or a DNS name of at most 253 characters.
fn is_host_name(host: &str) -> bool {
    let allowed = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'.' | b'_');
    (1..=253).contains(&host.len()) && host.bytes().all(allowed)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_round_trip_through_text() {
        for text in ["127.0.0.1:7100", "host-0.hosts.svc:1", "[::1]:0", "localhost:65535"] {
            assert_eq!(text.parse::<Address>().map(|address| address.to_string()), Ok(text.to_owned()));
        }
    }

    #[test]
    fn malformed_addresses_are_rejected() {
        for text in ["", "7100", ":7100", "a", "a:", "a:b", "a:65536", "::1:7100", "http://a:1", "[a]:1", "a b:1"] {
            assert_eq!(text.parse::<Address>(), Err(NotAnAddress), "{text}");
        }
    }

    #[test]
    fn is_loopback_is_true_only_for_loopback_addresses() {
        for (text, loopback) in [
            ("127.0.0.1:1", true),
            ("127.9.9.9:1", true),
            ("[::1]:1", true),
            ("localhost:1", true),
            ("0.0.0.0:1", false),
            ("10.0.0.1:1", false),
            ("[::]:1", false),
            ("example.org:1", false),
        ] {
            assert_eq!(text.parse::<Address>().map(|address| address.is_loopback()), Ok(loopback), "{text}");
        }
        assert!("0.0.0.0:1".parse::<Address>().is_ok_and(|address| address.is_unspecified()));
    }
}
