//! Finds, lists and transfers the files of one room.

use std::io::{Read, Write};

use anyhow::Result;
use conclave_client::{Client, ClientError, FileWriter, UploadOptions, content_type_of};
use conclave_proto::status::ApiError;
use conclave_proto::v1::{self, ErrorReason};
use conclave_types::file::FILE_PART_BYTES;
use indicatif::ProgressBar;

use crate::flags::Place;

const PAGE_SIZE: u32 = 1_000;

#[derive(Clone)]
pub struct Remote {
    pub client: Client,
    /// `rooms/{room}`.
    pub room: String,
}

impl Remote {
    pub fn name(&self, path: &str) -> String {
        format!("{}/files/{path}", self.room)
    }

    pub async fn file(&self, path: &str) -> Result<Option<v1::File>, ClientError> {
        match self.client.call_with_retries(v1::GetFileRequest { name: self.name(path), ..Default::default() }).await {
            Err(error) if error.reason == Some(ErrorReason::FileNotFound) => Ok(None),
            found => Ok(found?.file),
        }
    }

    /// Returns the file at `place`, or `None` if a folder or nothing is there.
    pub async fn file_at(&self, place: &Place) -> Result<Option<v1::File>> {
        let Place::FileOrFolder(path) = place else { return Ok(None) };
        match self.file(path.as_str()).await {
            // A token for `reports/*` may not look for the file `reports`.
            Err(error) if error.reason == Some(ErrorReason::ScopeMissing) => {
                if self.is_folder(place).await? {
                    Ok(None)
                } else {
                    Err(error.into())
                }
            }
            found => Ok(found?),
        }
    }

    pub async fn is_folder(&self, place: &Place) -> Result<bool> {
        let listed = self.list(&place.prefix(), "/").await?;
        Ok(!listed.files.is_empty() || !listed.folders.is_empty())
    }

    /// Joins all pages. The revision is that of the first page.
    pub async fn list(&self, prefix: &str, delimiter: &str) -> Result<v1::ListFilesResponse> {
        let mut request = v1::ListFilesRequest {
            parent: self.room.clone(),
            prefix: prefix.to_owned(),
            delimiter: delimiter.to_owned(),
            page_size: PAGE_SIZE,
            ..Default::default()
        };
        let mut all = self.client.call_with_retries(request.clone()).await?;
        request.page_token = std::mem::take(&mut all.next_page_token);
        while !request.page_token.is_empty() {
            let page = self.client.call_with_retries(request.clone()).await?;
            anyhow::ensure!(
                (page.room_create_time, page.history_start_revision)
                    == (all.room_create_time, all.history_start_revision),
                "the room was replaced or restored during the listing"
            );
            all.files.extend(page.files);
            all.folders.extend(page.folders);
            request.page_token = page.next_page_token;
        }
        Ok(all)
    }

    /// Returns all files below a folder. Fails with `FILE_NOT_FOUND` if there is no such folder.
    pub async fn files_below(&self, folder: &Place) -> Result<Vec<v1::File>> {
        let files = self.list(&folder.prefix(), "").await?.files;
        if files.is_empty() && *folder != Place::Root {
            let error = ApiError::new(ErrorReason::FileNotFound, "the room has no file and no folder at this path");
            return Err(ClientError::from(tonic::Status::from(error)).into());
        }
        Ok(files)
    }

    pub async fn uploads(&self, prefix: &str) -> Result<Vec<v1::Upload>> {
        let parent = self.room.clone();
        let mut request =
            v1::ListUploadsRequest { parent, prefix: prefix.to_owned(), page_size: PAGE_SIZE, ..Default::default() };
        let mut uploads = Vec::new();
        loop {
            let page = self.client.call_with_retries(request.clone()).await?;
            uploads.extend(page.uploads);
            request.page_token = page.next_page_token;
            if request.page_token.is_empty() {
                return Ok(uploads);
            }
        }
    }

    pub fn upload_options(&self, path: &str, size: Option<u64>) -> UploadOptions {
        UploadOptions { name: self.name(path), content_type: content_type_of(path).into(), size, ..Default::default() }
    }

    /// Writes the current content of a file to `target`, and returns the version that it was.
    pub async fn download(&self, path: &str, target: &mut dyn Write, bar: &ProgressBar) -> Result<v1::File> {
        self.download_version(path, "", target, bar).await
    }

    pub async fn download_version(
        &self,
        path: &str,
        etag: &str,
        target: &mut dyn Write,
        bar: &ProgressBar,
    ) -> Result<v1::File> {
        let mut reader = self.client.download_version(self.name(path), etag, 0..u64::MAX).await?;
        while let Some(chunk) = reader.next().await? {
            target.write_all(&chunk)?;
            bar.inc(chunk.len() as u64);
        }
        target.flush()?;
        Ok(reader.file().clone())
    }
}

/// Passes all of `source` to an upload, without finishing it.
pub async fn send(mut source: impl Read, writer: &mut FileWriter, bar: &ProgressBar) -> Result<()> {
    loop {
        let mut chunk = Vec::with_capacity(FILE_PART_BYTES as usize);
        let length = source.by_ref().take(FILE_PART_BYTES.into()).read_to_end(&mut chunk)?;
        writer.write(chunk.into()).await?;
        bar.inc(length as u64);
        if length < FILE_PART_BYTES as usize {
            return Ok(());
        }
    }
}
