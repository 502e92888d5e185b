//! Implements `conclave room container image …`.

use anyhow::{Result, ensure};
use conclave_client::Client;
use conclave_proto::v1::image_job::Kind;
use conclave_proto::v1::{self, StartImageJobRequest};
use conclave_types::RoomName;
use serde_json::{Value, json};

use crate::flags::{ImageCommand, Output, TagArgs};
use crate::verbs::access_output::{self, optional, time};
use crate::verbs::rooms;
use crate::verbs::service_records::{print_deleted, word};

const JOB_COLUMNS: [&str; 7] = ["id", "kind", "tag", "done", "error", "creator", "create_time"];

pub async fn run(client: &Client, output: Output, command: ImageCommand) -> Result<()> {
    let job = |kind: Kind, room: &RoomName| StartImageJobRequest {
        parent: rooms::name(room),
        kind: kind.into(),
        ..Default::default()
    };
    let tagged =
        |kind, TagArgs { room, tag, logins }| StartImageJobRequest { tag, logins: logins.login, ..job(kind, &room) };
    let request = match command {
        ImageCommand::List { room } => return list(client, output, &room).await,
        ImageCommand::Jobs { room } => return list_jobs(client, output, &room).await,
        ImageCommand::Delete { room, image } => {
            client
                .call(v1::DeleteImageRequest { parent: rooms::name(&room), image: image.clone(), ..Default::default() })
                .await?;
            return print_deleted(output, &image);
        }
        ImageCommand::Cancel { room, job } => {
            client
                .call(v1::DeleteImageJobRequest {
                    name: format!("{}/image-jobs/{job}", rooms::name(&room)),
                    ..Default::default()
                })
                .await?;
            return print_deleted(output, &job);
        }
        ImageCommand::Pull(image) => tagged(Kind::Pull, image),
        ImageCommand::Push(image) => tagged(Kind::Push, image),
        ImageCommand::Build { image, folder, dockerfile } => StartImageJobRequest {
            path: folder,
            dockerfile: dockerfile.unwrap_or_default(),
            ..tagged(Kind::Build, image)
        },
        ImageCommand::Save { room, tag, path } => StartImageJobRequest { tag, path, ..job(Kind::Save, &room) },
        ImageCommand::Load { room, path } => StartImageJobRequest { path, ..job(Kind::Load, &room) },
    };
    let mut job = client.call(request).await?.job.unwrap_or_default();
    let mut log_offset = 0;
    while !job.done {
        let progress = client.call(v1::GetImageJobRequest { name: job.name, log_offset, wait: true }).await?;
        eprint!("{}", progress.log);
        log_offset = progress.next_log_offset;
        job = progress.job.unwrap_or_default();
    }
    ensure!(job.error.is_empty(), "{}", job.error);
    access_output::one(output, &JOB_COLUMNS, record(&job))
}

async fn list(client: &Client, output: Output, room: &RoomName) -> Result<()> {
    let request = v1::ListImagesRequest { parent: rooms::name(room), ..Default::default() };
    let records = client
        .list_all(request, |page| {
            page.images.iter().map(|image| vec![json!(image.tags), json!(image.size_bytes), json!(image.id)]).collect()
        })
        .await?;
    access_output::list(output, &["tags", "size_bytes", "id"], records)
}

async fn list_jobs(client: &Client, output: Output, room: &RoomName) -> Result<()> {
    let request = v1::ListImageJobsRequest { parent: rooms::name(room), ..Default::default() };
    let records = client.list_all(request, |page| page.jobs.iter().map(record).collect()).await?;
    access_output::list(output, &JOB_COLUMNS, records)
}

fn record(job: &v1::ImageJob) -> Vec<Value> {
    let kind = word(job.kind().as_str_name());
    vec![
        json!(job.id),
        kind,
        optional(&job.tag),
        json!(job.done),
        optional(&job.error),
        json!(job.creator),
        time(job.create_time),
    ]
}
