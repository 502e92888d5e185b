//! Tests TLS handshakes on loopback. Also provides the files and servers that all tests of this crate share.

mod files;
mod status;

use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use conclave_network::{Accepted, Caller, Incoming, Network};
use futures::StreamExt;
use tempfile::TempDir;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tonic::transport::{Endpoint, Server};
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_client::HealthClient;

use super::*;

const LOOPBACK: &str = "127.0.0.1";

/// A CA, and a folder for the files of its certificates.
struct TestCa {
    authority: Authority,
    folder: TempDir,
}

impl TestCa {
    fn new(name: &str) -> TestCa {
        let ca = TestCa { authority: Authority::new(name).unwrap(), folder: tempfile::tempdir().unwrap() };
        fs::write(ca.path(), ca.authority.certificate_pem()).unwrap();
        ca
    }

    fn path(&self) -> PathBuf {
        self.folder.path().join("ca.pem")
    }

    /// Issues a certificate for `name`, replacing the files of an earlier one for that name.
    fn issue(&self, name: &str) -> NodeTlsFiles {
        self.save(name, &self.authority.issue(&[name]).unwrap())
    }

    fn save(&self, name: &str, issued: &Issued) -> NodeTlsFiles {
        let [cert, key] = ["pem", "key"].map(|ending| self.folder.path().join(format!("{name}.{ending}")));
        fs::write(&cert, &issued.certificate_pem).unwrap();
        fs::write(&key, &issued.key_pem).unwrap();
        NodeTlsFiles { cert, key, ca: self.path() }
    }

    /// Returns the network of a client that trusts this CA.
    fn client(&self, identity: Option<&NodeTlsFiles>) -> Network {
        let cert_and_key = identity.map(|files| (files.cert.as_path(), files.key.as_path()));
        ClientTls::from_files(Some(&self.path()), cert_and_key).unwrap().network()
    }
}

/// Serves gRPC health on a new loopback port until the test ends, and returns the address.
async fn serve(incoming: impl FnOnce(TcpListener) -> Incoming) -> String {
    let listener = TcpListener::bind((LOOPBACK, 0)).await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let (_, health) = tonic_health::server::health_reporter();
    tokio::spawn(Server::builder().accept_http1(true).add_service(health).serve_with_incoming(incoming(listener)));
    address
}

async fn start_tls_server_for_clients(files: &NodeTlsFiles, client_ca: Option<PathBuf>) -> String {
    let tls = ServerTls::from_files(&files.cert, &files.key, client_ca.as_deref()).unwrap();
    serve(|listener| tls.incoming(vec![listener], PlainTextPolicy::Refuse)).await
}

/// Makes one call the way a gateway calls a host. If connecting fails, the returned error text starts with "not sent".
async fn call(network: &Network, address: &str) -> Result<(), String> {
    let endpoint = Endpoint::from_shared(format!("http://{address}")).unwrap();
    let channel = network.connect_lazy_coalescing(&endpoint, Duration::from_secs(5));
    let Err(status) = HealthClient::new(channel).check(HealthCheckRequest::default()).await else { return Ok(()) };
    let mut causes = std::iter::successors(std::error::Error::source(&status), |error| error.source());
    let prefix = if causes.any(|cause| cause.is::<tonic::ConnectError>()) { "not sent: " } else { "" };
    Err(format!("{prefix}{}", status.message()))
}

async fn assert_handshake_fails(network: &Network, address: &str, cause: &str) {
    let error = call(network, address).await.unwrap_err();
    assert!(error.starts_with("not sent") && is_tls_failure(&error) && error.contains(cause), "{error}");
}

#[tokio::test]
async fn client_accepts_only_a_server_certificate_of_its_ca_for_the_dialed_name() {
    let (ca, other_ca) = (TestCa::new("ours"), TestCa::new("other"));
    let address = start_tls_server_for_clients(&ca.issue(LOOPBACK), None).await;
    assert_eq!(call(&ca.client(None), &address).await, Ok(()));
    assert_handshake_fails(&other_ca.client(None), &address, "unknown CA").await;
    let misnamed = start_tls_server_for_clients(&ca.issue("127.0.0.3"), None).await;
    assert_handshake_fails(&ca.client(None), &misnamed, "not valid for name").await;
}

#[tokio::test]
async fn handshake_fails_if_the_client_certificate_is_missing_expired_or_from_another_ca() {
    let (ca, other_ca) = (TestCa::new("ours"), TestCa::new("other"));
    let address = start_tls_server_for_clients(&ca.issue(LOOPBACK), Some(ca.path())).await;
    assert_eq!(call(&ca.client(Some(&ca.issue("client"))), &address).await, Ok(()));
    let expired = ca.save("expired", &ca.authority.issue_expired(&["client"]).unwrap());
    assert_handshake_fails(&ca.client(None), &address, "requires a client certificate").await;
    assert_handshake_fails(&ca.client(Some(&other_ca.issue("client"))), &address, "does not trust").await;
    assert_handshake_fails(&ca.client(Some(&expired)), &address, "has expired").await;
}

#[tokio::test]
async fn error_names_the_cause_for_plain_text_on_a_tls_port_and_for_tls_on_a_plain_port() {
    let ca = TestCa::new("ours");
    let address = start_tls_server_for_clients(&ca.issue(LOOPBACK), None).await;
    let error = call(&Network::System, &address).await.unwrap_err();
    assert!(error.starts_with(TLS_REQUIRED) && error.contains("https://"), "{error}");

    let mut browser = TcpStream::connect(&address).await.unwrap();
    browser.write_all(b"GET / HTTP/1.1\r\nhost: gateway\r\n\r\n").await.unwrap();
    let mut answer = String::new();
    browser.read_to_string(&mut answer).await.unwrap();
    assert!(answer.starts_with("HTTP/1.1 400") && answer.contains(TLS_REQUIRED), "{answer}");

    assert_handshake_fails(&ca.client(None), &serve(Incoming::from).await, "does not use TLS").await;
}

#[tokio::test]
async fn stalled_tls_handshakes_do_not_delay_another_client() {
    let ca = TestCa::new("ours");
    let address = start_tls_server_for_clients(&ca.issue(LOOPBACK), None).await;
    let _silent = TcpStream::connect(&address).await.unwrap();
    let mut stalled = TcpStream::connect(&address).await.unwrap();
    stalled.write_all(&[22, 3]).await.unwrap();
    assert_eq!(call(&ca.client(None), &address).await, Ok(()));
}

#[tokio::test]
async fn calls_succeed_between_adjacent_tls_modes_in_the_order_off_accept_prefer_require() {
    let ca = TestCa::new("ours");
    let mut nodes = vec![(Network::System, serve(Incoming::from).await)];
    let files = ca.issue(LOOPBACK);
    for mode in [NodeTlsMode::Accept, NodeTlsMode::Prefer, NodeTlsMode::Require] {
        let tls = NodeTls::for_host(&files, mode, "127.0.0.1:1").unwrap();
        nodes.push((tls.network(), serve(|listener| tls.incoming(listener)).await));
    }
    // True if the call must succeed. There is one row per caller and one column per server. Rows and columns are in the
    // order of the TLS modes: no TLS, `Accept`, `Prefer`, `Require`.
    let expected =
        [[true, true, true, false], [true, true, true, false], [false, true, true, true], [false, true, true, true]];
    for (caller, (network, _)) in nodes.iter().enumerate() {
        for (server, (_, address)) in nodes.iter().enumerate() {
            let result = call(network, address).await;
            assert_eq!(result.is_ok(), expected[caller][server], "{caller} calls {server}: {result:?}");
        }
    }
}

#[tokio::test]
async fn accepted_connection_exposes_the_names_in_the_callers_certificate() {
    let ca = TestCa::new("ours");
    let listener = TcpListener::bind((LOOPBACK, 0)).await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let host = NodeTls::for_host(&ca.issue(LOOPBACK), NodeTlsMode::Require, &address).unwrap();
    let network = NodeTls::for_gateway_or_operator(&ca.issue("127.0.0.3"), NodeTlsMode::Require).unwrap().network();
    tokio::spawn(async move { call(&network, &address).await });
    let Some(Ok(Accepted::Tls(_, Caller::Certified(certificate), _))) = host.incoming(listener).next().await else {
        panic!("the caller has a certificate")
    };
    assert!(certificate.is_valid_for("127.0.0.3:7100"));
    assert!(!certificate.is_valid_for("127.0.0.2:7100"));
}

#[tokio::test]
async fn client_of_a_removed_ca_is_refused_after_the_reload() {
    let (ca, old_ca) = (TestCa::new("ours"), TestCa::new("old"));
    let address = start_tls_server_for_clients(&ca.issue(LOOPBACK), Some(old_ca.path())).await;
    let network = ca.client(Some(&old_ca.issue("client")));
    assert_eq!(call(&network, &address).await, Ok(()));
    fs::write(old_ca.path(), ca.authority.certificate_pem()).unwrap();
    let refused = async { while call(&network, &address).await.is_ok() {} };
    tokio::time::timeout(Duration::from_secs(10), refused).await.expect("the CA file is reloaded");
    assert_eq!(call(&ca.client(Some(&ca.issue("client"))), &address).await, Ok(()));
}
