//! Reads files straight from a backup, without a cluster.

use std::collections::HashMap;
use std::io::Write;

use anyhow::{Context, Result, ensure};
use conclave_room::backup::files::{part, part_range};
use conclave_room::{FileContent, PartBody, object_prefix};
use conclave_types::{FilePath, RoomUid};
use futures::TryStreamExt;

use crate::index::{Index, no_such_room};
use crate::manifest::{Entry, Part};
use crate::progress::Progress;
use crate::{Manifest, Repository};
pub use conclave_room::File;

/// The files of one room.
pub struct SavedFiles {
    index: Index,
    room: RoomUid,
    objects: HashMap<String, Part>,
    progress: Progress,
}

impl SavedFiles {
    pub async fn open(repository: &Repository, backup: &Manifest, project: &str, name: &str) -> Result<SavedFiles> {
        let index = Index::read(repository, backup).await?;
        let found = index.rooms.iter().find(|(_, room)| room.project == project && room.name == name);
        let room = *found.ok_or_else(|| no_such_room(backup, project, name))?.0;
        let prefix = format!("{room}/");
        let mut objects = HashMap::new();
        let mut entries = repository.entries(backup);
        while let Some(entry) = entries.try_next().await? {
            if let Entry::Object { key, part } = entry
                && key.starts_with(&prefix)
            {
                objects.insert(key, part);
            }
        }
        Ok(SavedFiles { index, room, objects, progress: Progress::new("read", 0) })
    }

    /// Returns the files whose paths start with `prefix`, in the order that reads each part once.
    pub async fn list(&mut self, prefix: &str) -> Result<Vec<(FilePath, File)>> {
        let mut files = self.index.files(self.room, prefix).await?;
        files.sort_by_key(|(_, file)| file.content.id);
        Ok(files)
    }

    pub async fn copy(&mut self, content: &FileContent, target: &mut dyn Write) -> Result<()> {
        let keys = part_range(self.index.shard(self.room), self.room, content.id);
        let mut copied = (0, 0);
        for holder in self.index.parts(&keys).iter().filter(|_| content.size_bytes > 0) {
            for record in self.index.records(holder, &keys).await? {
                let data = match part(record.value)?.body {
                    PartBody::Embedded(data) => data,
                    PartBody::Object { name, .. } => {
                        let object = self.objects.get(&format!("{}/{name}", object_prefix(self.room, content.id)));
                        let object = object.context("its content was lost before the backup: try an earlier one")?;
                        self.index.repository.read_part(object).await?.into()
                    }
                };
                target.write_all(&data)?;
                self.progress.add(data.len());
                copied = (copied.0 + data.len() as u64, crc32c::crc32c_append(copied.1, &data));
            }
        }
        ensure!(
            copied == (content.size_bytes, content.crc32c),
            "the content does not have the file's size and checksum"
        );
        Ok(())
    }
}
