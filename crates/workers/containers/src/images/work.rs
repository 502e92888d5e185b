//! Does the work of image jobs. Files stream between the room and the engine.

use std::sync::Arc;

use bytes::Bytes;
use conclave_auth::Claims;
use conclave_backends::{BackendError, Build, Chunks, ImageScope};
use conclave_client::{Client, ClientError, FileReader, UploadOptions};
use conclave_proto::v1::image_job::Kind;
use conclave_proto::v1::{self, ListFilesRequest};
use conclave_types::FilePath;
use conclave_types::limits::MAX_PAGE_SIZE;
use futures::{FutureExt, StreamExt, TryFutureExt, TryStreamExt, stream};

use crate::Result;
use crate::engine::Engine;
use crate::error::{at_most, invalid, need, of_backend};
use crate::name::room_of;
use crate::spec::{MAX_LABEL_BYTES, credentials, prefix_of};
use crate::tokens::FileAccess;

const MAX_DOCKERFILE_BYTES: usize = 1 << 20;
const TAR_BLOCK: usize = 512;

/// A request whose fields are checked, and whose paths have their usual form.
pub struct Work {
    engine: Arc<Engine>,
    scope: ImageScope,
    client: Client,
    request: v1::StartImageJobRequest,
}

impl Work {
    pub async fn prepare(
        engine: Arc<Engine>,
        claims: &Claims,
        scope: ImageScope,
        mut request: v1::StartImageJobRequest,
    ) -> Result<Work> {
        at_most("tag", MAX_LABEL_BYTES, request.tag.len())?;
        match request.kind() {
            Kind::Unspecified => return Err(invalid("kind", "must be PULL, BUILD, SAVE, LOAD or PUSH")),
            Kind::Load => request.path = file_path("path", &request.path)?,
            _ if request.tag.is_empty() => return Err(invalid("tag", "is required, such as app:1")),
            Kind::Pull => request.tag = engine.options.image(&request.tag),
            Kind::Push => engine.edge.require_effects().await?,
            Kind::Save => {
                request.path = file_path("path", &request.path)?;
                need(claims.may_write_file(&request.path), &format!("files={}", request.path))?;
            }
            Kind::Build => {
                request.path = prefix_of("path", &request.path)?;
                request.dockerfile = match request.dockerfile.as_str() {
                    "" => format!("{}Dockerfile", request.path),
                    path => file_path("dockerfile", path)?,
                };
            }
        }
        // A back end that is away or keeps no images refuses the call, instead of failing the job.
        engine.backend.list_images(&scope).await.map_err(|error| match error {
            BackendError::Unsupported { backend, .. } => {
                let remedy = "keep the image in a registry, and run it by that name";
                of_backend(BackendError::Unsupported { backend, operation: operation(request.kind()), remedy })
            }
            error => of_backend(error),
        })?;
        let client = FileAccess::of(claims, &room_of(&request.parent)?).client(&engine.edge).await?;
        Ok(Work { engine, scope, client, request })
    }

    /// Returns the progress as text. The work advances while it is read.
    pub fn progress(self) -> Chunks {
        Arc::new(self).begin().boxed().try_flatten_stream().boxed()
    }

    async fn begin(self: Arc<Self>) -> Result<Chunks, BackendError> {
        let Work { engine, scope, request, .. } = &*self;
        let credentials = credentials(&request.logins);
        match request.kind() {
            Kind::Pull | Kind::Unspecified => engine.backend.pull_image(scope, &request.tag, &credentials).await,
            Kind::Push => engine.backend.push_image(scope, &request.tag, &credentials).await,
            Kind::Load => engine.backend.load_image(scope, chunks(self.open(&request.path).await?)).await,
            Kind::Save => Box::pin(self.save()).await,
            Kind::Build => {
                let dockerfile = self.dockerfile().await?;
                let context = self.clone().context().await?;
                engine
                    .backend
                    .build_image(scope, Build { tag: request.tag.clone(), context, dockerfile, credentials })
                    .await
            }
        }
    }

    async fn save(&self) -> Result<Chunks, BackendError> {
        let v1::StartImageJobRequest { parent, tag, path, .. } = &self.request;
        let mut archive = self.engine.backend.save_image(&self.scope, tag).await?;
        let name = format!("{parent}/files/{path}");
        let mut writer =
            self.client.upload(UploadOptions { name, content_type: "application/x-tar".into(), ..Default::default() });
        while let Some(chunk) = archive.next().await {
            match chunk {
                Ok(chunk) => Box::pin(writer.write(chunk)).await.map_err(failed)?,
                Err(error) => {
                    writer.abort().await;
                    return Err(error);
                }
            }
        }
        let size = Box::pin(writer.finish()).await.map_err(failed)?.size_bytes;
        Ok(one(format!("Saved {tag} as {path}: {size} bytes\n").into_bytes()))
    }

    async fn dockerfile(&self) -> Result<String, BackendError> {
        let file = self.open(&self.request.dockerfile).await?;
        at_most("dockerfile", MAX_DOCKERFILE_BYTES, file.file().size_bytes as usize).map_err(failed)?;
        let bytes = chunks(file).try_collect::<Vec<Bytes>>().await?.concat();
        let text = conclave_types::text::decode(&bytes);
        text.map(|text| text.to_string()).map_err(|error| BackendError::Failed(format!("the Dockerfile {error}")))
    }

    /// Returns the folder of a build as a tar archive.
    async fn context(self: Arc<Self>) -> Result<Chunks, BackendError> {
        let parent = self.request.parent.clone();
        let mut list = ListFilesRequest {
            parent,
            prefix: self.request.path.clone(),
            page_size: MAX_PAGE_SIZE,
            ..Default::default()
        };
        let mut paths = Vec::new();
        loop {
            let page = Box::pin(self.client.call(list.clone())).await.map_err(failed)?;
            paths.extend(page.files.into_iter().map(|file| file.path));
            if page.next_page_token.is_empty() {
                let entries = stream::iter(paths).then(move |path| self.clone().tar_entry(path).boxed());
                return Ok(entries.try_flatten().chain(one(vec![0; 2 * TAR_BLOCK])).boxed());
            }
            list.page_token = page.next_page_token;
        }
    }

    async fn tar_entry(self: Arc<Self>, path: String) -> Result<Chunks, BackendError> {
        let file = self.open(&path).await?;
        let size = file.file().size_bytes;
        let mut header = tar::Header::new_gnu();
        header.set_size(size);
        header.set_uid(0);
        header.set_gid(0);
        // Rooms store no permissions, and a copied script must run.
        header.set_mode(0o755);
        let mut start = tar::Builder::new(Vec::new());
        let written = start.append_data(&mut header, &path[self.request.path.len()..], std::io::empty());
        written.map_err(|error| BackendError::Failed(format!("{path}: {error}")))?;
        let padding = vec![0; (size.next_multiple_of(TAR_BLOCK as u64) - size) as usize];
        Ok(one(start.get_ref().clone()).chain(chunks(file)).chain(one(padding)).boxed())
    }

    async fn open(&self, path: &str) -> Result<FileReader, BackendError> {
        let opened = Box::pin(self.client.download(format!("{}/files/{path}", self.request.parent), 0..u64::MAX)).await;
        opened.map_err(|error| BackendError::Failed(format!("{path}: {}", error.message)))
    }
}

fn operation(kind: Kind) -> &'static str {
    match kind {
        Kind::Pull | Kind::Unspecified => "pull images",
        Kind::Build => "build images",
        Kind::Save => "save images",
        Kind::Load => "load images",
        Kind::Push => "push images",
    }
}

fn file_path(field: &str, path: &str) -> Result<String> {
    Ok(path.trim_start_matches('/').parse::<FilePath>().map_err(|error| invalid(field, error.rule))?.to_string())
}

fn chunks(file: FileReader) -> Chunks {
    let next = |mut file: FileReader| async move { file.next().await.map(|chunk| chunk.map(|chunk| (chunk, file))) };
    stream::try_unfold(file, next).map_err(failed).boxed()
}

fn one(bytes: Vec<u8>) -> Chunks {
    stream::iter((!bytes.is_empty()).then(|| Ok(bytes.into()))).boxed()
}

fn failed(error: ClientError) -> BackendError {
    BackendError::Failed(error.message)
}
