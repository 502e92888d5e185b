//! Keeps a project's images apart from all others in the engine's one store.
//!
//! The project's `registry/path:tag` is stored as `conclave.invalid/PROJECT/registry/path:tag`. An image has its public
//! name only during a pull or a push, under a lock. Names below `localhost/` that the project lacks are the operator's.
//!
//! The images of an [owner](ImageScope::owner) have a prefix of their own, and come last. So a caller that may not
//! share cannot change what another owner's containers run.

use std::collections::HashSet;
use std::fs::{self, File};
use std::path::PathBuf;
use std::time::Duration;

use bollard::auth::DockerCredentials;
use bollard::models::ImageInspect;
use bollard::query_parameters::{
    CreateImageOptions, InspectImageOptions, ListImagesOptions, PushImageOptions, RemoveImageOptions, TagImageOptions,
};
use bytes::Bytes;
use futures::channel::mpsc;
use futures::{StreamExt, TryStreamExt, future, stream};

use super::Docker;
use super::engine::{Client, failure, patient, verbatim};
use crate::error::or_gone;
use crate::reference::Reference;
use crate::{AllowedImages, BackendError, Chunks, Credential, ImageScope, labels};

const STORE: &str = "conclave.invalid";
/// Lines of progress that wait for their reader. Further ones are dropped, because a transfer holds a lock.
const QUEUED_LINES: usize = 256;
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(3600);

#[derive(Clone)]
pub struct ProjectImages {
    pub client: Client,
    prefix: String,
    /// The start of `own_prefix` that all owners in the project have in common.
    owners_prefix: String,
    own_prefix: String,
    shares: bool,
    locks: PathBuf,
    /// Has a file with the id of each image that was pulled or pushed, and a second file while the image is outdated.
    origins: PathBuf,
    project: String,
    allowed: AllowedImages,
}

#[derive(Clone, Copy)]
pub enum Transfer {
    Pull,
    Push,
}

impl Docker {
    pub(super) async fn images(&self, scope: &ImageScope) -> Result<ProjectImages, BackendError> {
        let client = self.engine.client().await?.clone();
        let project = self.project_name(&scope.project);
        let owners_prefix = format!("{STORE}/own-{:.16}-", labels::digest(&project));
        let allowed = self.options.allowed_images.clone();
        let allowed = if self.engine.is_podman().await? { allowed.on_podman() } else { allowed };
        Ok(ProjectImages {
            client,
            prefix: format!("{STORE}/{project}/"),
            own_prefix: format!("{owners_prefix}{:.20}/", labels::digest(&format!("{project}\0{}", scope.owner))),
            owners_prefix,
            shares: scope.shares,
            locks: self.locks(),
            origins: self.options.folder.join("origins"),
            project: scope.project.clone(),
            allowed,
        })
    }
}

impl ProjectImages {
    pub fn stored_name(&self, image: &Reference) -> String {
        name_below(&self.prefix, image)
    }

    pub fn own_name(&self, image: &Reference) -> String {
        name_below(&self.own_prefix, image)
    }

    /// Returns the engine's name for an image that the caller builds or loads. `taken` has the [`Self::engine_names`].
    pub fn name_for_new(&self, image: &Reference, taken: &HashSet<String>) -> Result<String, BackendError> {
        if self.shares {
            Ok(self.stored_name(image))
        } else if taken.contains(&self.stored_name(image)) || (image.is_local() && taken.contains(&image.to_string())) {
            // The new image would never be used.
            Err(shared(image))
        } else {
            Ok(self.own_name(image))
        }
    }

    /// Returns the names of all images in the engine.
    pub async fn engine_names(&self) -> Result<HashSet<String>, BackendError> {
        let images = self.client.list_images(None::<ListImagesOptions>).await.map_err(verbatim)?;
        Ok(images.into_iter().flat_map(|image| image.repo_tags).collect())
    }

    /// Refuses to replace an image that the project has built or loaded, unless the caller may share.
    pub async fn check_pull(&self, image: &Reference) -> Result<(), BackendError> {
        let is_new = self.inspect(&self.stored_name(image)).await?.is_none();
        if self.shares || is_new || self.is_from_registry(image).await? { Ok(()) } else { Err(shared(image)) }
    }

    pub async fn delete(&self, image: &Reference) -> Result<(), BackendError> {
        let is_shared = self.inspect(&self.stored_name(image)).await?.is_some();
        let name = if is_shared && self.shares { self.stored_name(image) } else { self.own_name(image) };
        let refusal = || if is_shared { shared(image) } else { image.missing("the project has no such image") };
        or_gone(self.untag(&name).await)?.ok_or_else(refusal)
    }

    pub async fn delete_own(&self) -> Result<(), BackendError> {
        self.delete_below(&self.own_prefix).await
    }

    pub async fn delete_with_all_owners(&self) -> Result<(), BackendError> {
        self.delete_below(&self.owners_prefix).await?;
        self.delete_below(&self.prefix).await
    }

    async fn delete_below(&self, prefix: &str) -> Result<(), BackendError> {
        for name in self.engine_names().await? {
            if name.starts_with(prefix) {
                or_gone(self.untag(&name).await)?;
            }
        }
        Ok(())
    }

    /// Returns the tenant's name of an image, or `None` if it is neither this project's nor this owner's.
    pub fn public_name(&self, stored: &str) -> Option<String> {
        let name = stored.strip_prefix(&self.prefix).or(stored.strip_prefix(&self.own_prefix))?;
        let (registry, rest) = name.split_once('/')?;
        let name = format!("{}/{}", registry.replace("__", ":"), rest.replace(":_", "@sha256:"));
        Reference::parse(&name).ok().map(|image| image.familiar())
    }

    /// Returns the engine's name of an image that the project may use, without pulling it.
    pub async fn find(&self, image: &Reference) -> Result<String, BackendError> {
        let stored = self.stored_name(image);
        if self.inspect(&stored).await?.is_some() {
            Ok(stored)
        } else if image.is_local() && self.inspect(&image.to_string()).await?.is_some() {
            self.allowed.check(&self.project, image).map(|()| image.to_string())
        } else if self.inspect(&self.own_name(image)).await?.is_some() {
            Ok(self.own_name(image))
        } else {
            Err(image.missing("the project has no such image; pull, build or load it first"))
        }
    }

    /// Returns the engine's name of an image, which it pulls if necessary.
    pub async fn resolve(&self, image: &Reference, credentials: &[Credential]) -> Result<String, BackendError> {
        match self.find(image).await {
            Err(BackendError::NoImage { .. }) if !image.is_local() => self.pull(image, credentials).await?,
            Ok(name) if name == self.stored_name(image) && self.outdated_mark(image).exists() => {
                if self.is_from_registry(image).await?
                    && let Err(error) = self.pull(image, credentials).await
                {
                    tracing::warn!(%error, "tag was not looked up, so the stored image runs");
                }
                let _ = fs::remove_file(self.outdated_mark(image));
            }
            result => return result,
        }
        Ok(self.stored_name(image))
    }

    pub fn outdate(&self, image: &Reference) -> std::io::Result<()> {
        if self.origin(image).exists() { fs::write(self.outdated_mark(image), "") } else { Ok(()) }
    }

    /// Returns the id of the image with this name in the engine.
    pub async fn id(&self, name: &str) -> Result<Option<String>, BackendError> {
        Ok(self.inspect(name).await?.and_then(|found| found.id))
    }

    async fn pull(&self, image: &Reference, credentials: &[Credential]) -> Result<(), BackendError> {
        self.transfer(Transfer::Pull, image.clone(), credentials)?.try_for_each(|_| future::ok(())).await
    }

    /// False after a build or a load. A stranger's image of the same name must not replace such an image.
    async fn is_from_registry(&self, image: &Reference) -> Result<bool, BackendError> {
        Ok(self.id(&self.stored_name(image)).await? == fs::read_to_string(self.origin(image)).ok())
    }

    async fn record_origin(&self, image: &Reference) -> Result<(), BackendError> {
        fs::create_dir_all(&self.origins)?;
        Ok(fs::write(self.origin(image), self.id(&image.to_string()).await?.unwrap_or_default())?)
    }

    fn origin(&self, image: &Reference) -> PathBuf {
        self.origins.join(labels::digest(&self.stored_name(image)))
    }

    fn outdated_mark(&self, image: &Reference) -> PathBuf {
        self.origin(image).with_extension("outdated")
    }

    /// Runs as a task that outlives its caller, because it must restore the public name in any case.
    pub fn transfer(
        &self,
        transfer: Transfer,
        image: Reference,
        credentials: &[Credential],
    ) -> Result<Chunks, BackendError> {
        if image.is_local() || image.registry == STORE {
            return Err(image.missing("its name has no registry; use a name such as registry.example/app:1"));
        }
        self.allowed.check(&self.project, &image)?;
        let login = image.credential(credentials).map(|credential| DockerCredentials {
            username: Some(credential.username.clone()),
            password: Some(credential.password.clone()),
            serveraddress: Some(image.registry.clone()),
            ..Default::default()
        });
        let (progress, lines) = mpsc::channel(QUEUED_LINES);
        let images = self.clone();
        let task = tokio::spawn(async move {
            let name = image.to_string();
            let _lock = images.lock(&name).await?;
            let earlier = images.id(&name).await?;
            let copied =
                tokio::time::timeout(TRANSFER_TIMEOUT, Box::pin(images.copy(transfer, &image, login, progress))).await;
            match earlier {
                // A digest always names the same content.
                _ if name.contains('@') => {}
                Some(id) => images.tag(&id, &name).await?,
                None => _ = or_gone(images.untag(&name).await)?,
            }
            copied.map_err(|_| BackendError::Failed("the registry took more than an hour".into()))?
        });
        let outcome = stream::once(async { task.await.map_err(std::io::Error::from)? });
        Ok(lines.map(Ok).chain(outcome.try_filter_map(|()| future::ok(None))).boxed())
    }

    /// Returns the engine's output with the names that the tenant knows.
    pub fn without_prefix(&self, output: &str) -> String {
        output.replace(&self.prefix, "").replace(&self.own_prefix, "")
    }

    pub async fn inspect(&self, name: &str) -> Result<Option<ImageInspect>, BackendError> {
        or_gone(self.client.inspect_image(name, None::<InspectImageOptions>).await.map_err(failure))
    }

    /// Removes a name. The engine deletes the image with its last name, and refuses that while a container uses it.
    pub async fn untag(&self, name: &str) -> Result<(), BackendError> {
        self.client.remove_image(name, None::<RemoveImageOptions>, None).await.map(drop).map_err(failure)
    }

    async fn tag(&self, source: &str, name: &str) -> Result<(), BackendError> {
        let (repo, tag) = name.rsplit_once(':').map(|(repo, tag)| (repo.to_owned(), tag.to_owned())).unzip();
        self.client.tag_image(source, Some(TagImageOptions { repo, tag })).await.map_err(verbatim)
    }

    async fn copy(
        &self,
        transfer: Transfer,
        image: &Reference,
        login: Option<DockerCredentials>,
        progress: mpsc::Sender<Bytes>,
    ) -> Result<(), BackendError> {
        let client = patient(&self.client);
        let tag = Some(image.version.clone());
        match transfer {
            Transfer::Pull => {
                let options = CreateImageOptions { from_image: Some(image.repository()), tag, ..Default::default() };
                let steps = client.create_image(Some(options), None, login).map_ok(|step| [step.id, step.status]);
                report(steps.boxed(), progress).await.map_err(|error| match error {
                    BackendError::Failed(reason) => image.missing(reason),
                    error => error,
                })?;
                self.tag(&image.to_string(), &self.stored_name(image)).await?;
            }
            Transfer::Push => {
                self.tag(&self.find(image).await?, &image.to_string()).await?;
                let steps =
                    client.push_image(&image.repository(), Some(PushImageOptions { tag, platform: None }), login);
                report(steps.map_ok(|step| [None, step.status]).boxed(), progress).await?;
            }
        }
        self.record_origin(image).await
    }

    /// Locks a public name against all workers that share the folder.
    async fn lock(&self, name: &str) -> std::io::Result<File> {
        // Three digits bound the number of files.
        super::lock(&self.locks, &labels::digest(name)[..3]).await
    }
}

pub fn shared(image: &Reference) -> BackendError {
    let remedy = "use another name, or a credential for all rooms";
    BackendError::invalid("tag", format!("names {}, which the whole project shares: {remedy}", image.familiar()))
}

fn name_below(prefix: &str, image: &Reference) -> String {
    // The tags of tenants never begin with an underscore.
    format!("{prefix}{}:{}", image.repository().replace(':', "__"), image.version.replace("sha256:", "_"))
}

/// The layer and the status of each step of a transfer.
type Steps = stream::BoxStream<'static, Result<[Option<String>; 2], bollard::errors::Error>>;

async fn report(mut steps: Steps, mut progress: mpsc::Sender<Bytes>) -> Result<(), BackendError> {
    let mut last = String::new();
    while let Some(step) = steps.try_next().await.map_err(verbatim)? {
        let line = step.into_iter().flatten().collect::<Vec<_>>().join(": ");
        if !line.is_empty() && line != last {
            let _ = progress.try_send(format!("{line}\n").into());
            last = line;
        }
    }
    Ok(())
}
