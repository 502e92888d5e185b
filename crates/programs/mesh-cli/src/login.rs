//! Finds the API key and the gateway address that a command uses, and implements `login` and `logout`.
//!
//! The key comes from the environment variable `CONCLAVE_MESH_KEY` or, if that is unset, from an entry of the system
//! keychain. The name of each entry contains the gateway's address, so a key from the keychain is sent only to the
//! gateway for which it was stored.

mod agent_keys;
pub(crate) mod keychain;
pub(crate) mod pasted;
pub(crate) mod remembered;

use std::fmt;
use std::io::{BufRead, IsTerminal, Read};

use anyhow::{Context, Result, anyhow, bail};
use clap::Args;
use serde_json::Value;

pub(crate) use self::agent_keys::{AgentKeys, for_agent};
use self::keychain::Entry;
use self::remembered::Remembered;
use crate::api::Api;
use crate::command;
use crate::slot::Slot;
use crate::verbs::print;

pub(crate) const KEY_VARIABLE: &str = "CONCLAVE_MESH_KEY";
pub(crate) const ADDRESS_VARIABLE: &str = "CONCLAVE_MESH_ADDRESS";
/// Address of `conclave dev`.
const DEFAULT_ADDRESS: &str = "http://127.0.0.1:7080";
const HOW_TO_GET_A_KEY: &str = "an operator creates a key with `conclave token create --name NAME --scope mesh`";

/// A gateway's address, and the key with which the user authenticates to that gateway.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Login {
    /// URL such as `http://host:port`, without a slash at the end.
    pub address: String,
    pub key: String,
}

impl fmt::Debug for Login {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Login").field("address", &self.address).finish_non_exhaustive()
    }
}

#[derive(Args)]
pub(crate) struct LoginArgs {
    /// Key of the account; leave it out to be asked, which keeps the key out of the shell's history
    // The argument is a list of words, so that a user can paste `Bearer KEY` without quotes.
    key: Vec<String>,
}

#[derive(Args)]
pub(crate) struct LogoutArgs {
    /// Remove the guest key that you hold for this agent, instead of your account's key
    #[arg(value_name = "MESH/AGENT")]
    slot: Option<Slot>,
}

/// Returns the gateway's address and the key to use there. Prefers a guest key for the agent `slot`, and otherwise
/// returns the account's key.
pub(crate) fn find(address: Option<&str>, slot: Option<&Slot>) -> Result<Login> {
    let address = choose_address(address, slot)?;
    match stored_key(&address, slot)? {
        Some(key) => Ok(Login { address, key }),
        None => bail!(
            "there is no key for {address}; run `{0} login --address URL`, accept an invite with `{0} join INVITE`, or \
             set {KEY_VARIABLE}",
            command()
        ),
    }
}

/// Returns the account's key. Runs `login` if there is none.
pub(crate) async fn load_or_prompt_for_key(address: Option<&str>) -> Result<Login> {
    let address = choose_address(address, None)?;
    if let Some(key) = stored_key(&address, None)? {
        return Ok(Login { address, key });
    }
    let login = Login { key: ask_for_key(&address)?, address };
    verify_and_store_key(&login).await?;
    Ok(login)
}

/// Returns the meshwork name and agent name of each invite that this user has accepted.
pub(crate) fn guest_slots() -> Vec<Slot> {
    Remembered::read().map(|remembered| remembered.guest_slots(None)).unwrap_or_default()
}

/// Returns the agents (`MESH/AGENT`) for which this user accepted an invite. If the user names a gateway address,
/// returns only the agents at that gateway.
pub(crate) fn guest_agents_at_gateway(address: Option<&str>) -> Result<Vec<Slot>> {
    let address = address_from_flag_or_environment(address)?;
    Ok(Remembered::read().map(|remembered| remembered.guest_slots(address.as_deref())).unwrap_or_default())
}

/// Returns the gateway's address. Takes the first that is set of the flag, `CONCLAVE_MESH_ADDRESS` and the user's saved
/// settings. Falls back to the address of `conclave dev`.
pub(crate) fn choose_address(flag: Option<&str>, slot: Option<&Slot>) -> Result<String> {
    match address_from_flag_or_environment(flag)? {
        Some(address) => Ok(address),
        None => pasted::address(Remembered::read()?.address(slot).unwrap_or(DEFAULT_ADDRESS)),
    }
}

pub(crate) fn remedy_for_refused_key() -> String {
    let replace = match variable(KEY_VARIABLE) {
        Some(_) => format!("check {KEY_VARIABLE}, which takes precedence over the keychain"),
        None => format!("run `{} login` with a valid key", command()),
    };
    format!("{replace}; {HOW_TO_GET_A_KEY}, and a guest needs a new invite")
}

pub(crate) async fn log_in(args: LoginArgs, address: Option<&str>) -> Result<()> {
    let address = choose_address(address, None)?;
    if !args.key.is_empty() {
        return verify_and_store_key(&Login { address, key: pasted::key(&args.key.join(" "))? }).await;
    }
    if let Some(key) = key_from_environment_variable()? {
        let login = Login { address, key };
        let me = Api::new(&login)?.get("/me").await?;
        remember(&login, &me)?;
        print::line(&describe(&login, &me))?;
        return print::line(&format!("The key comes from {KEY_VARIABLE} and was not stored."));
    }
    keychain::connect().map_err(|error| add_remedy_for_missing_keychain(&error, &address))?;
    verify_and_store_key(&Login { key: ask_for_key(&address)?, address }).await
}

pub(crate) fn log_out(args: LogoutArgs, address: Option<&str>) -> Result<()> {
    let slot = args.slot.as_ref();
    let address = choose_address(address, slot)?;
    Remembered::update(|remembered| remembered.remove(&address, slot))?;
    let entry = Entry::for_key(&address, slot);
    let was_stored = entry.delete().map_err(|error| {
        anyhow!("{error:#}; no key was removed from the keychain. If the key is in {KEY_VARIABLE}, unset the variable")
    })?;
    if variable(KEY_VARIABLE).is_some() {
        print::note(&format!("{KEY_VARIABLE} is still set, and its key is still used."));
    }
    if was_stored {
        print::line(&format!("Removed the key of {entry}. The key stays valid until it expires or is revoked."))
    } else {
        print::line(&format!("The keychain has no key of {entry}."))
    }
}

fn address_from_flag_or_environment(flag: Option<&str>) -> Result<Option<String>> {
    match flag {
        Some(flag) => pasted::address(flag).map(Some),
        None => variable(ADDRESS_VARIABLE).map(|text| pasted::address(&text).context(ADDRESS_VARIABLE)).transpose(),
    }
}

/// Returns the key with which to call the gateway. Tries the environment first, then the keychain's guest key for the
/// agent `slot`, and then the keychain's account key. Looks for a guest key even if the user's settings do not list
/// `slot`. The settings may be out of reach, because an editor may start this program without the `XDG_CONFIG_HOME` of
/// the user's shell.
fn stored_key(address: &str, slot: Option<&Slot>) -> Result<Option<String>> {
    if let Some(key) = key_from_environment_variable()? {
        return Ok(Some(key));
    }
    let read =
        |slot| Entry::for_key(address, slot).read().map_err(|error| add_remedy_for_missing_keychain(&error, address));
    match read(slot)? {
        None if slot.is_some() => read(None),
        key => Ok(key),
    }
}

fn key_from_environment_variable() -> Result<Option<String>> {
    variable(KEY_VARIABLE).map(|text| pasted::key(&text).context(KEY_VARIABLE)).transpose()
}

fn variable(name: &str) -> Option<String> {
    std::env::var_os(name).map(|value| value.to_string_lossy().into_owned()).filter(|value| !value.trim().is_empty())
}

fn add_remedy_for_missing_keychain(error: &anyhow::Error, address: &str) -> anyhow::Error {
    anyhow!(
        "{error:#}\nremedy: without a keychain, set {KEY_VARIABLE} to the key and {ADDRESS_VARIABLE} to the gateway's \
         address (now {address})"
    )
}

/// Reads the key from the terminal without showing it, or reads one line of standard input if that is no terminal.
fn ask_for_key(address: &str) -> Result<String> {
    let input = std::io::stdin();
    let mut line = String::new();
    if input.is_terminal() {
        line = rpassword::prompt_password(format!("Key for {address} (hidden): ")).context("cannot read the key")?;
    } else {
        input.lock().take(2 * pasted::MAX_KEY_BYTES as u64).read_line(&mut line).context("cannot read the key")?;
    }
    if line.trim().is_empty() {
        bail!(
            "no key was given; run `{} login` and paste the key, or set {KEY_VARIABLE}; {HOW_TO_GET_A_KEY}",
            command()
        );
    }
    pasted::key(&line)
}

/// Checks the key by asking the gateway for its owner, and stores the key in the system keychain.
async fn verify_and_store_key(login: &Login) -> Result<()> {
    let me = Api::new(login)?.get("/me").await?;
    let entry = Entry::for_key(&login.address, meshwork_and_agent_of_guest(&me)?.as_ref());
    entry.write(&login.key).map_err(|error| {
        add_remedy_for_missing_keychain(&error.context("the key is valid, but was not stored"), &login.address)
    })?;
    remember(login, &me)?;
    if key_from_environment_variable().ok().flatten().is_some_and(|key| key != login.key) {
        print::note(&format!("{KEY_VARIABLE} holds another key, which is used until you unset the variable."));
    }
    print::line(&describe(login, &me))
}

fn remember(login: &Login, me: &Value) -> Result<()> {
    let slot = meshwork_and_agent_of_guest(me)?;
    Remembered::update(|remembered| remembered.add(&login.address, slot.as_ref()))
}

/// Returns the meshwork and agent named in `me`, the gateway's response to `/me`. Returns `None` unless the caller is a
/// guest, whose key is valid for only that agent.
fn meshwork_and_agent_of_guest(me: &Value) -> Result<Option<Slot>> {
    me["meshwork"].as_str().zip(me["agent"].as_str()).map(|(mesh, agent)| Slot::new(mesh, agent)).transpose()
}

fn describe(login: &Login, me: &Value) -> String {
    let [account, name, project] = ["account", "name", "project"].map(|field| print::cell(&me[field]));
    let expiry = me["expires"].as_str().map(|time| format!(" The key expires at {time}.")).unwrap_or_default();
    format!("Logged in at {} as {name} ({account}, project {project}).{expiry}", login.address)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn debug_output_omits_the_key() {
        let login = Login { address: DEFAULT_ADDRESS.to_owned(), key: "secret".to_owned() };
        assert!(!format!("{login:?}").contains("secret"));
    }
}
