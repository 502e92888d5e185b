//! Verifies claims, signs and verifies resume tokens with the cluster secret, and generates session ids.

use conclave_auth::{Claims, ResumeToken, verify_claims};
use conclave_types::{SessionId, Timestamp};

use crate::faults::Fault;

#[derive(Clone)]
pub struct Secrets([u8; 32]);

impl Secrets {
    pub fn new(secret: [u8; 32]) -> Self {
        Secrets(secret)
    }

    pub fn open_claims(&self, signed: &[u8], now: Timestamp) -> Result<Claims, Fault> {
        Ok(verify_claims(&self.0, signed, now)?)
    }

    pub fn seal_resume_token(&self, token: &ResumeToken) -> Vec<u8> {
        token.sign(&self.0)
    }

    pub fn open_resume_token(&self, signed: &[u8]) -> Result<ResumeToken, Fault> {
        Ok(ResumeToken::verify(&self.0, signed)?)
    }

    /// Generates a 128-bit random session id, which is unique and cannot be guessed.
    pub fn new_session(&self) -> Result<SessionId, Fault> {
        let mut bytes = [0; 16];
        getrandom::fill(&mut bytes).map_err(|_| Fault::internal("randomness"))?;
        Ok(SessionId(bytes))
    }

    /// Generates the id of a new session that replaces one that the host does not know. The new id keeps the old id's
    /// prefix; see [`line()`].
    pub fn new_replacement_session_id(&self, before: SessionId) -> Result<SessionId, Fault> {
        let mut next = self.new_session()?;
        next.0[..PREFIX_BYTES].copy_from_slice(&before.0[..PREFIX_BYTES]);
        Ok(next)
    }
}

/// Length of the session id prefix that is kept when a client's session is replaced.
const PREFIX_BYTES: usize = 8;

/// Returns the id prefix, in hexadecimal, that all successive sessions of one client share.
pub fn line(session: SessionId) -> String {
    session.0[..PREFIX_BYTES].iter().map(|byte| format!("{byte:02x}")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replacement_session_has_a_new_id_with_the_same_prefix() {
        let secrets = Secrets::new([7; 32]);
        let first = secrets.new_session().expect("randomness");
        let next = secrets.new_replacement_session_id(first).expect("randomness");
        assert_ne!(next, first);
        assert_eq!(line(next), line(first));
        assert_ne!(line(secrets.new_session().expect("randomness")), line(first));
    }
}
