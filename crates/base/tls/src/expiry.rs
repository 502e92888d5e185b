//! Finds out when certificates expire, and decides when their renewal is overdue.

use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use rustls::pki_types::{CertificateDer, UnixTime};
use webpki::{EndEntityCert, KeyUsage};

use crate::FileKind;

const HOUR_SECONDS: u64 = 60 * 60;
const DAY_SECONDS: u64 = 24 * HOUR_SECONDS;
/// Longest time before an expiry at which warnings begin: enough to order a certificate by hand.
const MAX_NOTICE: Duration = Duration::from_secs(14 * DAY_SECONDS);
/// Warnings begin no earlier than the last quarter of a lifetime. cert-manager and ACME clients renew when a third is
/// left, so a short-lived certificate that is renewed in time causes no warning.
const NOTICES_PER_LIFETIME: u32 = 4;

/// The validity of the certificate that expires first among those of one file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Expiry {
    pub kind: FileKind,
    pub path: PathBuf,
    /// End of the validity, as the time since 1970.
    pub not_after: Duration,
    /// Length of the whole validity.
    pub lifetime: Duration,
}

impl Expiry {
    /// Returns `None` if no certificate has dates that can be read, as with a CA of X.509 version 1.
    pub(crate) fn earliest(kind: FileKind, path: &Path, certificates: &[CertificateDer<'_>]) -> Option<Expiry> {
        let (not_before, not_after) = certificates.iter().filter_map(validity).min_by_key(|(_, end)| *end)?;
        Some(Expiry { kind, path: path.to_owned(), not_after, lifetime: not_after.saturating_sub(not_before) })
    }

    /// True if the certificate has expired or is about to. The alert `ConclaveCertificateExpiring` has the same rule.
    pub fn is_renewal_overdue(&self, now: SystemTime) -> bool {
        self.time_left(now) <= MAX_NOTICE.min(self.lifetime / NOTICES_PER_LIFETIME)
    }

    /// Returns a sentence with the file and the time that is left.
    pub fn describe(&self, now: SystemTime) -> String {
        let state = match self.time_left(now).as_secs() {
            0 => "has expired".to_owned(),
            left if left < 2 * HOUR_SECONDS => format!("expires in {} min", left.div_ceil(60)),
            left if left < 2 * DAY_SECONDS => format!("expires in {} hours", left / HOUR_SECONDS),
            left => format!("expires in {} days", left / DAY_SECONDS),
        };
        format!("a certificate from the {} file {} {state}", self.kind, self.path.display())
    }

    fn time_left(&self, now: SystemTime) -> Duration {
        self.not_after.saturating_sub(now.duration_since(UNIX_EPOCH).unwrap_or_default())
    }
}

/// Returns the start and the end of a certificate's validity, as times since 1970. webpki has no accessor for them, but
/// it checks the dates before anything else, and its errors contain them.
fn validity(certificate: &CertificateDer<'_>) -> Option<(Duration, Duration)> {
    let parsed = EndEntityCert::try_from(certificate).ok()?;
    let violated_bound = |time| {
        let time = UnixTime::since_unix_epoch(time);
        match parsed.verify_for_usage(&[], &[], &[], time, KeyUsage::client_auth(), None, None).err()? {
            webpki::Error::CertNotValidYet { not_before: bound, .. }
            | webpki::Error::CertExpired { not_after: bound, .. } => Some(Duration::from_secs(bound.as_secs())),
            _ => None,
        }
    };
    Some((violated_bound(Duration::ZERO).unwrap_or_default(), violated_bound(Duration::MAX)?))
}
