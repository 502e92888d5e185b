//! Knows the caller of the current call, and checks its scopes.

use conclave_auth::Rights;
use conclave_proto::internal::v1::TableCall;

use crate::{Error, Family, Head, Need, Result, Store};

const DEFAULT_PAGE_SIZE: u32 = 100;
const MAX_PAGE_SIZE: u32 = 1_000;

#[derive(Default)]
pub(super) struct Caller {
    participant: String,
    rights: Rights,
    now_ms: u64,
    feature_level: u32,
}

impl Store {
    /// Notes the caller and the time of the next transaction.
    pub fn admit(&mut self, call: &TableCall, now_ms: u64) {
        let rights = Rights::from_scopes(&call.scopes).unwrap_or_default();
        self.caller =
            Caller { participant: call.participant.clone(), rights, now_ms, feature_level: call.feature_level };
        self.expire_spools();
    }

    /// True if the call may store the forms of feature level 4.
    pub fn has_level_4(&self) -> bool {
        self.caller.feature_level >= 4
    }

    /// True if the call may store the forms of feature level 5.
    pub fn has_level_5(&self) -> bool {
        self.caller.feature_level >= 5
    }

    pub fn participant(&self) -> &str {
        &self.caller.participant
    }

    /// Returns the start of the call in milliseconds since the Unix epoch. Another server's clock may be behind.
    pub fn now_ms(&self) -> u64 {
        self.caller.now_ms
    }

    pub fn require(&self, family: Family, need: Need, name: &str) -> Result<()> {
        Ok(self.caller.rights.require_named(family, need, name)?)
    }

    pub fn allows(&self, family: Family, need: Need, name: &str) -> bool {
        self.require(family, need, name).is_ok()
    }

    /// Returns a page of the readable keys `{collection}/{name}` whose names start with `prefix`, and the next token.
    pub fn page(&self, family: Family, prefix: &str, page_size: u32, token: &str) -> Result<(Vec<&Head>, String)> {
        if page_size > MAX_PAGE_SIZE {
            return Err(Error::invalid("page_size", format!("must be at most {MAX_PAGE_SIZE}")));
        }
        let size = if page_size == 0 { DEFAULT_PAGE_SIZE } else { page_size };
        let first = hex::decode(token).map_err(|_| Error::invalid("page_token", "must come from the previous page"))?;
        let collection = family.collection();
        let mut heads = self
            .list(&format!("{collection}/{prefix}"))
            .skip_while(|head| head.key.as_bytes() < first.as_slice())
            .filter(|head| self.allows(family, Need::Read, &head.key[collection.len() + 1..]));
        let page = heads.by_ref().take(size as usize).collect();
        Ok((page, heads.next().map(|head| hex::encode(&head.key)).unwrap_or_default()))
    }
}
