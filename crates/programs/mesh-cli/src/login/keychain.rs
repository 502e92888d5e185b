//! Keeps secrets in the operating system's keychain.
//!
//! On Linux the keychain is the Secret Service on the D-Bus session bus. Editors start the MCP bridge with few
//! environment variables, which may not name that bus. The keychain still works, because the library `zbus` then looks
//! at `/run/user/UID/bus`.

use std::fmt;
use std::sync::mpsc::{RecvTimeoutError, sync_channel};
use std::time::Duration;

use anyhow::{Context, Result, anyhow, bail};

use crate::slot::Slot;

const SERVICE: &str = "conclave-mesh";
/// Time limit for reaching the keychain, which may have to start first.
const CONNECT_LIMIT: Duration = Duration::from_secs(10);
/// Time limit for one keychain operation. It is long, because the keychain may ask the user for a password. It stays
/// below the 60 seconds that editors wait for the MCP bridge to start.
const OPERATION_LIMIT: Duration = Duration::from_secs(45);

/// The name of one secret in the keychain.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Entry(String);

impl Entry {
    /// Returns the keychain entry that holds the key with which a guest acts as the agent `slot`. If `slot` is `None`,
    /// returns the entry that holds the account's key.
    pub fn for_key(address: &str, slot: Option<&Slot>) -> Entry {
        match slot {
            Some(slot) => Entry(format!("guest {slot} at {address}")),
            None => Entry(format!("account at {address}")),
        }
    }

    /// Returns the keychain entry that holds a secret while `join` runs. If `join` is interrupted, the next attempt
    /// needs that secret.
    pub fn for_unfinished_join(address: &str) -> Entry {
        Entry(format!("unfinished join at {address}"))
    }

    pub fn read(&self) -> Result<Option<String>> {
        self.operate(|entry| entry.get_password())
    }

    pub fn write(&self, secret: &str) -> Result<()> {
        let secret = secret.to_owned();
        self.operate(move |entry| entry.set_password(&secret))?.context("the keychain has no place to store a key")
    }

    /// Deletes the secret. Returns whether it existed.
    pub fn delete(&self) -> Result<bool> {
        Ok(self.operate(|entry| entry.delete_credential())?.is_some())
    }

    /// Runs an operation on this entry. Returns `None` if the entry does not exist.
    fn operate<T: Send + 'static>(
        &self,
        operation: impl FnOnce(&keyring::Entry) -> keyring::Result<T> + Send + 'static,
    ) -> Result<Option<T>> {
        connect()?;
        let name = self.0.clone();
        match within(OPERATION_LIMIT, move || operation(&keyring::Entry::new(SERVICE, &name)?))? {
            Ok(value) => Ok(Some(value)),
            Err(keyring::Error::NoEntry) => Ok(None),
            Err(error) => bail!("the keychain is locked or refuses access ({error})"),
        }
    }
}

impl fmt::Display for Entry {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.0)
    }
}

/// Checks that this machine has a keychain.
pub(crate) fn connect() -> Result<()> {
    let status = within(CONNECT_LIMIT, keyring::Entry::store_status)?;
    status.as_ref().copied().map_err(|error| anyhow!("no keychain is available ({error})"))
}

/// Runs a blocking call on its own thread, because the keychain library has no time limits. After the limit, the
/// thread is left behind and ends with the process.
#[expect(clippy::disallowed_methods, reason = "a call that may block for ever cannot run on the caller's thread")]
fn within<T: Send + 'static>(limit: Duration, call: impl FnOnce() -> T + Send + 'static) -> Result<T> {
    let (tx, rx) = sync_channel(1);
    let thread = std::thread::Builder::new().name("keychain".to_owned());
    thread.spawn(move || tx.send(call()).is_ok()).context("cannot start a thread for the keychain")?;
    rx.recv_timeout(limit).map_err(|error| match error {
        RecvTimeoutError::Timeout => anyhow!("the keychain did not answer within {limit:?}; it may be locked"),
        RecvTimeoutError::Disconnected => anyhow!("the keychain library failed"),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn call_that_blocks_fails_at_the_time_limit() {
        let (_tx, rx) = sync_channel::<()>(1);
        let error = within(Duration::from_millis(1), move || rx.recv()).unwrap_err();
        assert!(error.to_string().contains("did not answer"), "{error}");
    }
}
