//! Signs and verifies resume tokens, and generates session ids.

use conclave_auth::ResumeToken;
use conclave_types::SessionId;

use crate::faults::Fault;

#[derive(Clone)]
pub struct Secrets([u8; 32]);

impl Secrets {
    pub fn new(secret: [u8; 32]) -> Self {
        Secrets(secret)
    }

    pub fn sign_resume_token(&self, token: &ResumeToken) -> Vec<u8> {
        token.sign(&self.0)
    }

    pub fn verify_resume_token(&self, signed: &[u8]) -> Result<ResumeToken, Fault> {
        Ok(ResumeToken::verify(&self.0, signed)?)
    }

    /// Generates a 128-bit random session id, which is unique and cannot be guessed.
    pub fn new_session_id(&self) -> Result<SessionId, Fault> {
        let mut bytes = [0; 16];
        getrandom::fill(&mut bytes).map_err(|_| Fault::internal("randomness"))?;
        Ok(SessionId(bytes))
    }

    /// Generates a new session id for a client whose previous session is unknown to the host. The new id has the same
    /// prefix as the old id. [`line()`] returns that prefix, which all successive sessions of one client share.
    pub fn new_replacement_session_id(&self, before: SessionId) -> Result<SessionId, Fault> {
        let mut next = self.new_session_id()?;
        next.0[..PREFIX_BYTES].copy_from_slice(&before.0[..PREFIX_BYTES]);
        Ok(next)
    }
}

/// Number of leading bytes of a session id that stay the same when a client's session is replaced by a new one.
const PREFIX_BYTES: usize = 8;

/// Returns the first bytes of a session id, in hexadecimal. These bytes identify the client across sessions, because a
/// session that replaces an earlier one copies them into its own id.
pub fn line(session: SessionId) -> String {
    format!("{:016x}", prefix(session))
}

/// Returns the same bytes as [`line()`], as a number.
pub fn prefix(session: SessionId) -> u64 {
    u64::from_be_bytes(std::array::from_fn::<_, PREFIX_BYTES, _>(|index| session.0[index]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replacement_session_has_a_new_id_with_the_same_prefix() {
        let secrets = Secrets::new([7; 32]);
        let first = secrets.new_session_id().expect("randomness");
        let next = secrets.new_replacement_session_id(first).expect("randomness");
        assert_ne!(next, first);
        assert_eq!(line(next), line(first));
        assert_ne!(line(secrets.new_session_id().expect("randomness")), line(first));
    }
}
