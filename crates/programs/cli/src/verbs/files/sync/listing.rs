//! Lists the files below a folder of a room, and keeps that list current from the room's events.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use anyhow::Result;
use conclave_client::{Client, UpdateKind};
use conclave_proto::v1;
use futures::{StreamExt, TryStreamExt, stream};
use parking_lot::Mutex;
use tokio_util::task::AbortOnDropHandle;

use crate::verbs::files::local::Folder;
use crate::verbs::files::progress::CONCURRENT_FILES;
use crate::verbs::files::remote::Remote;

/// Number of changed paths from which on a new list is cheaper than a call for each.
const MAX_CHANGES: usize = 2_000;

/// The revision of the last change of each path in the room.
type Changes = Arc<Mutex<BTreeMap<String, u64>>>;

pub struct Listing {
    /// By relative path.
    pub files: BTreeMap<String, v1::File>,
    pub revision: u64,
    pub room_created: Option<String>,
    pub history_start: u64,
    pub prefix: String,
    /// The task ends when it can no longer tell all changes.
    follower: Option<(Changes, AbortOnDropHandle<()>)>,
}

impl Listing {
    pub async fn read(remote: &Remote, prefix: String, folder: &Folder) -> Result<Listing> {
        let listed = remote.list(&prefix, "").await?;
        let with_path = |file: v1::File| Some((file.path.strip_prefix(&prefix)?.to_owned(), file));
        Ok(Listing {
            files: listed.files.into_iter().filter_map(with_path).filter(|(path, _)| !folder.excludes(path)).collect(),
            revision: listed.revision,
            room_created: listed.room_create_time.map(|time| time.to_string()),
            history_start: listed.history_start_revision,
            prefix,
            follower: None,
        })
    }

    pub fn follow(&mut self, remote: &Remote) {
        let request = v1::WatchFilesRequest {
            parent: remote.room.clone(),
            after_revision: self.revision,
            prefix: self.prefix.clone(),
        };
        let changes = Changes::default();
        let task = tokio::spawn(collect(remote.client.clone(), request, changes.clone()));
        self.follower = Some((changes, AbortOnDropHandle::new(task)));
    }

    /// Reads the changed files again, and returns their paths. Returns `None` if only a new list can tell.
    pub async fn refresh(&mut self, remote: &Remote, folder: &Folder) -> Result<Option<BTreeSet<String>>> {
        let Some((changes, _)) = self.follower.as_ref().filter(|(_, task)| !task.is_finished()) else {
            return Ok(None);
        };
        let changes = std::mem::take(&mut *changes.lock());
        let is_news = |path: &str, revision| {
            !folder.excludes(path) && self.files.get(path).is_none_or(|file| file.revision < revision)
        };
        let paths: BTreeSet<String> = changes
            .iter()
            .filter_map(|(path, revision)| path.strip_prefix(&self.prefix).filter(|path| is_news(path, *revision)))
            .map(String::from)
            .collect();
        // Unlike `GetFile`, a list tells whether a file is missing because the room was restored.
        let request = |path| v1::ListFilesRequest {
            parent: remote.room.clone(),
            prefix: format!("{}{path}", self.prefix),
            page_size: 1,
            ..Default::default()
        };
        let pages = stream::iter(&paths).map(|path| remote.client.call_with_retries(request(path)));
        let pages: Vec<_> = pages.buffered(CONCURRENT_FILES).try_collect().await?;
        for (path, mut page) in paths.iter().zip(pages) {
            let is_same_room = page.room_create_time.is_some_and(|time| Some(time.to_string()) == self.room_created);
            if !is_same_room
                || page.history_start_revision != self.history_start
                || (page.files.is_empty() && !page.next_page_token.is_empty())
            {
                return Ok(None);
            }
            self.set(path, page.files.pop().filter(|file| file.path.strip_prefix(&self.prefix) == Some(path)));
        }
        Ok(Some(paths))
    }

    pub fn set(&mut self, path: &str, file: Option<v1::File>) {
        self.files.remove(path);
        self.files.extend(file.map(|file| (path.to_owned(), file)));
    }
}

async fn collect(client: Client, request: v1::WatchFilesRequest, changes: Changes) {
    let Ok(mut updates) = client.watch_files(request).await else { return };
    while let Some(Ok(update)) = updates.next().await {
        let events = match update.kind {
            UpdateKind::Events(batch) => batch.events(),
            UpdateKind::Live(_) => continue,
            UpdateKind::Gap(_) => return,
        };
        let Ok(events) = events else { return };
        let mut changes = changes.lock();
        for event in events {
            if let Some(v1::event::Kind::FileChange(change)) = event.kind {
                changes.extend([change.path, change.new_path].map(|path| (path, event.revision)));
            }
        }
        if changes.len() > MAX_CHANGES {
            return;
        }
    }
}
