//! Chooses between the two keys of a user who has an account and has also accepted an invite.

use std::time::Duration;

use anyhow::Result;
use tokio::time::timeout;

use super::{Login, find};
use crate::api::Api;
use crate::setup::lookup;
use crate::slot::Slot;

/// Time limit for asking the gateway which meshworks the account owns. An editor waits only briefly for its bridge.
const CHOOSE_WITHIN: Duration = Duration::from_secs(5);

/// The keys with which the user might act as one agent.
pub(crate) struct AgentKeys {
    /// The guest key if there is one, and otherwise the account's key.
    closest: Login,
    /// The account's key, if `closest` is a guest key.
    account: Option<Login>,
}

/// Returns the key with which to act as an agent.
pub(crate) async fn for_agent(address: Option<&str>, slot: &Slot) -> Result<Login> {
    Ok(AgentKeys::read(address, slot)?.choose(slot).await)
}

impl AgentKeys {
    /// Reads the keys. Blocks for as long as the keychain shows a dialog.
    pub fn read(address: Option<&str>, slot: &Slot) -> Result<AgentKeys> {
        let closest = find(address, Some(slot))?;
        let account = find(Some(&closest.address), None).ok().filter(|account| *account != closest);
        Ok(AgentKeys { closest, account })
    }

    /// Returns the account's key for a meshwork that the account owns, and otherwise the guest key.
    pub async fn choose(self, slot: &Slot) -> Login {
        let Some(account) = self.account else { return self.closest };
        let Ok(api) = Api::new(&account) else { return self.closest };
        match timeout(CHOOSE_WITHIN, Box::pin(lookup::meshworks(&api))).await {
            Ok(Ok(owned)) if owned.contains_key(&slot.mesh) => account,
            _ => self.closest,
        }
    }
}
