//! Lists one level of a folder. The pages have the documents and their folders first, and then the files and theirs.
//!
//! A folder that is missing or hidden is empty and no error, because every agent lists `.schemas` when it starts.

use std::collections::BTreeMap;

use conclave_proto::v1::ListFilesRequest;
use serde_json::Value;

use super::paths::{MARKER, name, prefix_of};
use super::permissions::Action;
use super::store::{Entry, PAGE_SIZE, Store, can_be_folder};
use crate::error::{Code, Error, Result};

/// Maximum number of entries in the answer of the tool `list`, which has no pages.
const MAX_ENTRIES: usize = 20_000;
/// The starts of a page token. The last document's name or the host's token follows.
const AT_DOCUMENTS: &str = "d";
const AT_FILES: &str = "f";

#[derive(Default)]
pub struct Page {
    pub entries: Vec<Value>,
    pub next_token: Option<String>,
}

struct Listing<'a> {
    store: &'a Store<'a>,
    prefix: String,
    /// The documents in the folder, and the subfolders that have documents, by name.
    documents: BTreeMap<String, Entry>,
}

/// Returns all entries, sorted by name.
pub async fn all(store: &Store<'_>, folder: &str) -> Result<Vec<Value>> {
    let Some(listing) = Listing::start(store, folder).await? else { return Ok(Vec::new()) };
    let mut entries = Vec::new();
    let mut next_token = Some(AT_DOCUMENTS.to_owned());
    while let Some(token) = next_token {
        let page = listing.page(&token, PAGE_SIZE as usize).await?;
        entries.extend(page.entries);
        next_token = page.next_token;
        if entries.len() > MAX_ENTRIES {
            let text = format!("the folder has more than {MAX_ENTRIES} entries: list it by pages, with the files API");
            return Err(Error::new(Code::OperationFailed, text));
        }
    }
    entries.sort_by(|one, other| one["name"].as_str().cmp(&other["name"].as_str()));
    Ok(entries)
}

/// Returns up to `limit` entries, which is 1 to [`PAGE_SIZE`].
pub async fn page(store: &Store<'_>, folder: &str, token: Option<&str>, limit: usize) -> Result<Page> {
    let Some(listing) = Listing::start(store, folder).await? else { return Ok(Page::default()) };
    listing.page(token.unwrap_or(AT_DOCUMENTS), limit).await
}

impl<'a> Listing<'a> {
    async fn start(store: &'a Store<'a>, folder: &str) -> Result<Option<Listing<'a>>> {
        if !can_be_folder(folder) || !store.permissions.sees_folder(folder) {
            return Ok(None);
        }
        let prefix = prefix_of(folder);
        let mut documents = BTreeMap::new();
        for (path, document) in store.documents(&prefix, u32::MAX).await? {
            let Some(inner) = path.strip_prefix(&prefix) else { continue };
            if store.permissions.allows(Action::List, &path) {
                let (name, entry) = match inner.split_once('/') {
                    Some((subfolder, _)) => (subfolder, Entry::Folder),
                    None => (inner, Entry::Document(document)),
                };
                documents.entry(name.to_owned()).or_insert(entry);
            }
        }
        Ok(Some(Listing { store, prefix, documents }))
    }

    async fn page(&self, token: &str, limit: usize) -> Result<Page> {
        match token.split_at_checked(1) {
            Some((AT_FILES, token)) => self.add_files(Vec::new(), token, limit).await,
            Some((AT_DOCUMENTS, last)) => {
                let page = self.documents_after(last, limit);
                if page.next_token.is_some() { Ok(page) } else { self.add_files(page.entries, "", limit).await }
            }
            _ => Err(Error::invalid("continuation_token is not one that a list returned")),
        }
    }

    fn documents_after(&self, last: &str, limit: usize) -> Page {
        let later: Vec<_> = self.documents.iter().filter(|(name, _)| name.as_str() > last).take(limit).collect();
        let next_token = later.last().filter(|_| later.len() == limit).map(|(name, _)| format!("{AT_DOCUMENTS}{name}"));
        Page { entries: later.iter().map(|(name, entry)| entry.json(name)).collect(), next_token }
    }

    /// Fills the page. A host's token holds the path at which its page ends, so the page goes on while that is hidden.
    async fn add_files(&self, mut entries: Vec<Value>, token: &str, limit: usize) -> Result<Page> {
        let Store { room, permissions, .. } = self.store;
        let mut page_token = token.to_owned();
        while entries.len() < limit {
            let request = ListFilesRequest {
                parent: room.path(),
                prefix: self.prefix.clone(),
                delimiter: "/".into(),
                page_size: (limit - entries.len()) as u32,
                page_token,
                ..Default::default()
            };
            let listed = Box::pin(room.call(request)).await?;
            for folder in &listed.folders {
                let folder = folder.trim_end_matches('/');
                if permissions.sees_folder(folder) && !self.documents.contains_key(name(folder)) {
                    entries.push(Entry::Folder.json(name(folder)));
                }
            }
            for file in listed.files {
                let file_name = name(&file.path).to_owned();
                if file_name != MARKER && permissions.allows(Action::List, &file.path) {
                    entries.push(Entry::File(Box::new(file)).json(&file_name));
                }
            }
            page_token = listed.next_page_token;
            if page_token.is_empty() {
                return Ok(Page { entries, next_token: None });
            }
        }
        Ok(Page { entries, next_token: Some(format!("{AT_FILES}{page_token}")) })
    }
}
