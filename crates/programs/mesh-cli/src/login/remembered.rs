//! Stores in `mesh.json` the gateway addresses that the user has used, and the agents that the user was invited to run
//! (as a guest). The file never holds a secret.

use std::fs::{self, File};
use std::io::{ErrorKind, Write};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use serde::{Deserialize, Serialize};

use crate::slot::Slot;

/// The gateways at which this user logged in (`accounts`) or accepted an invite (`guests`). Both lists are ordered from
/// oldest to newest.
#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Remembered {
    /// Addresses of the gateways at which the user has an account.
    accounts: Vec<String>,
    guests: Vec<Guest>,
}

#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Guest {
    slot: String,
    address: String,
}

impl Remembered {
    /// Reads `mesh.json`. Returns an empty value if the file does not exist or the user has no home folder.
    pub fn read() -> Result<Remembered> {
        folder().map_or_else(|| Ok(Remembered::default()), |folder| Remembered::read_from_folder(&folder))
    }

    /// Applies `change` to the user's saved settings, and replaces their file atomically.
    pub fn update(change: impl FnOnce(&mut Remembered)) -> Result<()> {
        let folder = folder().context("there is no folder for the configuration; set HOME or XDG_CONFIG_HOME")?;
        Remembered::update_remembered_logins_file(&folder, change)
    }

    /// Returns the gateway address to connect to. `slot` names an agent in a meshwork. If the user has accepted an
    /// invite to run that agent, returns the address saved for that invite. Otherwise returns the address of the last
    /// login or, without a login, of the last invite.
    pub fn address(&self, slot: Option<&Slot>) -> Option<&str> {
        let of_slot = slot.and_then(|slot| self.guests.iter().rfind(|guest| guest.slot == slot.to_string()));
        let of_last_invite = self.guests.last().map(|guest| &guest.address);
        of_slot.map(|guest| &guest.address).or(self.accounts.last()).or(of_last_invite).map(String::as_str)
    }

    /// Returns the agents (`MESH/AGENT`) that the user has joined as a guest, oldest first. If `address` is given,
    /// returns only the agents at that gateway.
    pub fn guest_slots(&self, address: Option<&str>) -> Vec<Slot> {
        let guests = self.guests.iter().filter(|guest| address.is_none_or(|address| guest.address == address));
        guests.filter_map(|guest| guest.slot.parse().ok()).collect()
    }

    /// Remembers a login at `address`: a guest login for the agent in `slot`, or an account login if `slot` is `None`.
    pub fn add(&mut self, address: &str, slot: Option<&Slot>) {
        self.remove(address, slot);
        match slot {
            Some(slot) => self.guests.push(Guest { slot: slot.to_string(), address: address.to_owned() }),
            None => self.accounts.push(address.to_owned()),
        }
    }

    /// Forgets a login at the gateway `address`. If `slot` names an agent, forgets the guest login for that agent. If
    /// `slot` is `None`, forgets the account login.
    pub fn remove(&mut self, address: &str, slot: Option<&Slot>) {
        match slot {
            Some(slot) => self.guests.retain(|guest| guest.address != address || guest.slot != slot.to_string()),
            None => self.accounts.retain(|account| account != address),
        }
    }

    fn read_from_folder(folder: &Path) -> Result<Remembered> {
        let path = folder.join("mesh.json");
        match fs::read(&path) {
            Ok(bytes) => serde_json::from_slice(&bytes)
                .with_context(|| format!("{} is damaged; repair it, or delete it and log in again", path.display())),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(Remembered::default()),
            Err(error) => Err(error).with_context(|| format!("cannot read {}", path.display())),
        }
    }

    fn update_remembered_logins_file(folder: &Path, change: impl FnOnce(&mut Remembered)) -> Result<()> {
        let cannot_write = || format!("cannot write in {}; set XDG_CONFIG_HOME to a writable folder", folder.display());
        fs::create_dir_all(folder).with_context(cannot_write)?;
        // Without the lock, one of two commands that run at once would lose its change.
        let lock = File::create(folder.join("mesh.lock")).with_context(cannot_write)?;
        lock.lock().with_context(cannot_write)?;
        let mut remembered = Remembered::read_from_folder(folder)?;
        change(&mut remembered);
        let mut file = tempfile::NamedTempFile::new_in(folder).with_context(cannot_write)?;
        writeln!(file, "{}", serde_json::to_string_pretty(&remembered)?).with_context(cannot_write)?;
        file.as_file().sync_all().with_context(cannot_write)?;
        file.persist(folder.join("mesh.json")).with_context(cannot_write)?;
        Ok(())
    }
}

fn folder() -> Option<PathBuf> {
    let variable = |name: &str| std::env::var_os(name).map(PathBuf::from).filter(|path| path.is_absolute());
    let usual = || match std::env::consts::OS {
        "windows" => variable("APPDATA"),
        "macos" => Some(std::env::home_dir()?.join("Library/Application Support")),
        _ => Some(std::env::home_dir()?.join(".config")),
    };
    Some(variable("XDG_CONFIG_HOME").or_else(usual)?.join("conclave"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn address_saved_for_an_agent_takes_precedence_over_the_last_login_and_the_last_invite() {
        let slot = Slot::new("shop", "designer").unwrap();
        let mut remembered = Remembered::default();
        assert_eq!(remembered.address(None), None);
        remembered.add("https://friend", Some(&slot));
        assert_eq!(remembered.address(None), Some("https://friend"));
        for address in ["https://work", "https://home", "https://work"] {
            remembered.add(address, None);
        }
        assert_eq!(remembered.address(None), Some("https://work"));
        assert_eq!(remembered.address(Some(&slot)), Some("https://friend"));
        assert_eq!(remembered.guest_slots(Some("https://work")), []);
        remembered.remove("https://work", None);
        remembered.remove("https://friend", Some(&slot));
        assert_eq!(remembered.address(Some(&slot)), Some("https://home"));
    }

    #[test]
    fn update_keeps_earlier_entries_and_leaves_a_damaged_file_alone() {
        let home = tempfile::tempdir().unwrap();
        let folder = home.path().join("conclave");
        let slots = ["shop/a", "shop/b"].map(|slot| slot.parse::<Slot>().unwrap());
        for slot in &slots {
            Remembered::update_remembered_logins_file(&folder, |remembered| {
                remembered.add("https://friend", Some(slot))
            })
            .unwrap();
        }
        assert_eq!(Remembered::read_from_folder(&folder).unwrap().guest_slots(None), slots);

        fs::write(folder.join("mesh.json"), "{").unwrap();
        assert!(
            Remembered::update_remembered_logins_file(&folder, |_| {})
                .unwrap_err()
                .to_string()
                .contains("mesh.json is damaged")
        );
        assert_eq!(fs::read_to_string(folder.join("mesh.json")).unwrap(), "{");
    }
}
