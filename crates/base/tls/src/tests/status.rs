//! Tests the reports of expiry dates and failed handshakes.

use std::time::{SystemTime, UNIX_EPOCH};

use super::*;

const HOUR: Duration = Duration::from_secs(60 * 60);

#[test]
fn status_has_the_earliest_expiry_of_the_chain_and_of_the_ca_file() {
    let ca = TestCa::new("ours");
    let now = SystemTime::now();
    let short = ca.authority.issue_valid_during(&["issuer"], now - 9 * HOUR..now + HOUR).unwrap();
    let mut issued = ca.authority.issue(&["host"]).unwrap();
    issued.certificate_pem.push_str(&short.certificate_pem);
    let tls = NodeTls::for_host(&ca.save("host", &issued), NodeTlsMode::Require, "host:1").unwrap();
    let [chain, root] = &tls.status().expiries[..] else { panic!("two files") };
    assert_eq!(chain.not_after.as_secs(), (now + HOUR).duration_since(UNIX_EPOCH).unwrap().as_secs());
    assert_eq!((chain.kind, chain.lifetime), (FileKind::Certificate, 10 * HOUR));
    assert!(chain.describe(now).ends_with("host.pem expires in 60 min"), "{}", chain.describe(now));
    assert!(chain.describe(now + 2 * HOUR).ends_with("has expired"));
    assert_eq!((root.kind, root.is_renewal_overdue(now)), (FileKind::Ca, false));
}

#[test]
fn renewal_is_overdue_in_the_last_quarter_of_a_lifetime_but_for_at_most_14_days() {
    for (lifetime_hours, hours_left, is_overdue) in
        [(90 * 24_u32, 15 * 24_u32, false), (90 * 24, 13 * 24, true), (24, 8, false), (24, 5, true), (24, 0, true)]
    {
        let lifetime = lifetime_hours * HOUR;
        let expiry = Expiry { kind: FileKind::Certificate, path: PathBuf::new(), not_after: lifetime, lifetime };
        let now = UNIX_EPOCH + lifetime - hours_left * HOUR;
        assert_eq!(expiry.is_renewal_overdue(now), is_overdue, "{hours_left} of {lifetime_hours} hours");
    }
}

#[tokio::test]
async fn both_sides_count_a_refused_handshake_but_no_successful_one() {
    let (ca, other_ca) = (TestCa::new("ours"), TestCa::new("other"));
    let host = NodeTls::for_host(&ca.issue(LOOPBACK), NodeTlsMode::Require, "127.0.0.1:1").unwrap();
    let address = serve(|listener| host.incoming(listener)).await;
    assert_eq!(call(&host.network(), &address).await, Ok(()));
    assert_eq!(host.status().failed_handshakes, 0);
    let files = NodeTlsFiles { ca: ca.path(), ..other_ca.issue("gateway") };
    let gateway = NodeTls::for_gateway_or_operator(&files, NodeTlsMode::Require).unwrap();
    assert_handshake_fails(&gateway.network(), &address, "does not trust").await;
    assert_eq!((host.status().failed_handshakes, gateway.status().failed_handshakes), (1, 1));
}
