//! Deletes, moves and copies files, documents and folders.
//!
//! An operation on a folder checks the permissions for all its contents before it changes any. It is not atomic, and
//! repeating it with `overwrite` completes it.

use conclave_client::UploadOptions;
use conclave_edge::Transaction;
use conclave_proto::v1::commit_write::Kind as Write;
use conclave_proto::v1::{
    DeleteDocumentRequest, DeleteFileRequest, ErrorReason, FileCondition, ListFilesRequest, MoveFileRequest,
    PushUpdateRequest, RenameDocumentRequest, file_condition,
};
use conclave_types::FilePath;

use super::paths::{MARKER, is_within, prefix_of, require_name};
use super::permissions::Action;
use super::store::{Entry, PAGE_SIZE, Store, exists, not_found, write_failure};
use crate::error::{Code, Error, Result, quoted};
use crate::grants::Access;
use crate::sync;

/// Maximum number of files and documents in one operation.
const MAX_LEAVES: usize = 100_000;
/// Number of files that one commit deletes or moves.
const FILES_PER_COMMIT: usize = 64;

/// The fate of what is at the destination.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Existing {
    Keep,
    Replace,
}

/// The folders that a deletion takes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Depth {
    OnlyEmpty,
    Recursive,
}

/// A file or a document.
struct Leaf {
    path: String,
    is_document: bool,
    /// The version that was copied, which is the only one that a move may delete.
    copied_etag: Option<String>,
}

impl Existing {
    pub fn from_overwrite(overwrite: bool) -> Existing {
        if overwrite { Existing::Replace } else { Existing::Keep }
    }
}

impl Depth {
    pub fn from_recursive(recursive: bool) -> Depth {
        if recursive { Depth::Recursive } else { Depth::OnlyEmpty }
    }
}

impl Leaf {
    fn file(path: String) -> Leaf {
        Leaf { path, is_document: false, copied_etag: None }
    }

    fn document(path: String) -> Leaf {
        Leaf { is_document: true, ..Leaf::file(path) }
    }

    /// Returns the leaf's path after `from` has become `to`.
    fn destination(&self, from: &str, to: &str) -> String {
        format!("{to}{}", self.path.strip_prefix(from).unwrap_or_default())
    }
}

impl Store<'_> {
    /// Creates a folder that stays without files.
    pub async fn make_folder(&self, path: &str) -> Result<()> {
        require_name(path)?;
        let marker = prefix_of(path) + MARKER;
        Box::pin(self.upload(&marker, Existing::Replace, UploadOptions::default())?.finish()).await?;
        Ok(())
    }

    /// Returns false if nothing is at the path.
    pub async fn delete(&self, path: &str, depth: Depth) -> Result<bool> {
        let leaves = self.leaves(path, depth).await?;
        self.require_all(Action::Delete, path, &leaves)?;
        self.remove(&leaves).await?;
        Ok(!leaves.is_empty())
    }

    pub async fn copy_to(&self, from: &str, target: &Store<'_>, to: &str, existing: Existing) -> Result<()> {
        let mut leaves = self.plan(from, target, to, existing).await?;
        for leaf in &mut leaves {
            let destination = leaf.destination(from, to);
            Box::pin(self.copy_leaf(leaf, target, &destination, existing)).await?;
        }
        Ok(())
    }

    pub async fn move_to(&self, from: &str, target: &Store<'_>, to: &str, existing: Existing) -> Result<()> {
        let mut leaves = self.plan(from, target, to, existing).await?;
        self.require_all(Action::Delete, from, &leaves)?;
        for batch in leaves.chunks_mut(FILES_PER_COMMIT) {
            let mut transaction = Transaction::default();
            for leaf in batch {
                let new_path = leaf.destination(from, to);
                if !self.shares_room_with(target) {
                    Box::pin(self.copy_leaf(leaf, target, &new_path, existing)).await?;
                    self.remove(std::slice::from_ref(leaf)).await?;
                } else if leaf.is_document {
                    self.clear_document(&new_path, existing).await?;
                    let (name, new_name) = (self.document_name(&leaf.path), self.document_name(&new_path));
                    Box::pin(self.room.call(RenameDocumentRequest { name, new_name, ..Default::default() })).await?;
                } else {
                    transaction.writes.push(Write::MoveFile(MoveFileRequest {
                        name: self.file_name(&leaf.path),
                        new_path,
                        overwrite: existing == Existing::Replace,
                        ..Default::default()
                    }));
                }
            }
            self.commit(transaction).await?;
        }
        Ok(())
    }

    /// Checks a copy or a move, and returns its leaves.
    async fn plan(&self, from: &str, target: &Store<'_>, to: &str, existing: Existing) -> Result<Vec<Leaf>> {
        require_name(to)?;
        if self.shares_room_with(target) && (is_within(from, to) || is_within(to, from)) {
            return Err(Error::new(Code::InvalidPath, "neither the source nor the destination may contain the other"));
        }
        let leaves = self.leaves(from, Depth::Recursive).await?;
        if leaves.is_empty() {
            return Err(not_found(from));
        }
        self.require_all(Action::Read, from, &leaves)?;
        for leaf in &leaves {
            let path = leaf.destination(from, to);
            if let Err(error) = path.parse::<FilePath>() {
                return Err(Error::new(Code::InvalidPath, format!("the destination {} {}", quoted(&path), error.rule)));
            }
            target.require_all(Action::Write, to, &[Leaf { is_document: leaf.is_document, ..Leaf::file(path) }])?;
        }
        if existing == Existing::Keep && target.find(to).await?.is_some() {
            return Err(exists(to));
        }
        Ok(leaves)
    }

    /// Returns the file or document at a path, or all that are below it.
    async fn leaves(&self, path: &str, depth: Depth) -> Result<Vec<Leaf>> {
        require_name(path)?;
        match self.stat(path).await? {
            None => return Ok(Vec::new()),
            Some(Entry::File(_)) => return Ok(vec![Leaf::file(path.to_owned())]),
            Some(Entry::Document(_)) => return Ok(vec![Leaf::document(path.to_owned())]),
            Some(Entry::Folder) => {}
        }
        let prefix = prefix_of(path);
        let marker = format!("{prefix}{MARKER}");
        let documents = self.documents(&prefix, u32::MAX).await?;
        let mut leaves: Vec<Leaf> = documents.into_iter().map(|(path, _)| Leaf::document(path)).collect();
        let mut request =
            ListFilesRequest { parent: self.room.path(), prefix, page_size: PAGE_SIZE, ..Default::default() };
        loop {
            let page = Box::pin(self.room.call(request.clone())).await?;
            leaves.extend(page.files.into_iter().map(|file| Leaf::file(file.path)));
            if depth == Depth::OnlyEmpty && leaves.iter().any(|leaf| leaf.path != marker) {
                let text = format!("the folder {} is not empty: pass recursive", quoted(path));
                return Err(Error::new(Code::RecursiveRequired, text));
            }
            if leaves.len() > MAX_LEAVES {
                return Err(Error::invalid(format!(
                    "the folder has over {MAX_LEAVES} files: use `conclave room files`"
                )));
            }
            if page.next_page_token.is_empty() {
                return Ok(leaves);
            }
            request.page_token = page.next_page_token;
        }
    }

    /// The error names only `path`, because the caller may not be allowed to know what is below it.
    fn require_all(&self, action: Action, path: &str, leaves: &[Leaf]) -> Result<()> {
        let suffices = |access: Access| action == Action::Read || access == Access::Edit;
        let missing = if !leaves.iter().all(|leaf| self.permissions.allows(action, &leaf.path)) {
            "storage"
        } else if leaves
            .iter()
            .any(|leaf| leaf.is_document && !self.grants.document_access(&leaf.path).is_ok_and(suffices))
        {
            "sync"
        } else {
            return Ok(());
        };
        let text = format!("the token may not {} all of {}: widen its grant {missing}", action.name(), quoted(path));
        Err(Error::new(Code::PermissionDenied, text))
    }

    async fn remove(&self, leaves: &[Leaf]) -> Result<()> {
        for batch in leaves.chunks(FILES_PER_COMMIT) {
            let mut transaction = Transaction::default();
            for leaf in batch {
                if leaf.is_document {
                    self.clear_document(&leaf.path, Existing::Replace).await?;
                    continue;
                }
                let unchanged = leaf.copied_etag.clone().map(file_condition::Kind::Etag);
                transaction.writes.push(Write::DeleteFile(DeleteFileRequest {
                    name: self.file_name(&leaf.path),
                    condition: unchanged.map(|kind| FileCondition { kind: Some(kind) }),
                    ..Default::default()
                }));
            }
            self.commit(transaction).await?;
        }
        Ok(())
    }

    async fn commit(&self, transaction: Transaction) -> Result<()> {
        let changed = || Error::new(Code::Conflict, "a file has changed while it was moved: move it again");
        Box::pin(transaction.commit(&self.room)).await?.map(drop).ok_or_else(changed)
    }

    /// Deletes the document at a path, if there is one and it is to be replaced.
    async fn clear_document(&self, path: &str, existing: Existing) -> Result<()> {
        let request = DeleteDocumentRequest { name: self.document_name(path), ..Default::default() };
        if existing == Existing::Replace
            && let Err(error) = Box::pin(self.room.call(request)).await
            && error.reason != Some(ErrorReason::DocumentNotFound)
        {
            return Err(error.into());
        }
        Ok(())
    }

    async fn copy_leaf(&self, leaf: &mut Leaf, target: &Store<'_>, to: &str, existing: Existing) -> Result<()> {
        if leaf.is_document {
            return Box::pin(self.copy_document(&leaf.path, target, to, existing)).await;
        }
        let mut reader = Box::pin(self.room.actor.client()?.download(self.file_name(&leaf.path), 0..u64::MAX)).await?;
        let file = reader.file().clone();
        leaf.copied_etag = Some(file.etag);
        let options = UploadOptions {
            content_type: file.content_type,
            size: Some(file.size_bytes),
            metadata: file.metadata,
            ..Default::default()
        };
        let mut writer = target.upload(to, existing, options)?;
        loop {
            match reader.next().await {
                Ok(Some(chunk)) => Box::pin(writer.write(chunk)).await.map_err(|error| write_failure(to, error))?,
                Ok(None) => return Box::pin(writer.finish()).await.map(drop).map_err(|error| write_failure(to, error)),
                Err(error) => {
                    writer.abort().await;
                    return Err(error.into());
                }
            }
        }
    }

    async fn copy_document(&self, from: &str, target: &Store<'_>, to: &str, existing: Existing) -> Result<()> {
        let updates =
            sync::updates_of(&self.shared.sync, &self.room.actor.project, self.read_document(from).await?).await?;
        target.clear_document(to, existing).await?;
        for update in updates {
            let push =
                PushUpdateRequest { name: target.document_name(to), update, create: Some(true), ..Default::default() };
            Box::pin(target.room.call(push)).await?;
        }
        Ok(())
    }

    fn shares_room_with(&self, other: &Store<'_>) -> bool {
        self.room.name == other.room.name && self.room.actor.project == other.room.actor.project
    }
}
