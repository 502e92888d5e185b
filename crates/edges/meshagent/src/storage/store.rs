//! A room's files and documents, as one caller may use them. All paths are [normalized](super::paths::normalize).

use bytes::Bytes;
use conclave_client::{ClientError, FileWriter, UploadOptions};
use conclave_edge::{Caller, Room, last_path_segment};
use conclave_proto::v1::{
    Document, ErrorReason, File, FileCondition, GetFileRequest, ListDocumentsRequest, ListFilesRequest,
    SignFileUrlRequest, SignFileUrlResponse, file_condition,
};
use conclave_types::FilePath;
use serde_json::{Value, json};

use super::changes::Existing;
use super::paths::{prefix_of, require_name};
use super::permissions::{Action, Permissions};
use crate::aliases::Admitted;
use crate::connection::Connection;
use crate::error::{Code, Error, Result, quoted};
use crate::grants::Grants;
use crate::{Shared, sync};

/// The largest page that hosts give.
pub const PAGE_SIZE: u32 = 1_000;
/// The media type of a downloaded document, which is its state as one Yjs update.
pub const DOCUMENT_TYPE: &str = "application/octet-stream";

pub struct Store<'a> {
    pub shared: &'a Shared,
    pub grants: &'a Grants,
    pub permissions: Permissions<'a>,
    /// Its actor may use every path, so each operation checks `permissions` first.
    pub room: Room,
    caller: &'a Caller,
}

/// The thing at a path.
pub enum Entry {
    File(Box<File>),
    Document(Document),
    Folder,
}

impl<'a> Store<'a> {
    /// Writes under the participant's id, because events must name the connection. The connection ends with the
    /// caller's credential.
    pub fn of_connection(connection: &'a Connection) -> Result<Store<'a>> {
        let Connection { shared, caller, grants, room, id, .. } = connection;
        let room = caller.owner_as(id).room(&last_path_segment(room));
        shared.edge.account_of(caller, &room.name).request("meshagent.storage").map_err(conclave_edge::refusal)?;
        Ok(Store { shared, grants, permissions: Permissions::of(grants)?, room, caller })
    }

    pub fn of_request(shared: &'a Shared, admitted: &'a Admitted) -> Result<Store<'a>> {
        let Admitted { caller, grants, room } = admitted;
        let room = caller.actor_with_scopes(&["files", "sync"]).room(room);
        Ok(Store { shared, grants, permissions: Permissions::of(grants)?, room, caller })
    }

    pub fn file_name(&self, path: &str) -> String {
        format!("{}/files/{path}", self.room.path())
    }

    pub fn document_name(&self, path: &str) -> String {
        format!("{}/documents/{path}", self.room.path())
    }

    /// Finds what the caller may know about. A writer may, because a refused upload would tell it as much.
    pub async fn stat(&self, path: &str) -> Result<Option<Entry>> {
        if Action::ALL.into_iter().any(|action| self.permissions.allows(action, path)) {
            return self.find(path).await;
        }
        if !self.permissions.sees_folder(path) {
            self.permissions.require(Action::List, path)?;
        }
        Ok(self.find(path).await?.filter(|entry| matches!(entry, Entry::Folder)))
    }

    /// Finds what is at a path, without a check of permissions.
    pub async fn find(&self, path: &str) -> Result<Option<Entry>> {
        if path.is_empty() {
            return Ok(Some(Entry::Folder));
        }
        match Box::pin(self.room.call(GetFileRequest { name: self.file_name(path), ..Default::default() })).await {
            Ok(found) => return Ok(found.file.map(Box::new).map(Entry::File)),
            Err(error) if error.reason == Some(ErrorReason::FileNotFound) => {}
            Err(error) => return Err(error.into()),
        }
        if let Some((_, document)) = self.documents(path, 1).await?.pop().filter(|(first, _)| first == path) {
            return Ok(Some(Entry::Document(document)));
        }
        if !can_be_folder(path) {
            return Ok(None);
        }
        let prefix = prefix_of(path);
        let request =
            ListFilesRequest { parent: self.room.path(), prefix: prefix.clone(), page_size: 1, ..Default::default() };
        let has_files = !Box::pin(self.room.call(request)).await?.files.is_empty();
        Ok((has_files || !self.documents(&prefix, 1).await?.is_empty()).then_some(Entry::Folder))
    }

    /// Returns the first documents under a prefix with their paths, without a check of permissions.
    pub async fn documents(&self, prefix: &str, limit: u32) -> Result<Vec<(String, Document)>> {
        let start = self.document_name("");
        let mut documents = Vec::new();
        let mut request = ListDocumentsRequest {
            parent: self.room.path(),
            prefix: prefix.to_owned(),
            page_size: limit.min(PAGE_SIZE),
            ..Default::default()
        };
        loop {
            let page = Box::pin(self.room.call(request.clone())).await?;
            for document in page.documents {
                documents.push((document.name.strip_prefix(&start).unwrap_or_default().to_owned(), document));
            }
            if page.next_page_token.is_empty() || documents.len() >= limit as usize {
                return Ok(documents);
            }
            request.page_token = page.next_page_token;
        }
    }

    /// Returns the state of the document at a path that holds no file. The caller also needs the grant `sync`.
    pub async fn read_document(&self, path: &str) -> Result<Bytes> {
        self.permissions.require(Action::Read, path)?;
        if !matches!(self.find(path).await?, Some(Entry::Document(_))) {
            return Err(not_found(path));
        }
        self.grants.document_access(path)?;
        let actor = &self.room.actor;
        Box::pin(sync::state(&self.shared.sync, &actor.project, &actor.client()?, &self.document_name(path))).await
    }

    /// Checks that a URL can serve the path to the caller, and returns the file's size.
    pub async fn require_file(&self, path: &str) -> Result<u64> {
        self.permissions.require(Action::Read, path)?;
        match self.find(path).await? {
            Some(Entry::File(file)) => Ok(file.size_bytes),
            Some(Entry::Document(_)) => Err(Error::invalid(format!(
                "{} is a document, which has no URL: download or describe it",
                quoted(path)
            ))),
            _ => Err(not_found(path)),
        }
    }

    /// Signs a URL that ends with the caller's credential.
    pub async fn sign(&self, path: &str, request: SignFileUrlRequest) -> Result<SignFileUrlResponse> {
        require_name(path)?;
        self.permissions.require(if request.write { Action::Write } else { Action::Read }, path)?;
        let actor = self.caller.actor_with_scopes(&["files"]);
        Ok(Box::pin(actor.call(SignFileUrlRequest { name: self.file_name(path), ..request })).await?)
    }

    /// Starts an upload. Convert its errors with [`write_failure`].
    pub fn upload(&self, path: &str, existing: Existing, options: UploadOptions) -> Result<FileWriter> {
        require_name(path)?;
        self.permissions.require(Action::Write, path)?;
        let absent = FileCondition { kind: Some(file_condition::Kind::Absent(true)) };
        let condition = (existing == Existing::Keep).then_some(absent);
        Ok(self.room.actor.client()?.upload(UploadOptions { name: self.file_name(path), condition, ..options }))
    }
}

impl Entry {
    /// Describes the entry as the SDKs expect. Measuring a document would mean loading it, so it has no size.
    pub fn json(&self, name: &str) -> Value {
        let (size, created, updated) = match self {
            Entry::File(file) => (Some(file.size_bytes), file.create_time, file.update_time),
            Entry::Document(document) => (None, document.create_time, document.update_time),
            Entry::Folder => (None, None, None),
        };
        let [created, updated] = [created, updated].map(|time| time.map(|time| time.to_string()));
        let is_folder = matches!(self, Entry::Folder);
        json!({"name": name, "is_folder": is_folder, "size": size, "created_at": created, "updated_at": updated})
    }
}

/// False for a path that is too long for another to lie below it.
pub fn can_be_folder(path: &str) -> bool {
    (prefix_of(path) + "a").parse::<FilePath>().is_ok()
}

pub fn not_found(path: &str) -> Error {
    Error::new(Code::FileNotFound, format!("the file {} was not found", quoted(path)))
}

pub fn exists(path: &str) -> Error {
    Error::new(Code::FileExists, format!("{} exists: pass overwrite, or choose another path", quoted(path)))
}

/// Converts the error of an upload, whose only condition is that the file is absent.
pub fn write_failure(path: &str, error: ClientError) -> Error {
    if error.reason == Some(ErrorReason::ConditionFailed) { exists(path) } else { error.into() }
}
