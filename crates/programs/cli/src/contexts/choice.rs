//! Decides what a command takes from a context.
//!
//! - If a flag or a variable names another gateway or other hosts, the command takes nothing. So a context's
//!   credentials, and tokens that are signed with them, reach only its own cluster.
//! - If a flag or a variable gives another credential, the command takes the addresses, but no credential. A context's
//!   cluster token would otherwise outrank a weaker `--token`.

use std::collections::BTreeMap;

use anyhow::{Result, bail};
use clap::ArgMatches;
use clap::parser::ValueSource;
use conclave_types::text::trim_invisible;

use super::{Context, FLAG, Store, settings};

/// Flags that give a credential.
const CREDENTIALS: [&str; 4] = ["token", "api_key", "cluster_token", "cluster_token_file"];
/// Further settings that make sense only with the context's own credential.
const WITH_CREDENTIAL: [&str; 2] = ["project", "console_link"];

/// The values that flags and variables give to one command, by the flags' ids.
pub struct Given {
    command: String,
    values: BTreeMap<&'static str, String>,
    /// Value of `CONCLAVE_ADDRESS`, which tells the intended cluster even if the command talks only to hosts.
    pub address_variable: Option<String>,
}

impl Given {
    pub fn new(command: String, matches: &ArgMatches) -> Given {
        let value = |id: &'static str| {
            matches.ids().find(|present| present.as_str() == id)?;
            matches.value_source(id).filter(|source| *source != ValueSource::DefaultValue)?;
            Some((id, matches.get_raw(id)?.next()?.to_string_lossy().into_owned()))
        };
        let ids = [FLAG, "address", "hosts"].into_iter().chain(CREDENTIALS);
        // `token create` has the flag --token, but never uses it.
        let values = ids.filter(|id| (command.as_str(), *id) != ("token create", "token")).filter_map(value).collect();
        Given { command, values, address_variable: std::env::var("CONCLAVE_ADDRESS").ok() }
    }

    fn get(&self, id: &str) -> Option<&str> {
        self.values.get(id).map(String::as_str)
    }

    fn has_address(&self) -> bool {
        self.get("address").or(self.get("hosts")).is_some()
    }

    fn has_credential(&self) -> bool {
        CREDENTIALS.iter().any(|id| self.get(id).is_some())
    }

    fn has_other_credential(&self, context: &Context) -> bool {
        CREDENTIALS.iter().any(|id| self.get(id).is_some_and(|given| Some(trim_invisible(given)) != context.get(id)))
    }

    /// Returns the flag and the variable that name another cluster than the context's.
    fn other_cluster(&self, context: &Context) -> Option<&'static str> {
        let address = self.get("address").or(self.address_variable.as_deref());
        if address.is_some_and(|address| address.trim_end_matches('/') != context.address().trim_end_matches('/')) {
            return Some("--address or CONCLAVE_ADDRESS");
        }
        let (given, own) = (self.get("hosts")?, context.get("hosts")?);
        let is_own = |host: &str| own.split(',').any(|own| own.trim() == host.trim());
        (!given.split(',').all(is_own)).then_some("--hosts or CONCLAVE_GATEWAY_HOSTS")
    }
}

/// What a command takes from a context. Has no `Debug`, because it contains credentials.
#[derive(Default)]
pub struct Choice {
    /// New defaults, by the flags' ids.
    pub defaults: Vec<(&'static str, String)>,
    /// Line for standard error, before the command runs.
    pub notice: Option<String>,
    /// Line for standard error if the command fails.
    pub explanation: Option<String>,
}

pub fn choose(given: &Given, store: Result<Store>) -> Result<Choice> {
    let named = given.get(FLAG).filter(|name| !name.is_empty());
    let store = match store {
        Ok(store) => store,
        Err(error) if named.is_some() => return Err(error),
        Err(_) => return Ok(Choice::default()),
    };
    let unused = |reason: String| Choice {
        explanation: (named.is_none() && !given.has_credential()).then(|| reason.clone()),
        notice: named.map(|_| reason),
        ..Choice::default()
    };
    let (name, context) = match load(&store, named) {
        Ok(Some(found)) => found,
        Ok(None) => return Ok(Choice::default()),
        Err(error) if given.has_address() => return Ok(unused(format!("no context is used: {error:#}"))),
        Err(error) => return Err(error),
    };
    if let Some(flag) = given.other_cluster(&context) {
        return Ok(unused(format!("the context {name} is not used, because {flag} names another cluster")));
    }
    if store.has_ended(&name, &context) {
        let ended = format!("the context {name} belongs to a `conclave dev` that has ended");
        // A script with variables of its own must not depend on what once ran on a terminal.
        if given.has_address() || (named.is_none() && given.has_credential()) {
            return Ok(unused(ended));
        }
        bail!("{ended}\nremedy: start `conclave dev` again, or choose another with `conclave context use`");
    }
    let explanation = Some(format!("this used the context {name}, with the gateway {}", context.address()));
    Ok(Choice { defaults: defaults(given, &context), notice: None, explanation })
}

fn load(store: &Store, named: Option<&str>) -> Result<Option<(String, Context)>> {
    let file = store.read()?;
    let Some(name) = named.or(file.current.as_deref()) else { return Ok(None) };
    Ok(Some((name.to_owned(), store.usable(&file, name)?)))
}

fn defaults(given: &Given, context: &Context) -> Vec<(&'static str, String)> {
    let has_other_credential = given.has_other_credential(context);
    let applies = |key: &&'static str| match *key {
        // For backups, --project names a project in the backup.
        "project" if given.command.starts_with("backup ") => false,
        key if CREDENTIALS.contains(&key) || WITH_CREDENTIAL.contains(&key) => !has_other_credential,
        _ => true,
    };
    let keys = settings::ALL.iter().map(|setting| setting.key).filter(applies);
    keys.filter_map(|key| Some((key, context.get(key)?.to_owned()))).collect()
}
