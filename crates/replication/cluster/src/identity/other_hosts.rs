//! Remembers the addresses of the other hosts, so that a host finds its cluster after the configured hosts are gone.
//!
//! The addresses are in a file outside the store, because a host needs them most when it has lost its store. The file
//! has one address per line. The file is optional: without it, a host uses only its configuration.

use std::collections::BTreeSet;
use std::fs;

use super::{DataFolder, FolderError, replace_file};
use crate::table::check_address;

const FILE: &str = "conclave-hosts";

impl DataFolder {
    /// Returns the most recently saved addresses of the other hosts.
    pub(crate) fn other_hosts(&self) -> BTreeSet<String> {
        let text = fs::read_to_string(self.path().join(FILE)).unwrap_or_default();
        text.lines().filter(|line| check_address(line).is_ok()).map(str::to_owned).collect()
    }

    pub(crate) fn remember_other_hosts(&self, addresses: &BTreeSet<String>) -> Result<(), FolderError> {
        if self.other_hosts() == *addresses {
            return Ok(());
        }
        let lines: Vec<String> = addresses.iter().map(|address| format!("{address}\n")).collect();
        replace_file(self.path(), FILE, &lines.concat())
    }
}
