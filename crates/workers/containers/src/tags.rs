//! Looks the tags of a service's images up again, for a deployment or a restart.

use conclave_backends::{ImageScope, State};
use conclave_proto::v1::RunContainerRequest;
use conclave_proto::v1::container_mount::Source;
use conclave_records::{ALL_ROOMS, rooms};

use crate::error::of_backend;
use crate::name::{PROJECT, ROOM, SERVICE, label};
use crate::spec::credentials;
use crate::{Containers, Result};

impl Containers {
    /// Lets the next use of each image ask its registry.
    pub async fn outdate_images(&self, project: &str, request: &RunContainerRequest) -> Result<()> {
        let engine = self.engine().await?;
        let mut images = vec![&request.image];
        for mount in &request.mounts {
            if let Some(Source::Image(image)) = &mount.source {
                images.push(image);
            }
        }
        let scope = ImageScope::of_project(project);
        for image in images {
            engine.backend.outdate_image(&scope, &engine.options.image(image)).await.map_err(of_backend)?;
        }
        Ok(())
    }

    /// Returns the id of the image that the container would get now, unless only a start can tell. May pull it.
    pub async fn image_id(&self, project: &str, room: &str, request: &RunContainerRequest) -> Result<Option<String>> {
        let engine = self.engine().await?;
        Box::pin(engine.edge.require_effects()).await?;
        let image = engine.options.image(&request.image);
        let mut scope = ImageScope::of_project(project);
        if room != ALL_ROOMS && !request.sealed {
            scope.owner = Box::pin(rooms::get(&engine.edge.own_actor(project), room)).await?.uid;
        }
        engine.backend.image_id(&scope, &image, &credentials(&request.logins)).await.map_err(of_backend)
    }

    /// Returns the ids of the images that a service runs in a room, or with `-` in all rooms.
    pub async fn running_image_ids(&self, project: &str, room: &str, service: &str) -> Result<Vec<String>> {
        let mut found = self.engine().await?.list(&[(PROJECT, project), (SERVICE, service)]).await?;
        found.retain(|found| found.state == State::Running && [ALL_ROOMS, label(found, ROOM)].contains(&room));
        Ok(found.into_iter().filter_map(|found| found.image_id).collect())
    }
}
