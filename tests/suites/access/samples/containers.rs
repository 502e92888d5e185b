//! Sample requests of `ContainerService` and `ImageService`. The cluster has no engine, so an authorized call ends with
//! `CONTAINERS_UNSUPPORTED`. The suite `containers` checks with an engine that projects and rooms are kept apart.

use conclave_proto::v1::*;

use super::{Sample, sample};

pub(super) fn samples(room: &str) -> Vec<Sample> {
    let container = &format!("{room}/containers/box");
    let job = &format!("{room}/image-jobs/job.1");
    let samples = [
        sample(request!(RunContainerRequest { parent: room, image: "app:1" })),
        sample(request!(ListContainersRequest { parent: room })),
        sample(request!(GetContainerRequest { name: container })),
        sample(request!(ReadContainerLogRequest { name: container })),
        sample(request!(StopContainerRequest { name: container })),
        sample(request!(DeleteContainerRequest { name: container })),
        sample(request!(ListImagesRequest { parent: room })),
        sample(request!(DeleteImageRequest { parent: room, image: "app:1" })),
        sample(request!(StartImageJobRequest { parent: room, kind: image_job::Kind::Pull, tag: "app:1" })),
        sample(request!(ListImageJobsRequest { parent: room })),
        sample(request!(GetImageJobRequest { name: job })),
        sample(request!(DeleteImageJobRequest { name: job })),
    ];
    let logs = sample(request!(ListServiceLogsRequest { parent: format!("{room}/services/clerk") }));
    samples.map(Sample::not_needing_existing_room).into_iter().chain([logs]).collect()
}
