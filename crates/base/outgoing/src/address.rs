//! Decides which addresses an outgoing request may reach. Does no I/O.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use ipnet::{IpNet, Ipv4Net};

/// Length of the prefix that the IPv6 addresses of one site share. It is the default size of a VPC at Amazon.
const SITE_PREFIX_BITS: u32 = 56;
/// Follows IANA's registry of special-purpose addresses.
const NOT_PUBLIC_V4: [Ipv4Net; 13] = [
    range([0, 0, 0, 0], 8),
    range([10, 0, 0, 0], 8),
    range([100, 64, 0, 0], 10),
    range([127, 0, 0, 0], 8),
    range([169, 254, 0, 0], 16),
    range([172, 16, 0, 0], 12),
    range([192, 0, 0, 0], 24),
    range([192, 0, 2, 0], 24),
    range([192, 168, 0, 0], 16),
    range([198, 18, 0, 0], 15),
    range([198, 51, 100, 0], 24),
    range([203, 0, 113, 0], 24),
    range([224, 0, 0, 0], 3),
];

/// Allows public addresses, and the further ranges that the operator has listed. The default lists none.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AddressRule {
    allowed: Vec<IpNet>,
}

/// Error for a text that names no range of addresses.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{0:?} must be loopback, private, an IP address, or a range such as 10.1.0.0/16")]
pub struct InvalidRange(String);

impl AddressRule {
    /// Also allows `ranges`. Each is `loopback`, `private`, an address, or a range in CIDR notation.
    pub fn allowing(ranges: &[impl AsRef<str>]) -> Result<AddressRule, InvalidRange> {
        let expanded = ranges.iter().flat_map(|range| match range.as_ref() {
            "loopback" => vec!["127.0.0.0/8", "::1"],
            "private" => vec!["10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "fc00::/7"],
            range => vec![range],
        });
        let parse = |range: &str| {
            range.parse().or_else(|_| range.parse::<IpAddr>().map(IpNet::from)).map_err(|_| InvalidRange(range.into()))
        };
        Ok(AddressRule { allowed: expanded.map(parse).collect::<Result<_, _>>()? })
    }

    pub fn allows(&self, address: IpAddr) -> bool {
        let address = address.to_canonical();
        let is_public = match address {
            IpAddr::V4(address) => is_public_v4(address),
            IpAddr::V6(address) => is_public_v6(address),
        };
        is_public || self.lists(address)
    }

    /// Returns the rule for a packet filter: the IPv4 ranges that are allowed, and those that are refused otherwise.
    pub fn ipv4_ranges(&self) -> (Vec<Ipv4Net>, Vec<Ipv4Net>) {
        let listed =
            self.allowed.iter().filter_map(|range| if let IpNet::V4(range) = range { Some(*range) } else { None });
        (listed.collect(), NOT_PUBLIC_V4.into())
    }

    /// Like [`AddressRule::allows`], for a connection from `source`. Pods and private networks often have global IPv6
    /// addresses, so those of the source's own site do not count as public.
    pub(crate) fn allows_from(&self, source: Option<Ipv6Addr>, address: IpAddr) -> bool {
        match (source, address.to_canonical()) {
            (Some(source), IpAddr::V6(target)) if is_same_site(source, target) => self.lists(target.into()),
            _ => self.allows(address),
        }
    }

    fn lists(&self, address: IpAddr) -> bool {
        self.allowed.iter().any(|range| range.contains(&address))
    }
}

fn is_same_site(one: Ipv6Addr, other: Ipv6Addr) -> bool {
    (one.to_bits() ^ other.to_bits()).leading_zeros() >= SITE_PREFIX_BITS
}

const fn range(start: [u8; 4], prefix_bits: u8) -> Ipv4Net {
    Ipv4Net::new_assert(Ipv4Addr::from_octets(start), prefix_bits)
}

fn is_public_v4(address: Ipv4Addr) -> bool {
    !NOT_PUBLIC_V4.iter().any(|range| range.contains(&address))
}

fn is_public_v6(address: Ipv6Addr) -> bool {
    match address.segments() {
        // NAT64 and 6to4 lead to the IPv4 address that they contain.
        [0x64, 0xff9b, 0, 0, 0, 0, high, low] | [0x2002, high, low, ..] => {
            is_public_v4(Ipv4Addr::from((u32::from(high) << 16) | u32::from(low)))
        }
        // Protocol assignments such as Teredo, and documentation.
        [0x2001, 0..=0x1ff | 0xdb8, ..] => false,
        [first, ..] => (0x2000..0x3fff).contains(&first),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(ranges: &[&str], allowed: &str, refused: &str) {
        let rule = AddressRule::allowing(ranges).unwrap();
        for (addresses, expected) in [(allowed, true), (refused, false)] {
            for address in addresses.split_whitespace() {
                assert_eq!(rule.allows(address.parse().unwrap()), expected, "{address} with {ranges:?}");
            }
        }
    }

    #[test]
    fn only_public_addresses_are_allowed_by_default_in_any_notation() {
        check(
            &[],
            "11.0.0.1 172.15.255.255 172.32.0.0 100.128.0.0 2a00::1 ::ffff:11.0.0.1 64:ff9b::b00:1",
            "0.0.0.0 127.9.9.9 10.0.0.1 172.31.0.1 192.168.0.1 169.254.0.1 100.64.0.1 224.0.0.1 255.255.255.255 \
             :: ::1 fe80::1 fd00::1 ff02::1 ::ffff:127.0.0.1 ::10.0.0.1 64:ff9b::a00:1 2002:a00:1:: 2001::1",
        );
    }

    #[test]
    fn global_ipv6_address_of_the_own_site_is_allowed_only_if_listed() {
        let allows = |ranges: &[&str], address: &str| {
            let source = "3ffe:1:2:300::5".parse().ok();
            AddressRule::allowing(ranges).unwrap().allows_from(source, address.parse().unwrap())
        };
        for own in ["3ffe:1:2:300::5", "3ffe:1:2:3ff::9"] {
            assert!(!allows(&[], own) && !allows(&["private"], own) && allows(&["3ffe:1:2::/48"], own), "{own}");
        }
        for public in ["3ffe:1:2:200::5", "3ffe:1:2:400::5", "11.0.0.1", "::ffff:11.0.0.1"] {
            assert!(allows(&[], public), "{public}");
        }
        assert!(!allows(&[], "fd00::1") && !allows(&[], "10.0.0.1"));
    }

    #[test]
    fn listed_range_allows_only_its_own_addresses() {
        check(&["loopback"], "127.0.0.1 ::1 ::ffff:127.0.0.1", "0.0.0.0 10.0.0.1 169.254.0.1");
        check(&["private"], "10.0.0.1 fd00::1", "127.0.0.1 169.254.0.1 fe80::1");
        check(&["10.1.0.0/16", "10.3.0.1"], "10.1.255.255 10.3.0.1", "10.2.0.0 10.3.0.2");
        for range in ["", "all", "10.0.0.0/33", "a.example"] {
            assert_eq!(AddressRule::allowing(&[range]).unwrap_err(), InvalidRange(range.into()));
        }
    }
}
