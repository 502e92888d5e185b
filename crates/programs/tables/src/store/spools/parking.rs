//! Hands spools from one engine of a room to the next, through a folder of the table server.

use std::fs;
use std::io;
use std::path::Path;

use serde::{Deserialize, Serialize};
use tempfile::NamedTempFile;

use super::{Kept, Spool};
use crate::{Result, Store};

const LIST: &str = "list.json";

/// A spool whose content is the file named `id`.
#[derive(Serialize, Deserialize)]
struct Parked {
    id: String,
    participant: String,
    used_ms: u64,
    starts: Vec<u64>,
    size_bytes: u64,
}

impl Store {
    /// Leaves the folder empty if there is no spool.
    pub fn park_spools(&mut self, folder: &Path) -> Result<()> {
        let mut list = Vec::new();
        for (id, Kept { spool, participant, used_ms }) in std::mem::take(&mut self.spools) {
            spool.file.persist(folder.join(&id)).map_err(io::Error::from)?;
            list.push(Parked { id, participant, used_ms, starts: spool.starts, size_bytes: spool.size_bytes });
        }
        if !list.is_empty() {
            fs::write(folder.join(LIST), serde_json::to_vec(&list).map_err(io::Error::from)?)?;
        }
        Ok(())
    }

    pub fn resume_spools(&mut self, folder: &Path) -> Result<()> {
        let list: Vec<Parked> = serde_json::from_slice(&fs::read(folder.join(LIST))?).map_err(io::Error::from)?;
        for Parked { id, participant, used_ms, starts, size_bytes } in list {
            let path = NamedTempFile::new_in(&self.folder)?.into_temp_path();
            fs::rename(folder.join(&id), &path)?;
            let file = NamedTempFile::from_parts(fs::File::options().read(true).write(true).open(&path)?, path);
            self.spools.insert(id, Kept { spool: Spool { file, starts, size_bytes }, participant, used_ms });
        }
        Ok(())
    }
}
