//! Parses and validates the names of agents and of their meshworks.

use std::fmt;
use std::str::FromStr;

use anyhow::{Context, Result, ensure};

const MAX_NAME_BYTES: usize = 63;

/// Identifies one agent of one meshwork, written `MESH/AGENT`. Both names are validated, so they are safe in URLs and
/// file names.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Slot {
    pub mesh: String,
    pub agent: String,
}

impl Slot {
    pub fn new(mesh: impl AsRef<str>, agent: impl AsRef<str>) -> Result<Slot> {
        Ok(Slot { mesh: parse_meshwork_name(mesh.as_ref())?, agent: parse_agent(agent.as_ref())? })
    }
}

impl FromStr for Slot {
    type Err = anyhow::Error;

    fn from_str(text: &str) -> Result<Slot> {
        let (mesh, agent) = text.split_once('/').context("write MESH/AGENT, such as my-project/backend")?;
        Slot::new(mesh, agent)
    }
}

impl fmt::Display for Slot {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}/{}", self.mesh, self.agent)
    }
}

pub(crate) fn parse_meshwork_name(name: &str) -> Result<String> {
    parse_name("a meshwork", name)
}

pub(crate) fn parse_agent(name: &str) -> Result<String> {
    parse_name("an agent", name)
}

fn parse_name(owner: &str, name: &str) -> Result<String> {
    let is_allowed = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'-';
    ensure!(
        (1..=MAX_NAME_BYTES).contains(&name.len())
            && name.bytes().all(is_allowed)
            && !name.starts_with('-')
            && !name.ends_with('-'),
        "the name of {owner} must have 1 to {MAX_NAME_BYTES} lower case letters, digits and hyphens, and no hyphen at \
         the start or end"
    );
    Ok(name.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slot_is_printed_as_it_was_parsed() {
        for text in ["my-project/backend", "a/1", &format!("{}/b", "a".repeat(63))] {
            assert_eq!(text.parse::<Slot>().unwrap().to_string(), text);
        }
    }

    #[test]
    fn parsing_refuses_an_invalid_meshwork_or_agent_name() {
        for text in ["", "a", "a/", "/b", "a/b/c", "A/b", "../b", "-a/b", "a/b-", "a/b?c", &format!("a/{:064}", 0)] {
            assert!(text.parse::<Slot>().is_err(), "{text}");
        }
    }
}
