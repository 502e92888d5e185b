//! Looks the image of a service up when it is deployed or restarted. An engine that is away or slow stops neither.

use std::time::Duration;

use conclave_containers::Containers;
use conclave_proto::v1::{ErrorReason, Service};
use conclave_records::Result;
use tokio::time::timeout;

use crate::launch::outline;
use crate::records::{RoomServices, id_of};
use crate::secrets::Secrets;
use crate::spec::Spec;

/// Ends well before the time limit of an edge's call. A pull goes on afterwards.
const TIME_LIMIT: Duration = Duration::from_secs(5);

pub struct Images<'a> {
    pub room: &'a RoomServices,
    pub containers: &'a Containers,
}

impl Images<'_> {
    /// Lets the next start ask the registry.
    pub async fn outdate(&self, spec: &Spec) {
        if let Some(container) = &spec.container {
            let request = outline(spec, container);
            let _ =
                timeout(TIME_LIMIT, Box::pin(self.containers.outdate_images(&self.room.actor.project, &request))).await;
        }
    }

    /// Refuses to replace an image that works with one that does not exist.
    pub async fn check_replacement(&self, old: &Spec, new: &Spec) -> Result<()> {
        let image = |spec: &Spec| spec.container.as_ref().and_then(|container| container.image.clone());
        if image(old) != image(new)
            && let Ok(Err(error)) = timeout(TIME_LIMIT, Box::pin(self.id(new))).await
            && error.reason == Some(ErrorReason::ImageNotFound)
            && let Ok(Ok(_)) = timeout(TIME_LIMIT, Box::pin(self.id(old))).await
        {
            return Err(error);
        }
        Ok(())
    }

    /// True if the service runs another image than its tag names now.
    pub async fn has_moved(&self, service: &Service, spec: &Spec) -> bool {
        let RoomServices { actor, room, .. } = self.room;
        let running =
            timeout(TIME_LIMIT, Box::pin(self.containers.running_image_ids(&actor.project, room, &id_of(service))))
                .await;
        let Some(running) = running.ok().and_then(Result::ok).filter(|ids| !ids.is_empty()) else { return false };
        match timeout(TIME_LIMIT, Box::pin(self.id(spec))).await {
            Ok(found) => found.ok().flatten().is_some_and(|id| running.iter().any(|running| *running != id)),
            // New layers are on their way.
            Err(_) => true,
        }
    }

    async fn id(&self, spec: &Spec) -> Result<Option<String>> {
        let Some(container) = &spec.container else { return Ok(None) };
        let mut request = outline(spec, container);
        request.logins = Secrets::open(self.room, container).await?.logins().await?;
        self.containers.image_id(&self.room.actor.project, &self.room.room, &request).await
    }
}
