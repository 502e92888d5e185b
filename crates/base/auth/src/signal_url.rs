//! Signs and verifies the signature of a URL that gives one signal to a job. It is no bearer credential.

use serde::{Deserialize, Serialize};

use crate::RootKey;
use crate::link::{self, Link};

const LABEL: &[u8] = b"conclave signal url 1";

/// The signal that a signed URL gives.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SignalGrant {
    #[serde(flatten)]
    pub link: Link,
    /// `rooms/{room}/jobs/{job}`.
    pub name: String,
    pub signal: String,
    /// The encoded `JobValue` in base64, if the signal has a value.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value: Option<String>,
    /// True if the signer may signal only the jobs that it has sent.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub as_sender: bool,
}

impl SignalGrant {
    pub fn sign(&self, root: &RootKey) -> String {
        link::sign(root, LABEL, self)
    }

    /// Returns the grant of a signature of this cluster. The caller must check expiry and revocation.
    pub fn verify(signature: &str, root: &RootKey) -> Option<SignalGrant> {
        link::verify(root, LABEL, signature)
    }
}
