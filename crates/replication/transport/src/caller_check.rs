//! Checks that a calling node is the node that it claims to be. The caller's certificate must be valid for that node's
//! address.
//!
//! | this host's table | certificate | result |
//! |---|---|---|
//! | lists the node | valid for the listed address | accepted |
//! | lists the node | not valid for it | the other hosts are asked, because the node may have moved |
//! | does not list the node, or does not exist yet | any | the other hosts are asked |
//!
//! A host must ask other hosts because its own cluster table may be outdated. If it relied on that table alone, it
//! could refuse the metadata group's leader, and so never receive a newer table. Simply accepting callers that the
//! table does not list would make the check useless, because a caller could claim a random node id. The caller is
//! refused unless another host reports an address for which the certificate is valid.
//!
//! A caller that the cluster table does not list is checked only when it sends more than its first handshake message
//! (the hello). This lets `conclave doctor` connect, which sends only a hello with a random node id. A plain-text
//! caller has no certificate and is not checked; the listener decides whether to admit it.

use std::sync::Arc;
use std::time::Duration;

use conclave_network::{Caller, CallerCertificate, WarningRateLimiter};
use conclave_types::NodeUuid;
use futures::stream::{BoxStream, StreamExt};
use tokio::time::{Instant, timeout_at};

use crate::handshake::HandshakeError;

/// Timeout for asking other hosts for the address of a node that is calling this host. It is shorter than the caller's
/// handshake timeout, so that the check ends before the caller gives up.
const REPORT_TIMEOUT: Duration = Duration::from_secs(1);

/// Source of the addresses of the cluster's nodes.
pub trait NodeDirectory: Send + Sync + 'static {
    /// Returns the node's address in this host's cluster table.
    fn listed_address(&self, node: NodeUuid) -> Option<String>;

    /// Asks other hosts for the node's address, and yields each answer as it arrives.
    fn reported_addresses(&self, node: NodeUuid) -> BoxStream<'static, String>;
}

pub(crate) struct CallerCertificateChecker {
    directory: Arc<dyn NodeDirectory>,
    warnings: WarningRateLimiter,
}

/// A postponed check of a calling node's certificate. The check could not run during the handshake, because this host's
/// cluster table did not list the node yet.
pub(crate) struct PostponedCertificateCheck {
    check: Arc<CallerCertificateChecker>,
    node: NodeUuid,
    certificate: Arc<dyn CallerCertificate>,
}

impl CallerCertificateChecker {
    pub fn new(directory: Arc<dyn NodeDirectory>) -> Arc<CallerCertificateChecker> {
        Arc::new(CallerCertificateChecker { directory, warnings: WarningRateLimiter::default() })
    }

    /// Checks the certificate of a caller that claims to be `node`. If the cluster table does not list the node yet,
    /// checks nothing and returns a `PostponedCertificateCheck`, which must be run later.
    pub async fn check_caller_in_handshake(
        self: &Arc<Self>,
        node: NodeUuid,
        caller: Caller,
    ) -> Result<Option<PostponedCertificateCheck>, HandshakeError> {
        let Caller::Certified(certificate) = caller else { return Ok(None) };
        match self.directory.listed_address(node) {
            Some(_) => self.verify(node, &*certificate).await.map(|()| None),
            None => Ok(Some(PostponedCertificateCheck { check: self.clone(), node, certificate })),
        }
    }

    async fn verify(&self, node: NodeUuid, certificate: &dyn CallerCertificate) -> Result<(), HandshakeError> {
        let listed = self.directory.listed_address(node);
        if listed.as_ref().is_some_and(|address| certificate.is_valid_for(address)) {
            return Ok(());
        }
        let deadline = Instant::now() + REPORT_TIMEOUT;
        let mut reported = self.directory.reported_addresses(node);
        while let Ok(Some(address)) = timeout_at(deadline, reported.next()).await {
            if certificate.is_valid_for(&address) {
                return Ok(());
            }
        }
        let refusal = match listed {
            Some(address) => HandshakeError::Certificate { node, address },
            None => HandshakeError::UnknownNode(node),
        };
        if self.warnings.allows_warning() {
            tracing::warn!(%refusal, "refused a peer");
        }
        Err(refusal)
    }
}

impl PostponedCertificateCheck {
    pub async fn run(self) -> Result<(), HandshakeError> {
        self.check.verify(self.node, &*self.certificate).await
    }
}

#[cfg(test)]
mod tests {
    use futures::stream;

    use super::*;

    const NODE: NodeUuid = NodeUuid([1; 16]);

    struct Directory {
        listed: Option<&'static str>,
        reported: Option<&'static str>,
    }

    impl NodeDirectory for Directory {
        fn listed_address(&self, _: NodeUuid) -> Option<String> {
            self.listed.map(str::to_owned)
        }

        /// Returns a stream of the addresses in `reported`. The stream then stays open forever, as if one host of the
        /// cluster never answered.
        fn reported_addresses(&self, _: NodeUuid) -> BoxStream<'static, String> {
            stream::iter(self.reported.map(str::to_owned)).chain(stream::pending()).boxed()
        }
    }

    struct CertificateValidForNodeA;

    impl CallerCertificate for CertificateValidForNodeA {
        fn is_valid_for(&self, address: &str) -> bool {
            address == "a:1"
        }
    }

    #[tokio::test(start_paused = true)]
    async fn caller_is_accepted_only_if_its_certificate_matches_its_address_known_here_or_to_a_peer() {
        let wrong_certificate = Err(HandshakeError::Certificate { node: NODE, address: "b:1".to_owned() });
        let rows = [
            (Some("a:1"), None, Ok(())),
            (Some("b:1"), Some("a:1"), Ok(())),
            (Some("b:1"), Some("b:1"), wrong_certificate.clone()),
            (Some("b:1"), None, wrong_certificate),
            (None, Some("a:1"), Ok(())),
            (None, Some("b:1"), Err(HandshakeError::UnknownNode(NODE))),
            (None, None, Err(HandshakeError::UnknownNode(NODE))),
        ];
        for (listed, reported, expected) in rows {
            let check = CallerCertificateChecker::new(Arc::new(Directory { listed, reported }));
            let result = match check
                .check_caller_in_handshake(NODE, Caller::Certified(Arc::new(CertificateValidForNodeA)))
                .await
            {
                Ok(Some(pending)) => {
                    assert_eq!(listed, None, "only the check of an unlisted caller is postponed");
                    pending.run().await
                }
                decided => decided.map(drop),
            };
            assert_eq!(result, expected, "listed {listed:?}, reported {reported:?}");
        }
    }

    #[tokio::test]
    async fn plain_text_caller_is_not_checked() {
        let check = CallerCertificateChecker::new(Arc::new(Directory { listed: Some("b:1"), reported: None }));
        assert!(matches!(check.check_caller_in_handshake(NODE, Caller::Anonymous).await, Ok(None)));
    }
}
