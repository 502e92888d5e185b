//! Reads the files and folders that an ingest names, if the caller may. The engine extracts the text of documents.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use conclave_edge::refusal;
use conclave_proto::methods::Call;
use conclave_proto::status::ApiError;
use conclave_proto::v1::{self, ErrorReason, MemorySource};
use conclave_types::markup::Markup;

use super::extraction::image_type;
use super::sources::MAX_TEXT_BYTES;
use super::{Result, Visit, at_most, invalid};

/// The start of a file's name as a source.
const PREFIX: &str = "files/";
const MAX_FILES: usize = 1_000;
/// One file at a time is in memory, beside all images.
const MAX_FILE_BYTES: usize = 64 << 20;
const MAX_IMAGES_BYTES: usize = 16 << 20;
const CHUNK_BYTES: usize = 1 << 20;

#[derive(Default)]
pub(super) struct Gathered {
    pub sources: Vec<MemorySource>,
    /// Empty replacements for the files that have left their folders.
    pub gone: Vec<MemorySource>,
    /// The reason for each file of a folder that has no readable text.
    pub skipped: BTreeMap<String, String>,
}

impl Gathered {
    pub async fn add_files(&mut self, visit: &Visit, request: &v1::IngestMemoryRequest) -> Result<()> {
        let mut count = 0;
        for path in request.files.iter().map(|path| path.trim_matches('/')) {
            let prefix = if path.is_empty() { String::new() } else { format!("{path}/") };
            let (present, remembered) = if request.exact_files {
                Default::default()
            } else {
                (readable_paths(visit, &prefix).await?, remembered_paths(visit, &prefix).await?)
            };
            count += present.len().max(1);
            at_most("files", MAX_FILES, count)?;
            self.gone.extend(remembered.difference(&present).map(|path| empty_source(path)));
            for path in &present {
                self.add_member(path, Box::pin(read(visit, path)).await)?;
            }
            let is_emptied_folder = !remembered.is_empty();
            if present.is_empty() && !is_emptied_folder {
                // Several exact files stand for a folder that the caller has listed itself.
                let is_member = request.exact_files && request.files.len() > 1;
                match Box::pin(read(visit, path)).await {
                    Err(error) if !is_member || error.reason == Some(ErrorReason::FileNotFound) => return Err(error),
                    source => self.add_member(path, source)?,
                }
            }
        }
        Ok(())
    }

    pub fn check_size(&self) -> Result<()> {
        at_most("text", MAX_TEXT_BYTES, self.sources.iter().map(|source| source.text.len()).sum())?;
        at_most("bytes of files", MAX_IMAGES_BYTES, self.sources.iter().map(|source| source.image.len()).sum())
    }

    /// Adds a file of a folder. One that cannot be read keeps the passages that it had.
    fn add_member(&mut self, path: &str, source: Result<MemorySource>) -> Result<()> {
        use ErrorReason::{FieldInvalid, FileNotFound, SqlLimit, TooLarge};
        match source {
            Ok(source) => self.sources.push(source),
            Err(error) if matches!(error.reason, Some(FieldInvalid | FileNotFound | SqlLimit | TooLarge)) => {
                self.skipped.insert(path.to_owned(), error.message);
            }
            Err(error) => return Err(error),
        }
        self.check_size()
    }
}

async fn readable_paths(visit: &Visit, prefix: &str) -> Result<BTreeSet<String>> {
    let claims = &visit.ctx.claims;
    let client = visit.ctx.actor().client()?;
    let mut request = v1::ListFilesRequest {
        parent: visit.room(),
        prefix: prefix.into(),
        page_size: MAX_FILES as u32,
        ..Default::default()
    };
    let mut paths = BTreeSet::new();
    while claims.may_read_any_file() {
        let page = client.call(request.clone()).await?;
        paths.extend(page.files.into_iter().map(|file| file.path).filter(|path| claims.may_read_file(path)));
        at_most("files", MAX_FILES, paths.len())?;
        if page.next_page_token.is_empty() {
            break;
        }
        request.page_token = page.next_page_token;
    }
    Ok(paths)
}

/// Leaves out the files that the caller may not read, because those would seem to be deleted.
async fn remembered_paths(visit: &Visit, prefix: &str) -> Result<BTreeSet<String>> {
    let mut request = v1::ListMemorySourcesRequest {
        name: visit.name.clone(),
        prefix: format!("{PREFIX}{prefix}"),
        page_size: MAX_FILES as u32,
        ..Default::default()
    };
    let mut paths = BTreeSet::new();
    if !is_available::<v1::ListMemorySourcesRequest>(visit) {
        return Ok(paths);
    }
    loop {
        let page = visit.call(request.clone()).await?;
        let listed = page.sources.iter().filter_map(|source| source.strip_prefix(PREFIX));
        paths.extend(listed.filter(|path| visit.ctx.claims.may_read_file(path)).map(String::from));
        if page.next_page_token.is_empty() {
            return Ok(paths);
        }
        request.page_token = page.next_page_token;
    }
}

async fn read(visit: &Visit, path: &str) -> Result<MemorySource> {
    let content = download(visit, path).await?;
    if image_type(&content).is_some() {
        return Ok(MemorySource { image: content, ..empty_source(path) });
    }
    if Markup::of(path, &content).is_some() && is_available::<v1::ExtractMemoryTextRequest>(visit) {
        return Ok(MemorySource { text: extract(visit, path, content).await?, ..empty_source(path) });
    }
    match conclave_types::text::decode(&content) {
        Ok(text) if !text.contains('\0') && !text.starts_with("%PDF-") => {
            Ok(MemorySource { text, ..empty_source(path) })
        }
        _ => Err(invalid(
            "files",
            &format!("has {path:?}, which is no text, document or image; convert it to UTF-8 text"),
        )),
    }
}

async fn download(visit: &Visit, path: &str) -> Result<Bytes> {
    if !visit.ctx.claims.may_read_file(path) {
        return Err(refusal(ApiError::scope_missing("files.read")));
    }
    let client = visit.ctx.actor().client()?;
    let mut reader = Box::pin(client.download(format!("{}/files/{path}", visit.room()), 0..u64::MAX)).await?;
    at_most("bytes of files", MAX_FILE_BYTES, reader.file().size_bytes as usize)?;
    let mut content = Vec::new();
    while let Some(part) = reader.next().await? {
        content.extend_from_slice(&part);
    }
    Ok(content.into())
}

async fn extract(visit: &Visit, path: &str, mut content: Bytes) -> Result<String> {
    let mut spool = String::new();
    for index in 0..content.len().div_ceil(CHUNK_BYTES).max(1) as u32 {
        let data = content.split_to(content.len().min(CHUNK_BYTES));
        spool = visit.call(v1::WriteSpoolRequest { parent: visit.room(), spool, index, data }).await?.spool;
    }
    Ok(visit.call(v1::ExtractMemoryTextRequest { name: visit.name.clone(), spool, file_name: path.into() }).await?.text)
}

fn empty_source(path: &str) -> MemorySource {
    MemorySource { source: format!("{PREFIX}{path}"), replace: true, ..Default::default() }
}

fn is_available<R: Call>(visit: &Visit) -> bool {
    R::METHOD.feature_level <= visit.ctx.feature_level
}
