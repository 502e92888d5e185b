//! Describes a local entry without reading it.

use std::collections::BTreeMap;

use rustix::fs::{FileType, Stat};
use serde::{Deserialize, Serialize};

/// The key of the label in which a room's file has its [`Kind`].
const LABEL: &str = "conclave.kind";
/// The label of a room's file that only its owner could read when it was uploaded.
pub const PRIVATE: (&str, &str) = ("conclave.mode", "private");

/// The fields of a [`Stamp`] that stay when the file is moved.
pub type Identity = (u64, u64, (i64, i64));

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Kind {
    Plain,
    Executable,
    /// A symbolic link, whose content is its target.
    Link,
}

/// Identifies one state of a file or link. The default stands for the mark of an empty folder.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stamp {
    pub size_bytes: u64,
    pub inode: u64,
    /// Seconds and nanoseconds.
    pub modified: (i64, i64),
    /// The inode's change time, which no program can set. Versions before 0.4.0 stored neither it nor the kind.
    pub changed: Option<(i64, i64)>,
    pub kind: Option<Kind>,
    /// The size and change time of the log, for a database that is incomplete without it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub log_changed: Option<(u64, (i64, i64))>,
}

impl Kind {
    pub fn of_labels(labels: &BTreeMap<String, String>) -> Option<Kind> {
        [Kind::Plain, Kind::Executable, Kind::Link]
            .into_iter()
            .find(|kind| labels.get(LABEL).is_some_and(|word| word == kind.word()))
    }

    pub fn label(self) -> (String, String) {
        (LABEL.into(), self.word().into())
    }

    fn word(self) -> &'static str {
        match self {
            Kind::Plain => "plain",
            Kind::Executable => "executable",
            Kind::Link => "link",
        }
    }
}

impl Stamp {
    /// Returns `None` for a folder or a special file.
    pub fn of(stat: &Stat) -> Option<Stamp> {
        let kind = match FileType::from_raw_mode(stat.st_mode) {
            FileType::RegularFile if stat.st_mode & 0o100 == 0 => Kind::Plain,
            FileType::RegularFile => Kind::Executable,
            FileType::Symlink => Kind::Link,
            _ => return None,
        };
        Some(Stamp {
            size_bytes: stat.st_size as u64,
            inode: stat.st_ino,
            modified: (stat.st_mtime, stat.st_mtime_nsec as _),
            changed: Some((stat.st_ctime, stat.st_ctime_nsec as _)),
            kind: Some(kind),
            log_changed: None,
        })
    }

    pub fn is_link(&self) -> bool {
        self.kind == Some(Kind::Link)
    }

    pub fn identity(&self) -> Identity {
        (self.inode, self.size_bytes, self.modified)
    }
}

pub fn is_labelled_private(labels: &BTreeMap<String, String>) -> bool {
    labels.get(PRIVATE.0).is_some_and(|word| word == PRIVATE.1)
}
