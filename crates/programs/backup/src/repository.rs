//! Reads and writes the files of a repository, which holds the backups of one cluster.
//!
//! ```text
//! conclave-backups.json   format and key check
//! backups/ID              manifests
//! parts/XX/DIGEST         records, objects and index pages, which backups share
//! locks/                  running commands
//! ```

use std::sync::Arc;

use anyhow::{Context, Result, bail, ensure};
use conclave_objects::Objects;
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};
use serde_json::{Value, json};
use tokio::task::spawn_blocking;

use crate::manifest::{Entry, is_id, is_part_id};
use crate::seal::MAX_CONTENT_BYTES;
use crate::store::Store;
use crate::{Key, Location, Manifest, SavedRoom};

const HEADER: &str = "conclave-backups.json";
const FORMAT: u64 = 1;
/// Leaves room for the overhead of content that does not compress.
const MAX_FILE_BYTES: u64 = 2 * MAX_CONTENT_BYTES as u64;

/// The number of a page of a backup's index, and that of an entry in the page.
type Position = (usize, usize);

/// Clones are cheap.
#[derive(Clone)]
pub struct Repository {
    pub(crate) store: Store,
    pub(crate) key: Arc<Key>,
}

impl Repository {
    /// Makes no request. An object store takes its settings from the `AWS_*` variables in `environment`.
    pub fn new(location: &Location, key: Key, environment: &[(String, String)]) -> Result<Repository> {
        let store = match location {
            Location::Folder(path) => Store::Folder(path.clone()),
            Location::Objects(url) => Store::Objects(Objects::open(url, environment)?),
        };
        Ok(Repository { store, key: Arc::new(key) })
    }

    /// Checks the format and the key, and returns the ids of all backups, oldest first.
    pub async fn ids(&self) -> Result<Vec<String>> {
        self.check_header().await?;
        let mut ids = self.store.list("backups").await?;
        ids.retain(|id| is_id(id));
        ids.sort();
        Ok(ids)
    }

    /// Like [`Repository::ids`], but accepts a repository that is still unused.
    pub async fn ids_if_any(&self) -> Result<Vec<String>> {
        let is_unused = self.store.get(HEADER, 1).await?.is_none() && self.store.list("backups").await?.is_empty();
        if is_unused { Ok(Vec::new()) } else { self.ids().await }
    }

    pub fn is_encrypted(&self) -> bool {
        self.key.encrypts()
    }

    /// Returns the backup with this id, or the newest for `latest`.
    pub async fn find(&self, id: &str) -> Result<Manifest> {
        let found = self.ids().await?.into_iter().rfind(|known| known == id || id == "latest");
        self.manifest(&found.with_context(|| format!("there is no backup {id:?}: see `conclave backup list`"))?).await
    }

    /// Reads the manifest for one of the [`Repository::ids`].
    pub async fn manifest(&self, id: &str) -> Result<Manifest> {
        parse(id, &self.read(format!("backups/{id}")).await?)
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
        let pages = stream::iter(backup.index.clone()).enumerate().skip(start.0).zip(stream::repeat(self.clone()));
        let pages = pages.then(move |((page, part), repository)| async move {
            let entries: Vec<Entry> = parse(&part, &repository.read_part(&part).await?)?;
            let entries = stream::iter(entries).enumerate().skip(if page == start.0 { start.1 } else { 0 });
            anyhow::Ok(entries.map(move |(number, entry)| anyhow::Ok(((page, number), entry))))
        });
        pages.try_flatten().boxed()
    }

    pub(crate) async fn create_if_absent(&self) -> Result<()> {
        if self.store.get(HEADER, 1).await?.is_none() {
            // Parts under another key must not be mixed with new ones.
            if let Some(id) = self.store.list("backups").await?.into_iter().filter(|id| is_id(id)).max() {
                self.manifest(&id).await.with_context(|| format!("{HEADER} is missing, and the key may be wrong"))?;
            }
            self.store.put(HEADER, format!("{}\n", self.header()).into()).await?;
        }
        Ok(())
    }

    pub(crate) async fn read_part(&self, part: &str) -> Result<Vec<u8>> {
        self.read(part_name(part)?).await
    }

    /// Returns the number of bytes written.
    pub(crate) async fn write(&self, name: String, content: Vec<u8>) -> Result<u64> {
        let (key, sealed_name) = (self.key.clone(), name.clone());
        let data = spawn_blocking(move || key.seal(&sealed_name, &content)).await??;
        let bytes = data.len() as u64;
        self.store.put(&name, data.into()).await.map(|()| bytes)
    }

    async fn read(&self, name: String) -> Result<Vec<u8>> {
        let data = self.store.get(&name, MAX_FILE_BYTES).await?.with_context(|| format!("{name} is missing"))?;
        let key = self.key.clone();
        spawn_blocking(move || key.open(&name, data)).await?
    }

    fn header(&self) -> Value {
        json!({ "format": FORMAT, "key_check": self.key.encrypts().then(|| self.key.digest("key", b"")) })
    }

    async fn check_header(&self) -> Result<()> {
        let header = self.store.get(HEADER, MAX_FILE_BYTES).await?;
        let header: Value = parse(
            HEADER,
            &header.with_context(|| format!("--repository has no {HEADER}: check it, or take a first backup"))?,
        )?;
        let format = header["format"].as_u64().with_context(|| format!("{HEADER} is damaged: it names no format"))?;
        ensure!(
            format == FORMAT,
            "the backups have format {format}, and this version reads {FORMAT}: use a newer version"
        );
        match &header["key_check"] {
            found if *found == self.header()["key_check"] => Ok(()),
            Value::Null => bail!("the backups are not encrypted: omit --key-file, or begin another repository"),
            _ if self.key.encrypts() => bail!("the backups are encrypted with another key: check --key-file"),
            _ => bail!("the backups are encrypted: give --key-file"),
        }
    }
}

pub fn part_name(part: &str) -> Result<String> {
    ensure!(is_part_id(part), "the index is damaged: {part:?} is not the id of a part");
    Ok(format!("parts/{}/{part}", &part[..2]))
}

fn parse<T: serde::de::DeserializeOwned>(name: &str, json: &[u8]) -> Result<T> {
    serde_json::from_slice(json).with_context(|| format!("{name} is damaged, or a newer version wrote it"))
}
