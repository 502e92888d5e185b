//! Handlers of `ImageService`.
//!
//! A credential for all rooms changes the images that the project shares. Any other has only those of its room.
//!
//! A job runs in the gateway that started it, so that its logins are never stored. Other gateways read its record.

mod job;
mod work;

use std::sync::Arc;
use std::time::Duration;

use conclave_backends::ImageScope;
use conclave_edge::{ServiceContext, Stored, Transaction};
use conclave_proto::v1::{self, ErrorReason};
use conclave_records::rooms;
use tokio::time::{Instant, sleep};

use self::job::Record;
use self::work::Work;
use crate::Result;
use crate::engine::Engine;
use crate::error::{failure, invalid, of_backend};
use crate::name::room_of;
use crate::service::{LONGEST_WAIT, Methods, keep_page};

/// The name in the scope `manage=SERVICE`.
const IMAGES: &str = "images";
const POLL: Duration = Duration::from_millis(100);

pub fn add_methods(methods: &mut Methods<'_>) {
    methods.add(IMAGES, list);
    methods.add(IMAGES, delete);
    methods.add(IMAGES, start_job);
    methods.add(IMAGES, get_job);
    methods.add(IMAGES, list_jobs);
    methods.add(IMAGES, delete_job);
}

async fn list(
    engine: Arc<Engine>,
    ctx: ServiceContext,
    request: v1::ListImagesRequest,
) -> Result<v1::ListImagesResponse> {
    let scope = scope(&ctx, &request.parent).await?;
    let mut images = engine.backend.list_images(&scope).await.map_err(of_backend)?;
    let next_page_token = keep_page(&mut images, |image| &image.id, request.page_size, &request.page_token)?;
    let convert =
        |conclave_backends::Image { id, tags, size_bytes, labels }| v1::ContainerImage { id, tags, size_bytes, labels };
    Ok(v1::ListImagesResponse { images: images.into_iter().map(convert).collect(), next_page_token })
}

async fn delete(
    engine: Arc<Engine>,
    ctx: ServiceContext,
    request: v1::DeleteImageRequest,
) -> Result<v1::DeleteImageResponse> {
    let scope = scope(&ctx, &request.parent).await?;
    engine.backend.delete_image(&scope, &request.image).await.map_err(of_backend)?;
    Ok(v1::DeleteImageResponse {})
}

async fn start_job(
    engine: Arc<Engine>,
    ctx: ServiceContext,
    request: v1::StartImageJobRequest,
) -> Result<v1::StartImageJobResponse> {
    let scope = scope(&ctx, &request.parent).await?;
    let prefix = prefix_of_jobs(&scope);
    let record = Record::new(&request, ctx.claims.participant.as_str(), ctx.edge.now_ms());
    let work = Box::pin(Work::prepare(engine.clone(), &ctx.claims, scope, request)).await?;
    let message = record.to_message();
    Box::pin(job::start(engine.records(ctx.project()), &prefix, record, work.progress())).await?;
    Ok(v1::StartImageJobResponse { job: Some(message) })
}

async fn get_job(
    engine: Arc<Engine>,
    ctx: ServiceContext,
    request: v1::GetImageJobRequest,
) -> Result<v1::GetImageJobResponse> {
    let key = key(&ctx, &request.name).await?;
    let deadline = Instant::now() + LONGEST_WAIT;
    loop {
        let record = Record::current(read(&engine, &ctx, &key).await?);
        let (log, next_log_offset) = record.log_after(request.log_offset);
        if !request.wait || record.done || !log.is_empty() || Instant::now() > deadline {
            return Ok(v1::GetImageJobResponse { job: Some(record.to_message()), log: log.into(), next_log_offset });
        }
        sleep(POLL).await;
    }
}

async fn list_jobs(
    engine: Arc<Engine>,
    ctx: ServiceContext,
    request: v1::ListImageJobsRequest,
) -> Result<v1::ListImageJobsResponse> {
    let prefix = prefix_of_jobs(&scope(&ctx, &request.parent).await?);
    let records = engine.records(ctx.project());
    let (jobs, next_page_token) = Box::pin(records.page(&prefix, request.page_size, request.page_token)).await?;
    let jobs = jobs.into_iter().map(|(_, stored)| Record::current(stored).to_message()).collect();
    Ok(v1::ListImageJobsResponse { jobs, next_page_token })
}

async fn delete_job(
    engine: Arc<Engine>,
    ctx: ServiceContext,
    request: v1::DeleteImageJobRequest,
) -> Result<v1::DeleteImageJobResponse> {
    let key = key(&ctx, &request.name).await?;
    let mut transaction = Transaction::default();
    transaction.delete(&read(&engine, &ctx, &key).await?.value.running_key());
    transaction.delete(&key);
    Box::pin(transaction.commit(&engine.records(ctx.project()))).await.map(|_| v1::DeleteImageJobResponse {})
}

async fn read(engine: &Engine, ctx: &ServiceContext, key: &str) -> Result<Stored<Record>> {
    let missing = || failure(ErrorReason::RecordNotFound, "there is no such job: list the room's image jobs");
    Box::pin(engine.records(ctx.project()).get(key)).await?.ok_or_else(missing)
}

async fn key(ctx: &ServiceContext, name: &str) -> Result<String> {
    let malformed = || invalid("name", "must be rooms/{room}/image-jobs/{job}");
    let (parent, id) = name.rsplit_once("/image-jobs/").ok_or_else(malformed)?;
    Ok(prefix_of_jobs(&scope(ctx, parent).await?) + id)
}

async fn scope(ctx: &ServiceContext, parent: &str) -> Result<ImageScope> {
    let owner = rooms::get(&ctx.actor(), &room_of(parent)?).await?.uid;
    Ok(ImageScope { project: ctx.project().into(), owner, shares: ctx.claims.covers_all_rooms() })
}

/// Returns the start of the keys of a room's jobs.
fn prefix_of_jobs(scope: &ImageScope) -> String {
    format!("image-jobs/{}/", scope.owner)
}
