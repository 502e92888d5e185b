//! The operations on a project's images.

use std::path::Path;

use async_trait::async_trait;
use bollard::query_parameters::{BuildImageOptions, ExportImageOptions, ImportImageOptions, ListImagesOptions};
use bytes::Bytes;
use futures::channel::mpsc;
use futures::{SinkExt, StreamExt, TryStreamExt, future, stream};

use super::create::{CPU_PERIOD_MICROS, cpu_quota_micros};
use super::dockerfile::{self, Piece};
use super::engine::{Client, patient, verbatim};
use super::project_images::{ProjectImages, Transfer, shared};
use super::{Docker, archive};
use crate::reference::Reference;
use crate::{BackendError, Build, Chunks, Credential, Image, ImageScope, Images};

/// The fewest digits by which an image id can be abbreviated.
const SHORT_ID_DIGITS: usize = 12;

#[async_trait]
impl Images for Docker {
    async fn list_images(&self, scope: &ImageScope) -> Result<Vec<Image>, BackendError> {
        let images = self.images(scope).await?;
        let mut own = Vec::new();
        for image in images.client.list_images(None::<ListImagesOptions>).await.map_err(verbatim)? {
            let tags: Vec<String> = image.repo_tags.iter().filter_map(|tag| images.public_name(tag)).collect();
            if !tags.is_empty() {
                let labels = image.labels.into_iter().collect();
                own.push(Image { id: image.id, tags, size_bytes: image.size.unsigned_abs(), labels });
            }
        }
        own.sort_by(|a, b| a.id.cmp(&b.id));
        own.dedup();
        Ok(own)
    }

    async fn pull_image(
        &self,
        scope: &ImageScope,
        tag: &str,
        credentials: &[Credential],
    ) -> Result<Chunks, BackendError> {
        let image = Reference::parse(tag)?;
        let images = self.images(scope).await?;
        if image.is_local() {
            images.find(&image).await?;
            return Ok(line(format!("{image} is present")));
        }
        images.check_pull(&image).await?;
        images.transfer(Transfer::Pull, image, credentials)
    }

    async fn build_image(&self, scope: &ImageScope, build: Build) -> Result<Chunks, BackendError> {
        let images = self.images(scope).await?;
        let tag = images.name_for_new(&parse_tag(&build.tag)?, &images.engine_names().await?)?;
        let project = &scope.project;
        let (pieces, modes) = dockerfile::parse(&build.dockerfile)?;
        let dockerfile = Box::pin(resolve_images(&self.options.folder, &images, pieces, &build.credentials)).await?;
        let context = archive::with_dockerfile(&self.options.folder, build.context, dockerfile, modes).await?;
        let network = self.use_network(project).await?;
        self.prepare_network(project).await?;
        let limits = self.options.limits;
        let options = BuildImageOptions {
            dockerfile: "Dockerfile".into(),
            t: Some(tag),
            // The cache is shared by all projects, and a loaded image can claim any history.
            nocache: true,
            rm: true,
            forcerm: true,
            memory: Some(limits.memory_bytes as i64),
            memswap: Some(limits.memory_bytes as i64),
            cpuperiod: Some(CPU_PERIOD_MICROS),
            cpuquota: Some(cpu_quota_micros(limits)),
            networkmode: Some(self.project_name(project)),
            ..Default::default()
        };
        let client = building_in_network(&images.client, self.project_name(project));
        let (mut progress, lines) = mpsc::channel(0);
        // The steps borrow the client, so one future owns both.
        let forward = async move {
            let _network = network;
            let context = bollard::body_try_stream(context.map_err(std::io::Error::other));
            let mut steps = client.build_image(options, None, Some(context)).boxed();
            while let Some(step) = steps.next().await {
                let text = step.map(|step| Bytes::from(images.without_prefix(&step.stream.unwrap_or_default())));
                let has_failed = text.is_err();
                if progress.send(text.map_err(verbatim)).await.is_err() || has_failed {
                    break;
                }
            }
        };
        Ok(stream::select(lines, stream::once(forward).filter_map(|()| future::ready(None))).boxed())
    }

    async fn save_image(&self, scope: &ImageScope, tag: &str) -> Result<Chunks, BackendError> {
        let image = parse_tag(tag)?;
        let images = self.images(scope).await?;
        let name = images.find(&image).await?;
        let saved = patient(&images.client).export_image(&name, None::<ExportImageOptions>).map_err(verbatim).boxed();
        Ok(archive::rename_images(&self.options.folder, saved, Box::new(move |_| Ok(image.to_string()))).await?.0)
    }

    async fn load_image(&self, scope: &ImageScope, archive: Chunks) -> Result<Chunks, BackendError> {
        let images = self.images(scope).await?;
        let client = patient(&images.client);
        let taken = images.engine_names().await?;
        let rename = Box::new(move |tag: &str| images.name_for_new(&parse_tag(tag)?, &taken));
        let (archive, tags) = archive::rename_images(&self.options.folder, archive, rename).await?;
        let body = bollard::body_try_stream(archive.map_err(std::io::Error::other));
        let mut steps = client.import_image(ImportImageOptions::default(), body, None).boxed();
        while steps.try_next().await.map_err(verbatim)?.is_some() {}
        Ok(line(format!("Loaded {}", tags.join(", "))))
    }

    async fn push_image(
        &self,
        scope: &ImageScope,
        tag: &str,
        credentials: &[Credential],
    ) -> Result<Chunks, BackendError> {
        let (images, image) = (self.images(scope).await?, parse_tag(tag)?);
        // After a push, a pull may replace the image.
        if !scope.shares && images.find(&image).await? != images.own_name(&image) {
            return Err(shared(&image));
        }
        images.transfer(Transfer::Push, image, credentials)
    }

    async fn outdate_image(&self, scope: &ImageScope, image: &str) -> Result<(), BackendError> {
        Ok(self.images(scope).await?.outdate(&Reference::parse(image)?)?)
    }

    async fn image_id(
        &self,
        scope: &ImageScope,
        image: &str,
        credentials: &[Credential],
    ) -> Result<Option<String>, BackendError> {
        let images = self.images(scope).await?;
        let name = Box::pin(images.resolve(&Reference::parse(image)?, credentials)).await?;
        Ok(images.id(&name).await?.as_deref().map(super::state::image_id))
    }

    async fn delete_image(&self, scope: &ImageScope, image: &str) -> Result<(), BackendError> {
        let digits = image.trim_start_matches("sha256:");
        let mut tags = vec![image.to_owned()];
        if digits.len() >= SHORT_ID_DIGITS && digits.bytes().all(|byte| byte.is_ascii_hexdigit()) {
            let mut own = self.list_images(scope).await?.into_iter();
            tags =
                own.find(|own| own.id.trim_start_matches("sha256:").starts_with(digits)).map_or(tags, |own| own.tags);
        }
        let images = self.images(scope).await?;
        for tag in tags {
            images.delete(&Reference::parse(&tag)?).await?;
        }
        Ok(())
    }

    async fn delete_own_images(&self, scope: &ImageScope) -> Result<(), BackendError> {
        self.images(scope).await?.delete_own().await
    }
}

fn parse_tag(tag: &str) -> Result<Reference, BackendError> {
    if tag.contains('@') {
        return Err(BackendError::invalid("tag", "must have the form name:tag, without a digest"));
    }
    Reference::parse(tag)
}

fn line(text: String) -> Chunks {
    stream::iter([Ok(Bytes::from(text + "\n"))]).boxed()
}

/// Returns the Dockerfile with the engine's names for its images.
async fn resolve_images(
    folder: &Path,
    images: &ProjectImages,
    pieces: Vec<Piece>,
    credentials: &[Credential],
) -> Result<String, BackendError> {
    let mut resolved = String::new();
    for piece in pieces {
        match piece {
            Piece::Text(text) => resolved += &text,
            Piece::Image(image) => {
                let name = images.resolve(&image, credentials).await?;
                // The id pins the image that was checked.
                let id = images.id(&name).await?.ok_or_else(|| image.missing("it was deleted"))?;
                let saved =
                    patient(&images.client).export_image(&id, None::<ExportImageOptions>).map_err(verbatim).boxed();
                let is_operators = name == image.to_string();
                if !is_operators && has_triggers(&archive::image_config(folder, saved).await?) {
                    let problem = format!("{image} has ONBUILD instructions, which are not supported");
                    return Err(BackendError::invalid("dockerfile", problem));
                }
                resolved += if is_operators { &name } else { &id };
            }
        }
    }
    Ok(resolved)
}

/// True if an image's configuration may hold `ONBUILD` instructions, which Podman runs but does not report.
///
/// Searches the text, because engines accept keys in any case, repeated, and with escaped letters.
fn has_triggers(config: &str) -> bool {
    let text: String = config.replace(r"\\", "_").to_ascii_lowercase().split_whitespace().collect();
    [r#""onbuild":[""#, r#""onbuild":[n"#, r"\u004", r"\u005", r"\u006", r"\u007"]
        .iter()
        .any(|sign| text.contains(sign))
}

/// Podman ignores `networkmode` and would build in the machine's network. It obeys `nsoptions`, which Docker ignores.
fn building_in_network(client: &Client, network: String) -> Client {
    let namespaces = serde_json::json!([{ "Name": "network", "Path": network }]).to_string();
    let query = form_urlencoded::Serializer::new(String::new()).append_pair("nsoptions", &namespaces).finish();
    patient(client).with_request_modifier(move |mut request| {
        *request.uri_mut() = format!("{}&{query}", request.uri()).parse().unwrap_or_default();
        request
    })
}
