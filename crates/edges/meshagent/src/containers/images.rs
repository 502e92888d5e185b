//! The tools for images. Their paths lie in mounts, from which the edge finds the paths in the room.

use conclave_proto::v1::image_job::Kind;
use conclave_proto::v1::{self, GetImageJobRequest};
use serde::Deserialize;
use serde_json::json;

use super::run::{Login, Mounts, logins};
use super::{actor, require_image};
use crate::connection::Connection;
use crate::content::Content;
use crate::error::{Code, Error, Result, quoted};

#[derive(Default, Deserialize)]
#[serde(default)]
pub struct Arguments {
    #[serde(alias = "image")]
    tag: String,
    credentials: Vec<Login>,
    mounts: Vec<Mounts>,
    context_path: String,
    dockerfile_path: Option<String>,
    archive_path: String,
}

impl Arguments {
    fn in_room(&self, field: &str, path: &str) -> Result<String> {
        let mounts = self.mounts.iter().filter_map(|mounts| mounts.get("room")?.as_ref()).flatten();
        let inside =
            mounts.filter_map(|mount| Some((mount, std::path::Path::new(path).strip_prefix(&mount.path).ok()?)));
        let outside = || Error::invalid(format!("{field} {} must lie in a mount of the room's files", quoted(path)));
        let (mount, rest) = inside.max_by_key(|(mount, _)| mount.path.len()).ok_or_else(outside)?;
        Ok(format!("{}/{}", mount.subpath.as_deref().unwrap_or_default().trim_matches('/'), rest.display()))
    }
}

pub async fn list(connection: &Connection) -> Result<Content> {
    let mut images = Vec::new();
    let mut page_token = String::new();
    loop {
        let page = actor(connection)
            .call(v1::ListImagesRequest { parent: connection.room.clone(), page_size: 0, page_token })
            .await?;
        images.extend(page.images.iter().map(|image| {
            json!({
                "id": image.id,
                "tags": image.tags,
                "references": image.tags,
                "preferred_ref": image.tags.first(),
                "size": image.size_bytes,
                "labels": image.labels,
            })
        }));
        if page.next_page_token.is_empty() {
            return Ok(Content::json(json!({"images": images})));
        }
        page_token = page.next_page_token;
    }
}

pub async fn delete(connection: &Connection, arguments: Arguments) -> Result<Content> {
    require_image(connection, "write", &arguments.tag)?;
    actor(connection)
        .call(v1::DeleteImageRequest { parent: connection.room.clone(), image: arguments.tag, ..Default::default() })
        .await?;
    Ok(Content::empty())
}

pub async fn start(connection: &Connection, tool: &str, arguments: Arguments) -> Result<Content> {
    let (kind, list, path) = match tool {
        "pull_image" => (Kind::Pull, "pull", String::new()),
        "push_image" => (Kind::Push, "write", String::new()),
        "save_image" => (Kind::Save, "pull", arguments.in_room("archive_path", &arguments.archive_path)?),
        "load_image" => (Kind::Load, "write", arguments.in_room("archive_path", &arguments.archive_path)?),
        _ => (Kind::Build, "write", arguments.in_room("context_path", &arguments.context_path)?),
    };
    // An archive names its own tags, and a build runs any image that it likes.
    require_image(connection, list, if kind == Kind::Load { "*" } else { &arguments.tag })?;
    if matches!(kind, Kind::Build | Kind::Load) {
        require_image(connection, "run", "*").and(require_image(connection, "pull", "*"))?;
    }
    let dockerfile = arguments.dockerfile_path.as_ref().map(|path| arguments.in_room("dockerfile_path", path));
    let request = v1::StartImageJobRequest {
        parent: connection.room.clone(),
        kind: kind.into(),
        tag: arguments.tag,
        path,
        dockerfile: dockerfile.transpose()?.unwrap_or_default(),
        logins: logins(arguments.credentials),
        ..Default::default()
    };
    let job = actor(connection).call(request).await?.job.unwrap_or_default();
    if kind != Kind::Pull {
        return Ok(Content::json(json!({"container_id": job.id})));
    }
    wait(connection, job.name)
        .await?
        .map_or(Ok(Content::empty()), |error| Err(Error::new(Code::OperationFailed, error)))
}

/// Waits for the end of a job, and returns the reason if it has failed.
pub async fn wait(connection: &Connection, name: String) -> Result<Option<String>> {
    loop {
        let request = GetImageJobRequest { name: name.clone(), log_offset: u64::MAX, wait: true };
        if let Some(job) = actor(connection).call(request).await?.job.filter(|job| job.done) {
            return Ok(Some(job.error).filter(|error| !error.is_empty()));
        }
    }
}
