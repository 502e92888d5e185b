//! Refuses the operations on images: Kubernetes has neither a builder nor a store of images.

use async_trait::async_trait;

use super::Kubernetes;
use crate::reference::Reference;
use crate::{BackendError, Build, Chunks, Credential, Image, ImageScope, Images};

const REMEDY: &str = "build the image elsewhere, push it to a registry and run it by that name";

pub fn unsupported(operation: &'static str, remedy: &'static str) -> BackendError {
    BackendError::Unsupported { backend: "Kubernetes", operation, remedy }
}

#[async_trait]
impl Images for Kubernetes {
    async fn list_images(&self, _: &ImageScope) -> Result<Vec<Image>, BackendError> {
        Err(unsupported("list images", "ask the registry"))
    }

    async fn pull_image(&self, _: &ImageScope, _: &str, _: &[Credential]) -> Result<Chunks, BackendError> {
        Err(unsupported("pull images", "run the image, and its node pulls it"))
    }

    async fn build_image(&self, _: &ImageScope, _: Build) -> Result<Chunks, BackendError> {
        Err(unsupported("build images", REMEDY))
    }

    async fn save_image(&self, _: &ImageScope, _: &str) -> Result<Chunks, BackendError> {
        Err(unsupported("save images", "copy the image from its registry"))
    }

    async fn load_image(&self, _: &ImageScope, _: Chunks) -> Result<Chunks, BackendError> {
        Err(unsupported("load images", REMEDY))
    }

    async fn push_image(&self, _: &ImageScope, _: &str, _: &[Credential]) -> Result<Chunks, BackendError> {
        Err(unsupported("push images", REMEDY))
    }

    async fn image_id(
        &self,
        scope: &ImageScope,
        image: &str,
        _: &[Credential],
    ) -> Result<Option<String>, BackendError> {
        self.options.allowed_images.check(&scope.project, &Reference::parse(image)?).map(|()| None)
    }

    async fn delete_image(&self, _: &ImageScope, _: &str) -> Result<(), BackendError> {
        Err(unsupported("delete images", "nodes delete unused images themselves"))
    }
}
