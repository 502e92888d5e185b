//! Builds a data folder out of a host's sight, so that a host never starts with half a backup. A journal beside it lets
//! an interrupted restore go on.

use std::fs::{self, DirBuilder, File};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use conclave_types::ClusterUuid;
use serde::{Deserialize, Serialize};

use crate::folder::{self, if_present};
use crate::manifest::Entry;

const UNFINISHED: &str = "unfinished-restore";
const JOURNAL: &str = "journal.json";
const DATA: &str = "data";
/// A host refuses a folder that has other files but not this one.
const IDENTITY: &str = "conclave-identity";

pub struct Scratch {
    pub(super) journal: Journal,
    path: PathBuf,
    /// True if the folder is deleted when this value is dropped.
    is_temporary: bool,
    _lock: File,
}

/// Records only work that is durable.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct Journal {
    /// Identifies the backup and the settings.
    task: String,
    cluster: [u8; 16],
    pub stage: Stage,
    /// Numbers of the index's entries that are done for records, and for objects.
    pub done: [usize; 2],
    pub done_bytes: u64,
    pub lost: Vec<Entry>,
}

#[derive(Default, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Stage {
    #[default]
    New,
    Loading,
    /// The remains of the lost data are being removed, so its parts are not tried again.
    Salvaging,
    Publishing,
}

impl Scratch {
    /// True if `data` holds nothing but an unfinished restore.
    pub fn fits_into(data: &Path) -> Result<bool> {
        let entries = if_present(fs::read_dir(data)).with_context(|| data.display().to_string())?;
        for entry in entries.into_iter().flatten() {
            if !matches!(entry?.file_name().to_str(), Some(UNFINISHED | "lost+found")) {
                return Ok(
                    !data.join(IDENTITY).exists() && read_journal(&data.join(UNFINISHED))?.stage == Stage::Publishing
                );
            }
        }
        Ok(true)
    }

    /// Uses a folder inside `data`, which may be the root of a volume. Goes on with an earlier attempt at the same
    /// `task`. Otherwise, also returns the cluster of the attempt that it has removed.
    pub fn inside(data: &Path, task: String) -> Result<(Scratch, Option<ClusterUuid>)> {
        let name = data.display();
        let lock = fs::create_dir_all(data).and_then(|()| File::open(data)).with_context(|| name.to_string())?;
        lock.try_lock().with_context(|| format!("another restore is using {name}"))?;
        let path = data.join(UNFINISHED);
        let mut scratch = Scratch { journal: read_journal(&path)?, path, is_temporary: false, _lock: lock };
        let goes_on = scratch.journal.task == task;
        ensure!(
            Scratch::fits_into(data)? && (goes_on || scratch.stage() != Stage::Publishing),
            "{name} is not empty, and a restore overwrites nothing: give another --data"
        );
        if goes_on {
            return Ok((scratch, None));
        }
        let abandoned = (scratch.stage() != Stage::New).then(|| scratch.cluster());
        let emptied = if_present(fs::remove_file(scratch.path.join(JOURNAL)))
            .and_then(|_| if_present(fs::remove_dir_all(&scratch.path)));
        emptied.and_then(|_| fs::create_dir_all(scratch.data())).with_context(|| scratch.path.display().to_string())?;
        scratch.journal = new_journal(task)?;
        Ok((scratch, abandoned))
    }

    /// Makes the folder in the system's folder for temporary files.
    pub fn temporary() -> Result<Scratch> {
        let path = std::env::temp_dir().join(format!("conclave-restore-{:016x}", getrandom::u64()?));
        let made = DirBuilder::new().mode(0o700).create(&path).and_then(|()| fs::create_dir(path.join(DATA)));
        made.with_context(|| format!("{} cannot be created: set TMPDIR", path.display()))?;
        Ok(Scratch { journal: new_journal(String::new())?, _lock: File::open(&path)?, path, is_temporary: true })
    }

    /// Returns the host's data folder.
    pub fn data(&self) -> PathBuf {
        self.path.join(DATA)
    }

    /// Returns the id of the new cluster.
    pub fn cluster(&self) -> ClusterUuid {
        ClusterUuid(self.journal.cluster)
    }

    pub fn stage(&self) -> Stage {
        self.journal.stage
    }

    /// Moves the content into `data`, the identity last. The store must be closed.
    pub fn publish(&mut self, data: &Path) -> Result<()> {
        self.save(Stage::Publishing)?;
        let names = fs::read_dir(self.data())?.map(|entry| Ok(entry?.file_name()));
        let mut names = names.collect::<Result<Vec<_>>>()?;
        names.sort_by_key(|name| name == IDENTITY);
        for name in names {
            fs::rename(self.data().join(&name), data.join(&name))?;
            File::open(data)?.sync_all()?;
        }
        self.is_temporary = true;
        Ok(())
    }

    pub(super) fn save(&mut self, stage: Stage) -> Result<()> {
        self.journal.stage = stage;
        if !self.is_temporary {
            folder::put(&self.path.join(JOURNAL), &serde_json::to_vec(&self.journal)?)?;
            File::open(&self.path)?.sync_all()?;
        }
        Ok(())
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        if self.is_temporary || self.stage() == Stage::New {
            let _ = fs::remove_dir_all(&self.path);
        }
    }
}

fn new_journal(task: String) -> Result<Journal> {
    let mut cluster = [0; 16];
    getrandom::fill(&mut cluster)?;
    Ok(Journal { task, cluster, ..Default::default() })
}

fn read_journal(folder: &Path) -> Result<Journal> {
    let json = if_present(fs::read(folder.join(JOURNAL)))?;
    Ok(json.and_then(|json| serde_json::from_slice(&json).ok()).unwrap_or_default())
}
