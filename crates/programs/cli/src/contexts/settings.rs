//! Defines what a context can hold.

use std::collections::BTreeMap;
use std::fmt;

use anyhow::{Context as _, Result, anyhow, bail, ensure};
use conclave_tls::NodeTlsMode;
use conclave_types::ProjectId;
use serde::{Deserialize, Serialize};

use crate::config::{GivenToken, parse_hosts};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    Text,
    File,
    /// Printed only on request.
    Secret,
}

pub struct Setting {
    /// Key in the file, and id of the flag whose default the setting replaces.
    pub key: &'static str,
    /// Flag of `conclave context create`. `None` if only `conclave dev` writes the setting.
    pub flag: Option<&'static str>,
    pub value_name: &'static str,
    pub kind: Kind,
    pub help: &'static str,
}

const fn setting(
    key: &'static str,
    flag: &'static str,
    value_name: &'static str,
    kind: Kind,
    help: &'static str,
) -> Setting {
    Setting { key, flag: Some(flag), value_name, kind, help }
}

/// Present in the contexts that `conclave dev` writes, which it may replace.
pub(super) const WRITTEN_BY: &str = "written_by";

pub const ALL: &[Setting] = &[
    setting("address", "address", "URL", Kind::Text, "Gateway to talk to"),
    setting("token", "token", "TOKEN", Kind::Secret, "Participant token, room key or API key"),
    setting("project", "project", "PROJECT", Kind::Text, "Default of --project, except for backups"),
    setting("tls_ca", "tls-ca", "FILE", Kind::File, "CA certificates (PEM) to trust for an https:// address"),
    setting("tls_cert", "tls-cert", "FILE", Kind::File, "Client certificate (PEM), for a gateway that requires one"),
    setting("tls_key", "tls-key", "FILE", Kind::File, "Private key of --tls-cert (PEM)"),
    setting("hosts", "hosts", "HOST:PORT,…", Kind::Text, "Internal addresses of hosts, for an operator's commands"),
    setting("cluster_token", "cluster-token", "SECRET", Kind::Secret, "Secret that the nodes of the cluster share"),
    setting("cluster_token_file", "cluster-token-file", "FILE", Kind::File, "File that contains the cluster token"),
    setting("node_tls_cert", "node-tls-cert", "FILE", Kind::File, "Certificate (PEM) to present to hosts"),
    setting("node_tls_key", "node-tls-key", "FILE", Kind::File, "Private key of --node-tls-cert (PEM)"),
    setting("node_tls_ca", "node-tls-ca", "FILE", Kind::File, "CA certificates (PEM) of the hosts"),
    setting("node_tls_mode", "node-tls-mode", "MODE", Kind::Text, "TLS mode of the hosts: accept, prefer or require"),
    Setting { key: "console_link", flag: None, value_name: "", kind: Kind::Secret, help: "" },
    Setting { key: WRITTEN_BY, flag: None, value_name: "", kind: Kind::Text, help: "" },
];

pub fn find(key: &str) -> Option<&'static Setting> {
    ALL.iter().find(|setting| setting.key == key)
}

/// The values of one context, by the keys of [`ALL`]. `Debug` output omits the values.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Context(pub BTreeMap<String, String>);

impl fmt::Debug for Context {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.0.keys()).finish()
    }
}

impl Context {
    pub fn get(&self, key: &str) -> Option<&str> {
        self.0.get(key).map(String::as_str)
    }

    pub fn set(&mut self, key: &str, value: impl Into<String>) {
        self.0.insert(key.to_owned(), value.into());
    }

    pub fn address(&self) -> &str {
        self.get("address").unwrap_or_default()
    }

    pub fn is_of_dev(&self) -> bool {
        self.get(WRITTEN_BY).is_some()
    }

    /// Checks the values. No error contains a secret.
    pub fn check(&self) -> Result<()> {
        for (key, value) in &self.0 {
            check_value(key, value).with_context(|| format!("the setting {key:?}"))?;
        }
        // Without these, a credential would go to the default address, which may belong to another cluster.
        ensure!(self.get("address").is_some(), "it has no address");
        match ["cluster_token", "cluster_token_file"].map(|key| self.get(key).is_some()) {
            [true, true] => bail!("it has both a cluster token and a file with one"),
            [false, false] => {}
            _ => ensure!(self.get("hosts").is_some(), "it has a cluster token, but no hosts"),
        }
        Ok(())
    }
}

fn check_value(key: &str, value: &str) -> Result<()> {
    ensure!(find(key).is_some(), "is unknown");
    ensure!(!value.is_empty(), "is empty");
    match key {
        "address" => {
            let is_url = |url: http::Uri| {
                url.authority().is_some_and(|authority| !authority.as_str().contains('@'))
                    && matches!(url.scheme_str(), None | Some("http" | "https"))
            };
            ensure!(value.parse().is_ok_and(is_url), "must be a URL such as https://conclave.example.com");
        }
        "token" => ensure!(value.bytes().all(|byte| byte.is_ascii_graphic()), "must be one token or key"),
        "project" => drop(value.parse::<ProjectId>()?),
        "hosts" => drop(parse_hosts(value)?),
        "cluster_token" => drop(value.parse::<GivenToken>()?),
        "node_tls_mode" => _ = value.parse::<NodeTlsMode>().map_err(|error| anyhow!("{error}"))?,
        _ => {}
    }
    Ok(())
}
