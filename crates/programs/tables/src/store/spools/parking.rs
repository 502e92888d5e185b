//! Hands spools from one engine of a room to the next, as files that the table server moves between their folders.

use std::fs;
use std::io;

use serde::{Deserialize, Serialize};
use tempfile::NamedTempFile;

use super::{Kept, Spool};
use crate::{Result, Store};

const LIST: &str = "list.json";

/// A spool whose content is the file named by the prefix and `id`.
#[derive(Serialize, Deserialize)]
struct Parked {
    id: String,
    participant: String,
    used_ms: u64,
    starts: Vec<u64>,
    size_bytes: u64,
}

impl Store {
    /// Leaves no file with this prefix if there is no spool.
    pub fn park_spools(&mut self, prefix: &str) -> Result<()> {
        let mut list = Vec::new();
        for (id, Kept { spool, participant, used_ms }) in std::mem::take(&mut self.spools) {
            spool.file.persist(self.folder.join(format!("{prefix}{id}"))).map_err(io::Error::from)?;
            list.push(Parked { id, participant, used_ms, starts: spool.starts, size_bytes: spool.size_bytes });
        }
        if !list.is_empty() {
            fs::write(
                self.folder.join(format!("{prefix}{LIST}")),
                serde_json::to_vec(&list).map_err(io::Error::from)?,
            )?;
        }
        Ok(())
    }

    pub fn resume_spools(&mut self, prefix: &str) -> Result<()> {
        let list_path = self.folder.join(format!("{prefix}{LIST}"));
        let list = fs::read(&list_path)?;
        fs::remove_file(list_path)?;
        let list: Vec<Parked> = serde_json::from_slice(&list).map_err(io::Error::from)?;
        for Parked { id, participant, used_ms, starts, size_bytes } in list {
            let path = NamedTempFile::new_in(&self.folder)?.into_temp_path();
            fs::rename(self.folder.join(format!("{prefix}{id}")), &path)?;
            let file = NamedTempFile::from_parts(fs::File::options().read(true).write(true).open(&path)?, path);
            self.spools.insert(id, Kept { spool: Spool { file, starts, size_bytes }, participant, used_ms });
        }
        Ok(())
    }
}
