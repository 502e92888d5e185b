//! Checks that the node can listen on its configured address.

use std::io;

use conclave_client::Client;
use conclave_cluster::ClusterToken;
use conclave_network::Network;
use conclave_proto::v1::GetRoomRequest;
use conclave_tls::TLS_REQUIRED;
use tokio::time::timeout;

use super::finding::Finding;
use super::peers::{ANSWER_WITHIN, ProbeError, greet};
use crate::config::Address;

/// State of the configured listen address.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Port {
    Free,
    /// A Conclave node of the role being checked (host or gateway) is already listening at the address.
    Ours,
    Foreign,
    /// Binding failed for a reason other than the address being in use.
    Refused(String),
}

/// Tries to bind the address, and reports whether the address is available. If the address is in use, awaits `is_ours`
/// to learn whether the listener is a Conclave node.
pub async fn read(listen: &Address, is_ours: impl Future<Output = bool>) -> Port {
    match crate::listen::on(listen).await {
        Ok(_) => return Port::Free,
        Err(error) if error.kind() != io::ErrorKind::AddrInUse => return Port::Refused(error.to_string()),
        Err(_) => {}
    }
    if is_ours.await { Port::Ours } else { Port::Foreign }
}

/// True if a Conclave host answers at the address, even a host of another cluster. Connects without TLS, because a
/// host's certificate need not be valid for its listen address. A host that requires TLS refuses the call, and that
/// refusal counts as an answer.
pub async fn is_host(listen: &Address, token: &ClusterToken) -> bool {
    let answer = greet(&Network::System, &reachable(listen), token).await;
    matches!(answer, Ok(_) | Err(ProbeError::Token | ProbeError::Refused(_) | ProbeError::Tls(_)))
}

/// True if a gateway answers at the address. Sends a request with an invalid token and inspects the error. A gateway
/// answers with a Conclave error reason, or with Conclave's message that TLS is required.
pub async fn is_gateway(listen: &Address) -> bool {
    let asked = async {
        let client = Client::connect(&reachable(listen), "doctor").await?;
        client.get_room(GetRoomRequest { name: "rooms/doctor".to_owned(), ..GetRoomRequest::default() }).await
    };
    let answered = timeout(ANSWER_WITHIN, asked).await;
    answered.is_ok_and(|answer| {
        answer.is_err_and(|error| error.reason.is_some() || error.message.starts_with(TLS_REQUIRED))
    })
}

/// Returns an address to connect to, replacing a wildcard address with loopback.
fn reachable(listen: &Address) -> String {
    match listen.is_unspecified() {
        true => Address::loopback(listen.port()).to_string(),
        false => listen.to_string(),
    }
}

pub fn evaluate(listen: &Address, port: &Port) -> Finding {
    match port {
        Port::Free => Finding::ok("port", format!("{listen} is free")),
        Port::Ours => Finding::ok("port", format!("{listen} is taken by this role, which runs already")),
        Port::Foreign => {
            let remedy = "end what listens there, or choose another `listen`";
            Finding::problem("port", format!("{listen} is taken by another program"), remedy)
        }
        Port::Refused(reason) => {
            let remedy = "listen on an address that this machine has";
            Finding::problem("port", format!("{listen} cannot be listened on: {reason}"), remedy)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::finding::Verdict;
    use super::*;

    #[tokio::test]
    async fn check_finds_whether_a_port_is_free_is_ours_belongs_to_another_program_or_cannot_be_bound() {
        let taken = tokio::net::TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let listen = Address::loopback(taken.local_addr().expect("an address").port());
        assert_eq!(read(&listen, async { true }).await, Port::Ours);
        assert_eq!(read(&listen, async { false }).await, Port::Foreign);
        drop(taken);
        assert_eq!(read(&listen, async { true }).await, Port::Free);
        let elsewhere: Address = "192.0.2.1:7100".parse().expect("an address");
        assert!(matches!(read(&elsewhere, async { true }).await, Port::Refused(_)));
    }

    #[test]
    fn port_in_use_is_a_problem_only_if_another_program_holds_it() {
        let listen = Address::loopback(7100);
        let verdicts = [Port::Free, Port::Ours, Port::Foreign].map(|port| evaluate(&listen, &port).verdict);
        assert_eq!(verdicts, [Verdict::Ok, Verdict::Ok, Verdict::Problem]);
    }
}
