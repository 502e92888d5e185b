//! Checks the hosts named in the configuration: reachability, cluster membership, protocol version and clock offset.
//!
//! The check sends each host the normal host-to-host handshake, and reads all four facts from the response. Unlike a
//! real host, the check does not send its own clock's time in the handshake. Each host compares its own clock with the
//! median of the times that it recently received. A time from `conclave doctor` could shift that median.

use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use conclave_cluster::ClusterToken;
use conclave_network::Network;
use conclave_proto::internal::v1::peer_service_client::PeerServiceClient;
use conclave_proto::internal::v1::{MuxMessage, PeerHello, PeerLane};
use conclave_tls::is_tls_failure;
use conclave_transport::PROTOCOL_VERSION;
use futures::future::join_all;
use futures::stream;
use tokio::time::timeout;
use tonic::transport::Endpoint;
use tonic::{Code, Status};

use super::finding::Finding;

/// Timeout for a probe of an address that may be down or belong to another program.
pub const ANSWER_WITHIN: Duration = Duration::from_secs(3);

/// Clock offset that is reported as a problem. A new shard leader takes its log timestamps from its own clock only if
/// that clock is within this distance of the median clock. A host whose clock is further off must correct its
/// timestamps, and so makes a poor leader.
const FAR_MS: i64 = 1_000;
/// Clock offset that triggers a warning. Clocks that are synchronised never drift this far apart.
const UNSTEADY_MS: i64 = 200;

/// The result of probing one host.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Peer {
    pub address: String,
    /// Milliseconds by which the host's clock is ahead of the local clock, or the reason the probe failed.
    pub ahead_ms: Result<i64, ProbeError>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ProbeError {
    Unreachable(String),
    /// The program that listens at the address is not a Conclave host.
    NoHost,
    /// The TLS handshake failed, or the host requires TLS. Contains the cause and its remedy.
    Tls(String),
    /// The host has a different cluster token.
    Token,
    /// The host belongs to another cluster or speaks another protocol version. Contains the host's error message.
    Refused(String),
}

/// Number of reachable hosts that this node needs in order to start.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Need {
    NoHosts,
    AtLeastOneHost,
}

pub async fn probe_hosts(network: &Network, addresses: &[String], token: &ClusterToken) -> Vec<Peer> {
    let greeted = addresses.iter().map(|address| async move {
        let ahead_ms = greet(network, address, token).await;
        Peer { address: address.clone(), ahead_ms }
    });
    join_all(greeted).await
}

/// Performs the handshake and returns the milliseconds by which the host's clock is ahead of the local clock.
pub async fn greet(network: &Network, address: &str, token: &ClusterToken) -> Result<i64, ProbeError> {
    let late = |_| ProbeError::Unreachable(format!("no answer in {ANSWER_WITHIN:?}"));
    timeout(ANSWER_WITHIN, exchange(network, address, token)).await.map_err(late)?
}

async fn exchange(network: &Network, address: &str, token: &ClusterToken) -> Result<i64, ProbeError> {
    let unreachable = |error: tonic::transport::Error| connection_failure(format!("{:#}", anyhow::Error::from(error)));
    let endpoint = Endpoint::from_shared(format!("http://{address}")).map_err(unreachable)?;
    let channel = network.connect(&endpoint).await.map_err(unreachable)?;
    let asked = Instant::now();
    let greeting = MuxMessage { hello: Some(hello(token)?), ..MuxMessage::default() };
    let answers = PeerServiceClient::new(channel).mux(stream::iter([greeting])).await.map_err(silence)?;
    let first = answers.into_inner().message().await.map_err(silence)?;
    let clock = first.and_then(|message| message.clock);
    let clock = clock.ok_or_else(|| ProbeError::Refused("it did not tell its clock".to_owned()))?;
    // Assume that the host read its clock halfway through the round trip.
    let then = SystemTime::now() - asked.elapsed() / 2;
    let own_ms = then.duration_since(UNIX_EPOCH).unwrap_or_default().as_millis();
    Ok(clock.wall_ms as i64 - own_ms as i64)
}

fn hello(token: &ClusterToken) -> Result<PeerHello, ProbeError> {
    // Use a random node id, which belongs to no member of the cluster.
    let mut node = [0; 16];
    getrandom::fill(&mut node).map_err(|error| ProbeError::Unreachable(format!("no random bytes: {error}")))?;
    Ok(PeerHello {
        protocol_version: PROTOCOL_VERSION,
        cluster_proof: Bytes::copy_from_slice(&token.proof_for_peer_handshake()),
        node_uuid: Bytes::copy_from_slice(&node),
        lane: PeerLane::Control.into(),
        ..PeerHello::default()
    })
}

fn silence(status: Status) -> ProbeError {
    match status.code() {
        Code::Unauthenticated => ProbeError::Token,
        Code::Unimplemented => ProbeError::NoHost,
        Code::FailedPrecondition | Code::InvalidArgument => ProbeError::Refused(status.message().to_owned()),
        _ => connection_failure(status.message().to_owned()),
    }
}

fn connection_failure(reason: String) -> ProbeError {
    if is_tls_failure(&reason) { ProbeError::Tls(reason) } else { ProbeError::Unreachable(reason) }
}

/// Returns one finding per host.
pub fn evaluate(peers: &[Peer], need: Need) -> Vec<Finding> {
    let is_lost = need == Need::AtLeastOneHost && peers.iter().all(|peer| peer.ahead_ms.is_err());
    let finding = |peer: &Peer| {
        let address = &peer.address;
        match &peer.ahead_ms {
            Ok(_) => Finding::ok("host", format!("{address} answers, with peer protocol {PROTOCOL_VERSION}")),
            Err(ProbeError::NoHost) => {
                let found = format!("{address} is no host, but a gateway or another program");
                Finding::problem("host", found, "name the addresses that hosts advertise")
            }
            Err(ProbeError::Tls(reason)) => {
                let remedy =
                    "give every node a certificate of the same CA, and change node_tls_mode one step at a time";
                Finding::problem("host", format!("{address}: {reason}"), remedy)
            }
            Err(ProbeError::Token) => {
                let found = format!("{address} has another cluster token");
                Finding::problem("host", found, "give every node of the cluster the same")
            }
            Err(ProbeError::Refused(reason)) => {
                let remedy = "name hosts of one cluster, and run versions that go together";
                Finding::problem("host", format!("{address} refuses this node: {reason}"), remedy)
            }
            Err(ProbeError::Unreachable(reason)) => {
                let found = format!("{address} does not answer: {reason}");
                match is_lost {
                    true => {
                        Finding::problem("host", found, "nobody else answers: start the hosts, or correct the list")
                    }
                    false => Finding::warning("host", found, "start it, or correct its address or the firewall"),
                }
            }
        }
    };
    peers.iter().map(finding).collect()
}

/// Checks the clock offsets; returns `None` if no host reported its clock.
pub fn check_clocks(peers: &[Peer]) -> Option<Finding> {
    let heard = peers.iter().filter_map(|peer| Some((peer, *peer.ahead_ms.as_ref().ok()?)));
    let heard: Vec<(&Peer, i64)> = heard.collect();
    let median = median(heard.iter().map(|(_, ahead_ms)| *ahead_ms))?;
    let remedy = "keep the clocks of all machines in step (chrony, systemd-timesyncd)";
    if median.abs() > UNSTEADY_MS {
        let found = format!("this machine's clock is {} the hosts'", apart(-median));
        return Some(match median.abs() > FAR_MS {
            true => Finding::problem("clock", found, remedy),
            false => Finding::warning("clock", found, remedy),
        });
    }
    let (furthest, ahead_ms) = heard.iter().max_by_key(|(_, ahead_ms)| (ahead_ms - median).abs())?;
    if (ahead_ms - median).abs() > UNSTEADY_MS {
        let found = format!("the clock of {} is {} this machine's", furthest.address, apart(*ahead_ms));
        return Some(Finding::warning("clock", found, remedy));
    }
    Some(Finding::ok("clock", format!("within {UNSTEADY_MS} ms of the hosts' that answered")))
}

/// Returns the median of the clock offsets of the hosts. The local clock is included, with the offset 0. For an even
/// number of clocks, returns whichever middle value is closer to 0. Returns `None` if no host reported its clock.
fn median(ahead_ms: impl Iterator<Item = i64>) -> Option<i64> {
    let mut readings: Vec<i64> = ahead_ms.chain([0]).collect();
    readings.sort_unstable();
    let (lower, upper) = (readings[(readings.len() - 1) / 2], readings[readings.len() / 2]);
    let nearer = if lower.abs() < upper.abs() { lower } else { upper };
    (readings.len() > 1).then_some(nearer)
}

fn apart(ahead_ms: i64) -> String {
    let seconds = ahead_ms.abs() as f64 / 1_000.0;
    format!("{seconds:.1} s {}", if ahead_ms < 0 { "behind" } else { "ahead of" })
}

#[cfg(test)]
mod tests {
    use super::super::finding::Verdict;
    use super::*;

    fn peers(said: &[Result<i64, ProbeError>]) -> Vec<Peer> {
        let peer = |(index, said): (usize, &Result<i64, ProbeError>)| Peer {
            address: format!("host-{index}:7100"),
            ahead_ms: said.clone(),
        };
        said.iter().enumerate().map(peer).collect()
    }

    fn away() -> Result<i64, ProbeError> {
        Err(ProbeError::Unreachable("connection refused".to_owned()))
    }

    fn verdicts(said: &[Result<i64, ProbeError>], need: Need) -> Vec<Verdict> {
        evaluate(&peers(said), need).iter().map(|finding| finding.verdict).collect()
    }

    #[test]
    fn unreachable_host_is_a_warning_but_a_problem_if_a_host_is_needed_and_none_answers() {
        assert_eq!(verdicts(&[Ok(0), away()], Need::AtLeastOneHost), [Verdict::Ok, Verdict::Warning]);
        assert_eq!(verdicts(&[away(), away()], Need::NoHosts), [Verdict::Warning; 2]);
        assert_eq!(verdicts(&[away(), away()], Need::AtLeastOneHost), [Verdict::Problem; 2]);
    }

    #[test]
    fn peer_is_a_problem_if_its_token_or_version_differs_or_it_is_not_a_host() {
        let version = ProbeError::Refused("peer protocol versions differ: 2 here, 1 there".to_owned());
        let said = [Err(version), Err(ProbeError::Token), Err(ProbeError::NoHost)];
        assert_eq!(verdicts(&said, Need::NoHosts), [Verdict::Problem; 3]);
        assert!(evaluate(&peers(&said), Need::NoHosts)[0].found.contains("versions differ"));
    }

    #[test]
    fn clock_far_from_the_median_is_reported() {
        let verdict_for = |said: &[i64]| {
            let said: Vec<_> = said.iter().map(|ahead_ms| Ok(*ahead_ms)).collect();
            check_clocks(&peers(&said)).map(|finding| (finding.verdict, finding.found))
        };
        let (verdict, found) = verdict_for(&[5_200, 5_201, 5_199]).expect("a finding");
        assert_eq!((verdict, found.as_str()), (Verdict::Problem, "this machine's clock is 5.2 s behind the hosts'"));
        let (verdict, found) = verdict_for(&[-400, -410]).expect("a finding");
        assert_eq!((verdict, found.as_str()), (Verdict::Warning, "this machine's clock is 0.4 s ahead of the hosts'"));
        let (verdict, found) = verdict_for(&[3, 7_200_000, -2]).expect("a finding");
        assert_eq!(verdict, Verdict::Warning);
        assert_eq!(found, "the clock of host-1:7100 is 7200.0 s ahead of this machine's");
        assert_eq!(verdict_for(&[3, -2]).map(|(verdict, _)| verdict), Some(Verdict::Ok));
        assert_eq!(verdict_for(&[]), None);
    }

    #[tokio::test]
    async fn closed_port_is_reported_as_unreachable() {
        let token = "the token of the tests".parse().expect("a token");
        let greeted = probe_hosts(&Network::System, &["127.0.0.1:1".to_owned()], &token).await;
        assert!(matches!(&greeted[0].ahead_ms, Err(ProbeError::Unreachable(_))), "{greeted:?}");
    }
}
