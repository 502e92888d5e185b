//! Reads a room's files, their content, their changes and the unfinished uploads.

use std::ops::Range;

use conclave_types::{ContentId, FilePath, KeySelector, Revision, RoomUid, ShardId, Timestamp};

use super::{ReadLimits, revision};
use crate::codec::{Record, damaged};
use crate::file::header::ShardFileBytes;
use crate::file::retired::Retired;
use crate::keys::{Keys, smallest_greater_key};
use crate::room::RoomHeader;
use crate::state::load;
use crate::{
    File, FileContent, FilePart, FilesHeader, SkippedRevisions, StoredFileChange, TableError, TableReads, Upload,
};

/// The files of one room in a snapshot.
pub struct FilesView<'a> {
    reads: &'a dyn TableReads,
    keys: Keys,
    room: RoomUid,
    /// The room's revision in the snapshot.
    pub revision: Revision,
}

/// A version that a download asked for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FileVersion {
    pub file: File,
    /// True if the version will soon be removed, unless the leader proposes to keep it.
    pub needs_keeping: bool,
}

/// Selects one page of files.
#[derive(Debug, Clone, Copy)]
pub struct FileQuery<'a> {
    pub prefix: &'a str,
    /// Empty to list files at any depth.
    pub delimiter: &'a str,
    /// The page starts at this path, or at the first one after it.
    pub from: &'a str,
    /// The paths that the caller may read. Other files are never visited, so that even the next path reveals nothing.
    pub visible: &'a [KeySelector],
    pub limits: ReadLimits,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct FilePage {
    pub files: Vec<(FilePath, File)>,
    pub folders: Vec<String>,
    /// The path at which the next page starts; `None` on the last page.
    pub next: Option<FilePath>,
}

/// Returns the size of the content that is embedded in a shard.
pub fn shard_file_bytes(reads: &(impl TableReads + ?Sized), shard: ShardId) -> Result<u64, TableError> {
    Ok(ShardFileBytes::load(reads, &Keys::new(shard))?.0)
}

impl<'a> FilesView<'a> {
    /// Returns `None` if the room does not exist or is being deleted.
    pub fn open(reads: &'a dyn TableReads, shard: ShardId, room: RoomUid) -> Result<Option<Self>, TableError> {
        Ok(revision(reads, shard, room)?.map(|revision| FilesView { reads, keys: Keys::new(shard), room, revision }))
    }

    pub fn header(&self) -> Result<FilesHeader, TableError> {
        FilesHeader::load(self.reads, &self.keys, self.room)
    }

    /// Returns the room's time of creation, and the end of the revisions that it skipped last.
    pub fn history_start(&self) -> Result<(Timestamp, Revision), TableError> {
        let header: Option<RoomHeader> = load(self.reads, &self.keys.room_header_key(self.room))?;
        let skipped = SkippedRevisions::load(self.reads, &self.keys, self.room)?;
        let create_time = header.ok_or_else(|| damaged(RoomHeader::NAME, "missing"))?.create_time;
        Ok((create_time, skipped.0.last().map(|range| range.end).unwrap_or_default()))
    }

    pub fn file(&self, path: &FilePath) -> Result<Option<File>, TableError> {
        load(self.reads, &self.keys.file(self.room, path.as_str()))
    }

    /// Finds a version that is at `path`, or was there until recently.
    pub fn version(&self, path: &FilePath, id: ContentId, now: Timestamp) -> Result<Option<FileVersion>, TableError> {
        if let Some(file) = self.file(path)?.filter(|file| file.content.id == id) {
            return Ok(Some(FileVersion { file, needs_keeping: false }));
        }
        let retired: Option<Retired> = load(self.reads, &self.keys.retired_content(self.room, id))?;
        let Some(retired) = retired else { return Ok(None) };
        let needs_keeping = retired.extended_deadline(now, self.header()?.limits.download_grace_ms).is_some();
        let version = retired.version.filter(|version| version.paths.contains(path));
        Ok(version.map(|version| FileVersion { file: version.file, needs_keeping }))
    }

    /// Returns the parts that overlap `range`, each with its offset.
    pub fn parts(&self, content: &FileContent, range: Range<u64>) -> Result<Vec<(u64, FilePart)>, TableError> {
        let part_bytes = u64::from(content.part_bytes);
        let end = range.end.min(content.size_bytes);
        let mut parts = Vec::new();
        if range.start < end {
            for index in range.start / part_bytes..end.div_ceil(part_bytes) {
                let part = load(self.reads, &self.keys.file_part(self.room, content.id, index))?;
                parts.push((index * part_bytes, part.ok_or_else(|| damaged(FilePart::NAME, "missing for a file"))?));
            }
        }
        Ok(parts)
    }

    /// Lists one page. A folder costs one seek, however many files it holds.
    pub fn list(&self, query: FileQuery<'_>) -> Result<FilePage, TableError> {
        let all = self.keys.files_under(self.room, query.prefix);
        let mut from = all.start.max(self.keys.file(self.room, query.from));
        let mut page = FilePage::default();
        let mut bytes = 0;
        for visible in self.sorted_ranges(query.visible) {
            let end = visible.end.min(all.end.clone());
            from = from.max(visible.start);
            while from < end {
                let start = std::mem::replace(&mut from, end.clone());
                for pair in self.reads.scan(&start, &end) {
                    let (key, value) = pair?;
                    let path = self.keys.parse_file_path(&key)?;
                    if page.files.len() + page.folders.len() >= query.limits.count || bytes >= query.limits.bytes {
                        return Ok(FilePage { next: Some(path), ..page });
                    }
                    bytes += key.len() + value.len();
                    if let Some(folder) = query.folder_of(path.as_str()) {
                        from = self.keys.files_under(self.room, folder).end;
                        page.folders.push(folder.to_owned());
                        break;
                    }
                    page.files.push((path, File::decode(value)?));
                }
            }
        }
        Ok(page)
    }

    fn sorted_ranges(&self, selectors: &[KeySelector]) -> Vec<Range<Vec<u8>>> {
        let range = |selector: &KeySelector| match selector {
            KeySelector::Prefix(prefix) => self.keys.files_under(self.room, prefix.as_str()),
            KeySelector::Key(path) => {
                let key = self.keys.file(self.room, path.as_str());
                key.clone()..smallest_greater_key(key)
            }
        };
        let mut ranges: Vec<_> = selectors.iter().map(range).collect();
        ranges.sort_by(|one, other| one.start.cmp(&other.start));
        ranges
    }

    pub fn upload(&self, path: &FilePath, id: ContentId) -> Result<Option<Upload>, TableError> {
        Upload::find(self.reads, &self.keys, self.room, path, id)
    }

    /// Returns up to `count` uploads with the id `first` or a higher one, oldest first.
    pub fn uploads(&self, first: ContentId, count: usize) -> Result<Vec<Upload>, TableError> {
        let range = self.keys.uploads_from(self.room, first);
        self.reads.scan(&range.start, &range.end).take(count).map(|pair| Upload::decode(pair?.1)).collect()
    }

    /// Returns up to `count` stored changes after a revision, oldest first.
    pub fn changes(&self, after: Revision, count: usize) -> Result<Vec<(Revision, StoredFileChange)>, TableError> {
        let range = self.keys.file_changes(self.room, after);
        let mut changes = Vec::new();
        for pair in self.reads.scan(&range.start, &range.end).take(count) {
            let (key, value) = pair?;
            changes.push((Keys::parse_trailing_revision(&key)?, StoredFileChange::decode(value)?));
        }
        Ok(changes)
    }
}

impl FileQuery<'_> {
    /// Returns `path` up to the end of the first delimiter after the prefix.
    fn folder_of<'p>(&self, path: &'p str) -> Option<&'p str> {
        let (_, inside) = path.strip_prefix(self.prefix)?.split_once(self.delimiter)?;
        path.strip_suffix(inside).filter(|_| !self.delimiter.is_empty())
    }
}
