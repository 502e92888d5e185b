//! Calls gateways with each client tool, and prints a table of the outcomes. Each tool is tried with a valid, a wrong,
//! an expired and a missing certificate. The cases vary both the gateway's certificate and, with `--tls-client-ca`, the
//! client's certificate.

use std::collections::BTreeMap;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use anyhow::{Context, Result, anyhow, ensure};
use conclave_client::Client;
use conclave_network::Network;
use conclave_proto::v1::GetRoomRequest;
use conclave_tests::claims::says;
use conclave_tests::cluster::{Cluster, Gateway};
use conclave_tests::node::report_skipped;
use conclave_tests::tls::{CertificateFiles, ClusterCertificates, GATEWAY_IP, TestCa};
use conclave_tls::{ClientTls, Issued};
use conclave_workload::patience::eventually;
use futures::{StreamExt, TryStreamExt, stream};
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair, date_time_ymd};

use crate::tls::tools::{Connection, Outcome, Tool};
use crate::tls::{ROOM, with_tls_cluster};

/// Lifetime of the certificate that expires while its gateway runs. A gateway does not start with an expired
/// certificate, so the lifetime must exceed the time that a gateway needs to start.
const SHORT_LIFETIME: Duration = Duration::from_secs(5);
/// Number of client programs that call the gateway at the same time.
const CONCURRENT_CALLS: usize = 2;

struct Case {
    name: &'static str,
    connection: Connection,
    expected: Expected,
}

#[derive(Debug, Clone, Copy)]
enum Expected {
    Served,
    /// The client rejects the gateway's certificate, and its error message mentions a certificate.
    CertificateRejected,
    /// The call fails with any error. Most clients report only a broken connection, not its cause.
    Refused,
}

impl Expected {
    fn matches_outcome(self, outcome: &Outcome) -> bool {
        match (self, outcome) {
            (Expected::Served, Outcome::Served) | (Expected::Refused, Outcome::Refused(_)) => true,
            // Match only the lowercase stem "certificat", because Java's error says "certification path" and Python's
            // error is in capitals.
            (Expected::CertificateRejected, Outcome::Refused(output)) => output.to_lowercase().contains("certificat"),
            _ => false,
        }
    }
}

#[tokio::test]
async fn client_programs_can_call_a_gateway_only_with_valid_certificates() -> Result<()> {
    Box::pin(check_tools(Tool::find_commands())).await
}

#[tokio::test]
async fn example_clients_can_call_a_gateway_only_with_valid_certificates() -> Result<()> {
    Box::pin(check_tools(Tool::find_examples())).await
}

async fn check_tools(found: Vec<Result<Tool>>) -> Result<()> {
    let (tools, missing): (Vec<_>, Vec<_>) = found.into_iter().partition(Result::is_ok);
    let tools: Vec<Tool> = tools.into_iter().flatten().collect();
    let missing: Vec<String> = missing.into_iter().filter_map(Result::err).map(|lack| format!("{lack:#}")).collect();
    if !missing.is_empty() {
        report_skipped("some tools in the table of certificates", &anyhow!(missing.join("; ")));
    }
    if tools.is_empty() {
        return Ok(());
    }
    with_tls_cluster(1, async |cluster, certificates| {
        let token = cluster.token("newcomer").await?;
        let other_ca = TestCa::create(cluster.folder(), "other-ca")?;
        let (mut cases, _gateways) =
            start_gateway_per_certificate_kind(cluster, certificates, &other_ca, &token).await?;
        let (client_cases, _gateway) = client_certificate_cases(cluster, certificates, &other_ca, &token).await?;
        cases.extend(client_cases);
        check_each_case_with_each_tool(&tools, &cases, &token).await
    })
    .await
}

async fn check_each_case_with_each_tool(tools: &[Tool], cases: &[Case], token: &str) -> Result<()> {
    let mut table = format!("\n{:<28}", "");
    table.extend(tools.iter().map(|tool| format!("{:<10}", tool.name())));
    let mut failures = Vec::new();
    let outcomes = call_with_each_tool(tools, cases, token).await?;
    for (case, outcomes) in cases.iter().zip(outcomes.chunks(tools.len())) {
        table.push_str(&format!("\n{:<28}", case.name));
        for (tool, outcome) in tools.iter().zip(outcomes) {
            table.push_str(&format!("{:<10}", if matches!(outcome, Outcome::Served) { "served" } else { "refused" }));
            if !case.expected.matches_outcome(outcome) {
                failures.push(format!("{}, {}: expected {:?}, got {outcome:?}", tool.name(), case.name, case.expected));
            }
        }
    }
    // Unlike `eprintln!`, a direct write also shows the table when the test passes.
    writeln!(std::io::stderr(), "{table}")?;
    ensure!(failures.is_empty(), "{}", failures.join("\n"));
    Ok(())
}

/// Returns the outcomes, ordered by case and then by tool. A slow tool does not hold up the calls after it.
async fn call_with_each_tool(tools: &[Tool], cases: &[Case], token: &str) -> Result<Vec<Outcome>> {
    let pairs = cases.iter().flat_map(|case| tools.iter().map(move |tool| (case, tool)));
    let calls = pairs.enumerate().map(|(number, (case, tool))| async move {
        let room = format!("{}-{number}", tool.name());
        anyhow::Ok((number, tool.call(&case.connection, token, &room).await?))
    });
    let outcomes: BTreeMap<usize, Outcome> =
        stream::iter(calls).buffer_unordered(CONCURRENT_CALLS).try_collect().await?;
    Ok(outcomes.into_values().collect())
}

/// Starts four gateways: with a valid certificate, with an expired one, with one from another CA, and without TLS. The
/// clients have no certificates.
async fn start_gateway_per_certificate_kind(
    cluster: &Cluster,
    certificates: &ClusterCertificates,
    other_ca: &TestCa,
    token: &str,
) -> Result<(Vec<Case>, Vec<Gateway>)> {
    let (short_lived_ca, short_lived) = issue_short_lived_certificate(cluster.folder())?;
    let expired = start_gateway(cluster, Some(&short_lived), None)?;
    let valid = start_gateway(cluster, Some(&certificates.gateway), None)?;
    let wrong = start_gateway(cluster, Some(&other_ca.issue("gateway", GATEWAY_IP)?), None)?;
    let plain = start_gateway(cluster, None, None)?;
    // Wait until each gateway is running. Otherwise a call that should fail because of TLS could fail merely because
    // the port is closed.
    wait_until_serving(&valid, &certificates.ca.network(None)?, token).await?;
    wait_until_serving(&wrong, &other_ca.network(None)?, token).await?;
    wait_until_serving(&plain, &Network::System, token).await?;
    let network = ClientTls::from_files(Some(&short_lived_ca), None)?.network();
    eventually("the expiry of the gateway's certificate", || async {
        let connected = Client::connect_over(&network, ip_and_port(&expired), token).await;
        says(&connected.err().context("the certificate is still valid")?.to_string(), &["expired"])
    })
    .await?;

    let case = |name, gateway: &Gateway, trusted_ca: &Path, expected| {
        let address = ip_and_port(gateway).to_owned();
        let connection = Connection { address, trusted_ca: trusted_ca.to_owned(), client_certificate: None };
        Case { name, connection, expected }
    };
    let ca = certificates.ca.file.as_path();
    let cases = vec![
        case("gateway: valid certificate", &valid, ca, Expected::Served),
        case("gateway: other CA", &wrong, ca, Expected::CertificateRejected),
        case("gateway: expired", &expired, &short_lived_ca, Expected::CertificateRejected),
        case("gateway: no certificate", &plain, ca, Expected::Refused),
    ];
    Ok((cases, vec![valid, wrong, expired, plain]))
}

/// Starts a gateway that requires client certificates, and returns it with the test cases to run against it. The cases
/// differ only in the client's certificate.
async fn client_certificate_cases(
    cluster: &Cluster,
    certificates: &ClusterCertificates,
    other_ca: &TestCa,
    token: &str,
) -> Result<(Vec<Case>, Gateway)> {
    const NAME: &str = "client.invalid";
    let client_ca = TestCa::create(cluster.folder(), "client-ca")?;
    let valid = client_ca.issue("client", NAME)?;
    let gateway = start_gateway(cluster, Some(&certificates.gateway), Some(&client_ca.file))?;
    wait_until_serving(&gateway, &certificates.ca.network(Some(&valid))?, token).await?;
    let case = |name, client_certificate, expected| {
        let (address, trusted_ca) = (ip_and_port(&gateway).to_owned(), certificates.ca.file.clone());
        Case { name, connection: Connection { address, trusted_ca, client_certificate }, expected }
    };
    let cases = vec![
        case("client: valid certificate", Some(valid), Expected::Served),
        case("client: other CA", Some(other_ca.issue("client", NAME)?), Expected::Refused),
        case("client: expired", Some(client_ca.issue_expired("expired", NAME)?), Expected::Refused),
        case("client: no certificate", None, Expected::Refused),
    ];
    Ok((cases, gateway))
}

/// Starts a gateway that serves the web page and gRPC reflection. The openssl cases request the page, and grpcurl needs
/// reflection.
fn start_gateway(
    cluster: &Cluster,
    certificate: Option<&CertificateFiles>,
    client_ca: Option<&Path>,
) -> Result<Gateway> {
    let mut flags = vec!["--page".to_owned(), "--reflection".to_owned()];
    if let Some(files) = certificate {
        flags.extend([format!("--tls-cert={}", files.cert.display()), format!("--tls-key={}", files.key.display())]);
    }
    flags.extend(client_ca.map(|ca| format!("--tls-client-ca={}", ca.display())));
    cluster.start_extra_gateway_with_flags(&flags)
}

fn ip_and_port(gateway: &Gateway) -> &str {
    gateway.address.trim_start_matches("http://")
}

async fn wait_until_serving(gateway: &Gateway, network: &Network, token: &str) -> Result<()> {
    eventually("a gateway that serves", || async {
        let client = Client::connect_over(network, ip_and_port(gateway), token).await?;
        client.get_room(GetRoomRequest { name: format!("rooms/{ROOM}"), ..Default::default() }).await?;
        Ok(())
    })
    .await
}

/// Creates a CA, and a gateway certificate that expires after [`SHORT_LIFETIME`]. Returns the CA's file too.
fn issue_short_lived_certificate(folder: &Path) -> Result<(PathBuf, CertificateFiles)> {
    let mut ca = CertificateParams::default();
    ca.distinguished_name.push(DnType::CommonName, "short-lived-ca");
    ca.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let ca = CertifiedIssuer::self_signed(ca, KeyPair::generate()?)?;
    let ca_file = folder.join("short-lived-ca.pem");
    std::fs::write(&ca_file, ca.pem())?;

    let mut gateway = CertificateParams::new([GATEWAY_IP.to_owned()])?;
    gateway.not_after = date_time_ymd(1970, 1, 1) + SystemTime::now().duration_since(UNIX_EPOCH)? + SHORT_LIFETIME;
    let key = KeyPair::generate()?;
    let issued = Issued { certificate_pem: gateway.signed_by(&key, &ca)?.pem(), key_pem: key.serialize_pem() };
    Ok((ca_file, CertificateFiles::create(folder, "short-lived", &issued)?))
}
