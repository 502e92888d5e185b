//! Signs each caller's claims once in a second, instead of once for each call.

use std::collections::HashMap;
use std::sync::Arc;

use conclave_auth::Claims;
use conclave_types::Timestamp;
use http::HeaderValue;
use parking_lot::Mutex;

/// Number of callers in a second from which further ones get a signature for each call.
const MAX_CALLERS: usize = 1_024;

#[derive(Default)]
pub(super) struct Signatures(Mutex<Recent>);

#[derive(Default)]
struct Recent {
    key: [u8; 32],
    second: u64,
    /// By the address of the claims. Holding them keeps other claims from getting that address.
    headers: HashMap<usize, (Arc<Claims>, HeaderValue)>,
}

impl Signatures {
    pub fn header(&self, key: [u8; 32], claims: &Arc<Claims>, now: Timestamp) -> HeaderValue {
        let address = Arc::as_ptr(claims).addr();
        if let Some((_, header)) = self.0.lock().at(key, now).headers.get(&address) {
            return header.clone();
        }
        let text = conclave_auth::claims_header_value(&key, claims, now);
        let header = HeaderValue::try_from(text).expect("base64 is a header value");
        let mut recent = self.0.lock();
        if recent.at(key, now).headers.len() < MAX_CALLERS {
            recent.headers.insert(address, (claims.clone(), header.clone()));
        }
        header
    }
}

impl Recent {
    fn at(&mut self, key: [u8; 32], now: Timestamp) -> &mut Recent {
        let second = now.0 / 1_000;
        if (self.key, self.second) != (key, second) {
            *self = Recent { key, second, headers: HashMap::new() };
        }
        self
    }
}

#[cfg(test)]
mod tests {
    use conclave_auth::{AccessibleRooms, NEVER, claims_header_value};

    use super::*;

    fn claims(participant: &str) -> Arc<Claims> {
        Arc::new(Claims {
            project: "shop".parse().unwrap(),
            participant: participant.parse().unwrap(),
            role: Default::default(),
            rooms: AccessibleRooms::All,
            rights: Default::default(),
            expires: NEVER,
            makers: Vec::new(),
            issued_for: None,
        })
    }

    #[test]
    fn signature_is_reused_only_for_the_same_claims_key_and_second() {
        let signatures = Signatures::default();
        let check = |key: u8, claims: &Arc<Claims>, now_ms, signed_ms| {
            let expected = claims_header_value(&[key; 32], claims, Timestamp(signed_ms));
            assert_eq!(signatures.header([key; 32], claims, Timestamp(now_ms)), expected);
        };
        let ada = claims("ada");
        check(1, &ada, 1_000, 1_000);
        check(1, &claims("bob"), 1_001, 1_001);
        check(1, &claims("eve"), 1_002, 1_002);
        check(1, &ada, 1_999, 1_000);
        check(2, &ada, 1_999, 1_999);
        check(2, &ada, 2_000, 2_000);
    }
}
