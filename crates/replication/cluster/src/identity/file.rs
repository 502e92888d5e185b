//! Format of the identity file: one human-readable field per line, with a checksum to detect a partial file.

use std::collections::BTreeMap;
use std::path::Path;
use std::str::FromStr;

use conclave_types::{ClusterUuid, NodeUuid};
use hex::FromHex;
use sha2::{Digest, Sha256};

use super::{DATA_FORMAT, FIRST_STORE, FolderError, Origin};

const HEAD: &str = "conclave data folder";

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct IdentityFileRecord {
    pub node: NodeUuid,
    pub cluster: Option<ClusterUuid>,
    pub token_proof: [u8; 32],
    pub origin: Origin,
    /// Number of the store (RocksDB database) in use. A store that replaces a damaged store gets a higher number.
    pub store: u32,
    /// True once the store numbered `store` has been created on disk.
    pub store_begun: bool,
    /// Set if the current store must not be used again. Holds the reason as one line of text.
    pub condemned: Option<String>,
}

impl IdentityFileRecord {
    pub fn encode(&self) -> String {
        let mut text = format!("{HEAD}\nformat = {DATA_FORMAT}\nnode = {}\n", self.node);
        if let Some(cluster) = self.cluster {
            text += &format!("cluster = {cluster}\n");
        }
        text += &format!("token_proof = {}\n", hex::encode(self.token_proof));
        if let Origin::Founder { hosts, position } = &self.origin {
            text += &format!("initial_hosts = {}\nposition = {position}\n", hosts.join(","));
        }
        if self.store != FIRST_STORE {
            text += &format!("store = {}\n", self.store);
        }
        if self.store_begun {
            text += "store_begun = yes\n";
        }
        if let Some(reason) = &self.condemned {
            text += &format!("condemned = {reason}\n");
        }
        let checksum = checksum(&text);
        text + &format!("checksum = {checksum}\n")
    }

    pub fn decode(bytes: &[u8], file: &Path) -> Result<Self, FolderError> {
        let damaged = |reason: &str| FolderError::Damaged { path: file.into(), reason: reason.into() };
        let text = std::str::from_utf8(bytes).map_err(|_| damaged("it is not text"))?;
        let facts = text.strip_prefix(HEAD).ok_or_else(|| damaged("it begins otherwise"))?;
        let facts: BTreeMap<&str, &str> = facts.lines().filter_map(|line| line.split_once(" = ")).collect();
        // Check the format version first: other versions may lay out the rest differently.
        let format = fact(&facts, "format").ok_or_else(|| damaged("its format is missing"))?;
        if format != DATA_FORMAT {
            return Err(FolderError::Format { path: file.into(), found: format });
        }
        let body = text.rfind("checksum = ").ok_or_else(|| damaged("its checksum is missing"))?;
        if facts.get("checksum") != Some(&checksum(&text[..body]).as_str()) {
            return Err(damaged("its checksum is wrong"));
        }
        IdentityFileRecord::from_identity_fields(&facts)
            .map_err(|field| damaged(&format!("{field} is missing or malformed")))
    }

    fn from_identity_fields(facts: &BTreeMap<&str, &str>) -> Result<Self, &'static str> {
        let cluster = match facts.get("cluster") {
            Some(text) => Some(text.parse().map_err(|_| "cluster")?),
            None => None,
        };
        let origin = match facts.get("initial_hosts") {
            Some(hosts) => Origin::Founder {
                hosts: hosts.split(',').map(ToOwned::to_owned).collect(),
                position: fact(facts, "position").ok_or("position")?,
            },
            None => Origin::Joined,
        };
        let store = match facts.get("store") {
            Some(number) => number.parse().ok().filter(|number| *number > FIRST_STORE).ok_or("store")?,
            None => FIRST_STORE,
        };
        // `store_begun` records that the store was created. Older versions of Conclave did not write that line. In
        // their identity files, a recorded cluster id shows that the node's first store was already created.
        let store_begun = facts.contains_key("store_begun") || store == FIRST_STORE && cluster.is_some();
        Ok(IdentityFileRecord {
            node: fact(facts, "node").ok_or("node")?,
            cluster,
            store,
            store_begun,
            condemned: facts.get("condemned").map(|reason| (*reason).to_owned()),
            token_proof: facts.get("token_proof").and_then(|text| FromHex::from_hex(text).ok()).ok_or("token_proof")?,
            origin,
        })
    }
}

fn fact<T: FromStr>(facts: &BTreeMap<&str, &str>, name: &str) -> Option<T> {
    facts.get(name).and_then(|text| text.parse().ok())
}

fn checksum(text: &str) -> String {
    hex::encode(&Sha256::digest(text.as_bytes())[..8])
}
