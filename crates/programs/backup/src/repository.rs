//! Reads and writes the files of a repository, which holds the backups of one cluster.
//!
//! ```text
//! conclave-backups.json   format and key check
//! backups/ID              manifests
//! spares/ID               the same again
//! parts/XX/DIGEST         records, objects and index pages, which backups share
//! locks/                  running commands
//! ```

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, anyhow, bail, ensure};
use conclave_objects::Objects;
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};
use serde_json::{Value, json};
use tokio::task::spawn_blocking;

use crate::manifest::{Entry, Part, choose_id, is_id, is_part_id};
use crate::past::Past;
use crate::progress::note;
use crate::seal::MAX_CONTENT_BYTES;
use crate::store::Store;
use crate::{Key, Location, Manifest, SavedRoom};

pub const HEADER: &str = "conclave-backups.json";
const FORMAT: u64 = 1;
/// Leaves room for the overhead of content that does not compress.
const MAX_FILE_BYTES: u64 = 2 * MAX_CONTENT_BYTES as u64;

/// The error number of a disk that cannot read a sector.
const EIO: i32 = 5;
/// The folders that each hold a copy of every manifest.
pub const MANIFESTS: [&str; 2] = ["backups", "spares"];

/// A file of the repository is missing or has wrong content. An outage of the store is never reported as this.
#[derive(Debug, thiserror::Error)]
#[error("{0}")]
pub struct Damaged(pub String);

/// The number of a page of a backup's index, and that of an entry in the page.
type Position = (usize, usize);

/// Clones are cheap.
#[derive(Clone)]
pub struct Repository {
    pub(crate) store: Store,
    pub(crate) key: Arc<Key>,
    pub(crate) patience: Duration,
}

impl Repository {
    /// Makes no request. An object store takes its settings from the `AWS_*` variables in `environment`.
    pub fn new(location: &Location, key: Key, environment: &[(String, String)]) -> Result<Repository> {
        let store = match location {
            Location::Folder(path) => Store::Folder(path.clone()),
            Location::Objects(url) => Store::Objects(Objects::open(url, environment)?, Duration::ZERO),
        };
        Ok(Repository { store, key: Arc::new(key), patience: Duration::ZERO })
    }

    /// True unless the folder surely lacks a repository.
    pub(crate) fn is_in(folder: &std::path::Path) -> bool {
        [HEADER].into_iter().chain(MANIFESTS).any(|name| folder.join(name).try_exists().unwrap_or(true))
    }

    /// Allows slow lines, and repeats failed requests for this time. That also applies to the object store of files.
    #[must_use]
    pub fn patient(self, patience: Duration) -> Repository {
        let store = match self.store {
            Store::Objects(objects, _) => Store::patient(objects, patience),
            folder => folder,
        };
        Repository { store, patience, ..self }
    }

    /// Reads a bucket with versioning as it was at this time by the store's clock. Call [`Repository::patient`] first.
    pub fn as_of(self, time_ms: i64) -> Result<Repository> {
        let Store::Objects(objects, patience) = self.store else {
            bail!("--as-of needs a repository in a bucket with versioning, and this is a folder: omit it")
        };
        Ok(Repository { store: Store::Past(Arc::new(Past::new(objects, patience, time_ms))), ..self })
    }

    /// Returns the object store, unless the repository is a folder.
    pub fn objects(&self) -> Option<&Objects> {
        if let Store::Objects(objects, _) = &self.store { Some(objects) } else { None }
    }

    /// Checks the format and the key, and returns the ids of all backups, oldest first.
    pub async fn ids(&self) -> Result<Vec<String>> {
        self.header_damage().await?;
        self.listed_ids().await
    }

    /// Like [`Repository::ids`], but accepts a repository that is still unused.
    pub async fn ids_if_any(&self) -> Result<Vec<String>> {
        let is_unused = self.store.size(HEADER).await?.is_none() && self.listed_ids().await?.is_empty();
        if is_unused { Ok(Vec::new()) } else { self.ids().await }
    }

    pub fn is_encrypted(&self) -> bool {
        self.key.encrypts()
    }

    /// Returns the backup with this id, or the newest whole one for `latest`.
    pub async fn find(&self, id: &str) -> Result<Manifest> {
        let ids = self.ids().await?;
        let found =
            choose_id(&ids, id).with_context(|| format!("there is no backup {id:?}: see `conclave backup list`"))?;
        if let Some(newest) = ids.last().filter(|newest| id == "latest" && *newest != found) {
            note(&format!("notice: using backup {found}, because the newer backup {newest} is partial"));
        }
        self.manifest(found).await
    }

    /// Reads the manifest for one of the [`Repository::ids`].
    pub async fn manifest(&self, id: &str) -> Result<Manifest> {
        parse(id, &self.read_any(MANIFESTS.map(|folder| format!("{folder}/{id}")).into()).await?)
    }

    /// Returns the rooms of a backup, including system rooms.
    pub fn rooms(&self, backup: &Manifest) -> BoxStream<'static, Result<SavedRoom>> {
        self.rooms_from(backup, (0, 0)).map_ok(|(_, room)| room).boxed()
    }

    /// Continues a listing of rooms at `start`, without reading the earlier pages of the index.
    pub fn rooms_from(&self, backup: &Manifest, start: Position) -> BoxStream<'static, Result<(Position, SavedRoom)>> {
        let room = |(at, entry)| async move { Ok(if let Entry::Room(room) = entry { Some((at, room)) } else { None }) };
        self.entries_from(backup, start).try_filter_map(room).boxed()
    }

    pub(crate) fn entries(&self, backup: &Manifest) -> BoxStream<'static, Result<Entry>> {
        self.entries_from(backup, (0, 0)).map_ok(|(_, entry)| entry).boxed()
    }

    fn entries_from(&self, backup: &Manifest, start: Position) -> BoxStream<'static, Result<(Position, Entry)>> {
        let pages = stream::iter(backup.index_parts()).enumerate().skip(start.0).zip(stream::repeat(self.clone()));
        let pages = pages.then(move |((page, part), repository)| async move {
            let entries: Vec<Entry> = parse(&part.id, &repository.read_part(&part).await?)?;
            let entries = stream::iter(entries).enumerate().skip(if page == start.0 { start.1 } else { 0 });
            anyhow::Ok(entries.map(move |(number, entry)| anyhow::Ok(((page, number), entry))))
        });
        pages.try_flatten().boxed()
    }

    /// Writes the header of a new repository, or replaces a damaged one.
    pub(crate) async fn prepare(&self) -> Result<()> {
        let is_new = self.store.size(HEADER).await?.is_none() && self.listed_ids().await?.is_empty();
        if is_new || self.header_damage().await?.is_some() {
            self.write_header().await?;
        }
        Ok(())
    }

    pub(crate) async fn write_header(&self) -> Result<()> {
        self.store.put(HEADER, format!("{}\n", self.header()).into()).await
    }

    pub(crate) async fn read_part(&self, part: &Part) -> Result<Vec<u8>> {
        self.read_any(part.copies().map(|id| part_name(id)).collect::<Result<_>>()?).await
    }

    /// Returns the number of bytes written.
    pub(crate) async fn write(&self, name: String, content: Vec<u8>) -> Result<u64> {
        let (key, sealed_name) = (self.key.clone(), name.clone());
        let data = spawn_blocking(move || key.seal(&sealed_name, &content)).await??;
        let bytes = data.len() as u64;
        self.store.put(&name, data.into()).await.map(|()| bytes)
    }

    pub(crate) async fn read(&self, name: String) -> Result<Vec<u8>> {
        let is_bad_sector =
            |error: &anyhow::Error| error.downcast_ref().and_then(std::io::Error::raw_os_error) == Some(EIO);
        let data = match self.store.get(&name, MAX_FILE_BYTES).await {
            Err(error) if is_bad_sector(&error) => return Err(Damaged(format!("{error:#}")).into()),
            read => read?.ok_or_else(|| Damaged(format!("{name} is missing")))?,
        };
        let key = self.key.clone();
        Ok(spawn_blocking(move || key.open(&name, data)).await?.map_err(|error| Damaged(error.to_string()))?)
    }

    /// Fails unless the format and the key are right. A manifest that opens proves both, if the header does not.
    pub(crate) async fn header_damage(&self) -> Result<Option<String>> {
        let stored = self.store.get(HEADER, MAX_FILE_BYTES).await?;
        let header: Value = stored.as_ref().and_then(|json| serde_json::from_slice(json).ok()).unwrap_or_default();
        let format = header["format"].as_u64().unwrap_or(0);
        ensure!(
            format <= FORMAT,
            "the backups have format {format}, and this version reads {FORMAT}: use a newer version, or delete {HEADER} if it is damaged"
        );
        if format == FORMAT && header.get("key_check") == self.header().get("key_check") {
            return Ok(None);
        }
        let damage = format!("{HEADER} is {}", if stored.is_some() { "damaged" } else { "missing" });
        let newest = self.listed_ids().await?.pop();
        if let Some(id) = &newest
            && unless_damaged(self.manifest(id).await)?.is_ok()
        {
            return Ok(Some(damage));
        }
        Err(match &header["key_check"] {
            _ if stored.is_none() && newest.is_none() => {
                let remedy = match self.store {
                    Store::Folder(_) => "check it, or take a first backup",
                    Store::Objects(..) => "check it, or take a first backup; after a deletion, try --as-of",
                    Store::Past(_) => "give --as-of a time after a backup, and before its deletion",
                };
                anyhow!("--repository has no {HEADER}: {remedy}")
            }
            _ if format != FORMAT => anyhow!("{damage}, and the key may be wrong"),
            Value::Null => anyhow!("the backups are not encrypted: omit --key-file, or begin another repository"),
            _ if self.key.encrypts() => anyhow!("the backups are encrypted with another key: check --key-file"),
            _ => anyhow!("the backups are encrypted: give --key-file"),
        })
    }

    async fn listed_ids(&self) -> Result<Vec<String>> {
        let mut ids = std::collections::BTreeSet::new();
        for folder in MANIFESTS {
            ids.extend(self.store.list(folder).await?.into_iter().filter(|id| is_id(id)));
        }
        Ok(Vec::from_iter(ids))
    }

    /// Returns the content of the first copy that is whole.
    async fn read_any(&self, copies: Vec<String>) -> Result<Vec<u8>> {
        let mut problems = Vec::new();
        for name in copies {
            match unless_damaged(self.read(name).await)? {
                Ok(content) => return Ok(content),
                Err(Damaged(problem)) => problems.push(problem),
            }
        }
        Err(Damaged(problems.join(", and ")).into())
    }

    fn header(&self) -> Value {
        json!({ "format": FORMAT, "key_check": self.key.encrypts().then(|| self.key.digest("key", b"")) })
    }
}

/// Separates damage, after which the work goes on, from the errors that end it.
pub fn unless_damaged<T>(result: Result<T>) -> Result<Result<T, Damaged>> {
    result.map(Ok).or_else(|error| error.downcast().map(Err))
}

pub fn part_name(part: &str) -> Result<String> {
    ensure!(is_part_id(part), "the index is damaged: {part:?} is not the id of a part");
    Ok(format!("parts/{}/{part}", &part[..2]))
}

fn parse<T: serde::de::DeserializeOwned>(name: &str, json: &[u8]) -> Result<T> {
    serde_json::from_slice(json).with_context(|| format!("{name} is damaged, or a newer version wrote it"))
}
