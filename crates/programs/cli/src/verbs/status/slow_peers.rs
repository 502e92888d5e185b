//! Finds the peers that answer a host late.

use std::collections::BTreeMap;

use super::reports::HostReport;

/// Round trip above which the default timeouts grow, and the alert `ConclavePeerSlow` fires.
const SLOW_ABOVE_MS: u64 = 200;

/// Returns the round trip to each slow peer in milliseconds, by its address.
pub(super) fn of(report: &HostReport) -> BTreeMap<&str, u64> {
    let peers = report.status.iter().flat_map(|status| &status.peer_round_trips_ms);
    peers.filter(|(_, ms)| **ms > SLOW_ABOVE_MS).map(|(address, ms)| (address.as_str(), *ms)).collect()
}

pub(super) fn notice(report: &HostReport) -> Option<String> {
    let peers: Vec<String> = of(report).iter().map(|(address, ms)| format!("{address} ({ms} ms)")).collect();
    (!peers.is_empty()).then(|| format!("notice: {} has slow peers: {}", report.address, peers.join(", ")))
}

#[cfg(test)]
mod tests {
    use conclave_proto::internal::v1::GetHostStatusResponse;

    use super::*;

    #[test]
    fn notice_names_only_the_slow_peers() {
        for (ms, expected) in [(200, None), (700, Some("notice: a:1 has slow peers: c:1 (700 ms)"))] {
            let peer_round_trips_ms = [("b:1".into(), 3), ("c:1".into(), ms)].into();
            let status = Ok(GetHostStatusResponse { peer_round_trips_ms, ..Default::default() });
            assert_eq!(notice(&HostReport { address: "a:1".into(), status }).as_deref(), expected);
        }
    }
}
