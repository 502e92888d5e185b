//! Hands the files of databases from one engine of a room to the next, which then need not load them.
//!
//! A file gets its parked name only between calls, and loses it before its next use. The name states the content. The
//! table server passes the files on only if the room has had no other owner meanwhile.

use std::{fs, io};

use super::{Head, Store};

/// Start of the names by which the table server knows these files.
const PREFIX: &str = "database-";

impl Store {
    /// Closes all databases, and leaves their files under their parked names. All changes must have been committed.
    pub fn park_databases(&mut self) {
        let loaded = self.heads.values().filter(|head| self.loaded.contains_key(&head.id));
        for (id, name) in Vec::from_iter(loaded.map(|head| (head.id, parked_name(head)))) {
            self.loaded.remove(&id);
            // Without the file, the next engine loads the database.
            let _ = fs::rename(self.path(id), self.folder.join(name));
        }
    }

    /// Makes a parked file the database's file if it has the content of `head`, and returns true if so.
    pub(super) fn resume_database(&self, head: &Head) -> io::Result<bool> {
        let parked = self.folder.join(parked_name(head));
        let is_current = parked.metadata().is_ok_and(|file| file.len() == head.size_bytes);
        if is_current {
            fs::rename(parked, self.path(head.id))?;
        }
        self.remove_parked(head.id)?;
        Ok(is_current)
    }

    /// Removes the parked files of a database. Later writes could otherwise make an outdated name fit again.
    pub(super) fn remove_parked(&self, id: u64) -> io::Result<()> {
        let start = format!("{PREFIX}{id:016x}");
        for file in self.folder.read_dir()? {
            let file = file?;
            if file.file_name().as_encoded_bytes().starts_with(start.as_bytes()) {
                fs::remove_file(file.path())?;
            }
        }
        Ok(())
    }
}

fn parked_name(head: &Head) -> String {
    format!("{PREFIX}{:016x}-{}-{}", head.id, head.generation, head.records)
}
