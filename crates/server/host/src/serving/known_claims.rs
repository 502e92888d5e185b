//! Verifies the signatures of claims, and remembers the results, because a gateway reuses a signature for a second.

use std::collections::HashMap;
use std::sync::{Arc, Weak};

use conclave_auth::{ClaimsError, DatedClaims};
use conclave_cluster::{ClusterTable, ClusterToken};
use parking_lot::Mutex;
use tonic::metadata::BinaryMetadataValue;

/// Size of the remembered headers at which all are forgotten.
const MAX_BYTES: usize = 256 << 10;

#[derive(Default)]
pub struct KnownClaims(Mutex<Known>);

#[derive(Default)]
struct Known {
    /// The table whose keys verified the claims. Another table may have revoked those keys.
    table: Weak<ClusterTable>,
    by_header: HashMap<Box<[u8]>, DatedClaims>,
    bytes: usize,
}

impl KnownClaims {
    pub fn open(
        &self,
        token: &ClusterToken,
        table: &Arc<ClusterTable>,
        header: &BinaryMetadataValue,
    ) -> Result<DatedClaims, ClaimsError> {
        let text = header.as_encoded_bytes();
        if let Some(claims) = self.0.lock().under(table).by_header.get(text) {
            return Ok(claims.clone());
        }
        let signed = header.to_bytes().map_err(|_| ClaimsError::Forged)?;
        let opened = token.accepted_claims_keys(table).find_map(|key| DatedClaims::open(&key, &signed).ok());
        let claims = opened.ok_or(ClaimsError::Forged)?;
        let mut known = self.0.lock();
        known.under(table).by_header.insert(text.into(), claims.clone());
        known.bytes += text.len();
        Ok(claims)
    }
}

impl Known {
    fn under(&mut self, table: &Arc<ClusterTable>) -> &mut Known {
        if self.table.as_ptr() != Arc::as_ptr(table) || self.bytes >= MAX_BYTES {
            *self = Known { table: Arc::downgrade(table), ..Known::default() };
        }
        self
    }
}

#[cfg(test)]
mod tests {
    use conclave_auth::{AccessibleRooms, Claims, NEVER, sign_claims};
    use conclave_cluster::Secret;
    use conclave_types::Timestamp;

    use super::*;
    use crate::recovery::tests::table;

    #[test]
    fn remembered_claims_still_age_and_end_with_the_key_that_signed_them() {
        let (known, token, first) = (KnownClaims::default(), ClusterToken::random().unwrap(), Arc::new(table()));
        let claims = Claims {
            project: "shop".parse().unwrap(),
            participant: "ada".parse().unwrap(),
            role: Default::default(),
            rooms: AccessibleRooms::All,
            rights: Default::default(),
            expires: NEVER,
            makers: Vec::new(),
            issued_for: None,
        };
        let header = BinaryMetadataValue::from_bytes(&sign_claims(&token.claims_key(&first), &claims, Timestamp(0)));
        let open = |table, now| known.open(&token, table, &header)?.at(Timestamp(now));
        assert!(Arc::ptr_eq(&open(&first, 0).unwrap(), &open(&first, 1).unwrap()));
        assert!(matches!(open(&first, 120_000), Err(ClaimsError::ClockSkew { .. })));
        let second = Arc::new(ClusterTable { secret: Secret::new([6; 32]), ..table() });
        assert!(matches!(open(&second, 0), Err(ClaimsError::Forged)));
    }
}
