//! Checks that a node's certificates are not about to expire, and that its own CA file accepts them.

use std::time::SystemTime;

use conclave_tls::{Expiry, TlsStatus};

use super::finding::Finding;

const CHECK: &str = "certificate";

pub fn evaluate(status: &TlsStatus, now: SystemTime) -> Vec<Finding> {
    let check_expiry = |expiry: &Expiry| match expiry.is_renewal_overdue(now) {
        true => Finding::warning(CHECK, expiry.describe(now), "renew it; a running node reloads the file"),
        false => Finding::ok(CHECK, expiry.describe(now)),
    };
    let rejection = status
        .own_ca_rejection
        .as_ref()
        .map(|error| Finding::warning(CHECK, error.to_string(), "nodes with the same CA file refuse this node"));
    status.expiries.iter().map(check_expiry).chain(rejection).collect()
}

#[cfg(test)]
mod tests {
    use std::time::{Duration, UNIX_EPOCH};

    use conclave_tls::{FileKind, FileProblem, TlsError};

    use super::super::finding::Verdict;
    use super::*;

    #[test]
    fn near_expiry_and_rejection_by_the_own_ca_are_warnings() {
        let days = |count: u64| Duration::from_secs(count * 24 * 60 * 60);
        let expiry = |kind, left| Expiry { kind, path: "a.pem".into(), not_after: days(left), lifetime: days(90) };
        let problem = FileProblem::RejectedByOwnCa { ca: "ca.pem".into(), reason: "unknown issuer".to_owned() };
        let status = TlsStatus {
            expiries: vec![expiry(FileKind::Certificate, 60), expiry(FileKind::Ca, 3)],
            own_ca_rejection: Some(TlsError::File { kind: FileKind::Certificate, path: "a.pem".into(), problem }),
            failed_handshakes: 0,
        };
        let findings = evaluate(&status, UNIX_EPOCH);
        let verdicts: Vec<_> = findings.iter().map(|finding| finding.verdict).collect();
        assert_eq!(verdicts, [Verdict::Ok, Verdict::Warning, Verdict::Warning]);
        assert_eq!(findings[1].found, "a certificate from the CA file a.pem expires in 3 days");
    }
}
