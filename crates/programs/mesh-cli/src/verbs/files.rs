//! Implements `files` and `documents`, for people whose key has only the scope `mesh`.

use std::fs::File;
use std::io::{Read, Seek, Write};
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use clap::Args;
use http::Method;
use serde_json::json;

use super::team::Team;
use super::{OutputArgs, print};
use crate::slot::parse_meshwork_name;

/// Largest file that is written in one call, or printed.
const MAX_SMALL_BYTES: u64 = 256 << 10;

#[derive(Args)]
pub(crate) struct FilesArgs {
    /// Name of the meshwork (team of agents)
    #[arg(value_parser = parse_meshwork_name)]
    mesh: String,
    /// Path of the shared file; leave it out to list all
    path: Option<String>,
    /// Save the shared file as this local file
    #[arg(long, value_name = "FILE", requires = "path", group = "action")]
    save: Option<PathBuf>,
    /// Share this local file, of at most 256 KiB
    #[arg(long, value_name = "FILE", requires = "path", group = "action")]
    put: Option<PathBuf>,
    /// Delete the shared file, or the document with this path
    #[arg(long, requires = "path", group = "action")]
    delete: bool,
    #[command(flatten)]
    format: OutputArgs,
}

#[derive(Args)]
pub(crate) struct DocumentsArgs {
    /// Name of the meshwork (team of agents)
    #[arg(value_parser = parse_meshwork_name)]
    mesh: String,
    /// Path of the document to show as JSON; leave it out to list all
    path: Option<String>,
    #[command(flatten)]
    format: OutputArgs,
}

pub(crate) async fn files(args: FilesArgs, address: Option<&str>) -> Result<()> {
    let team = Team::open(address, Some(args.mesh)).await?;
    let output = args.format.output;
    let Some(path) = args.path.as_deref().filter(|path| !path.is_empty()) else {
        let rows = team.list("files", &[], "files").await?;
        return print::records(output, &["path", "bytes", "by", "time"], &rows, "No files are shared.");
    };
    if let Some(local) = &args.put {
        let file = File::open(local).with_context(|| format!("cannot read {}", local.display()))?;
        let text = STANDARD.encode(read_small(file, "use `conclave room files put`")?);
        let answer = team.change(Method::PUT, "files", json!({"path": path, "text": text, "base64": true})).await?;
        print::either(output, &answer, &format!("Shared {path}."))
    } else if args.delete {
        let answer = team.delete("files", &[("path", path)]).await?;
        ensure!(answer["found"] == true, "there is no file {path:?}; leave out the path to list all");
        print::either(output, &answer, &format!("Deleted {path}."))
    } else if let Some(local) = &args.save {
        save(download(&team, path).await?, local).with_context(|| format!("cannot write {}", local.display()))
    } else {
        let data = read_small(download(&team, path).await?, "use --save")?;
        let text = String::from_utf8(data).context("the file is not text; use --save")?;
        print::either(output, &json!({"path": path, "text": text}), text.trim_end())
    }
}

pub(crate) async fn documents(args: DocumentsArgs, address: Option<&str>) -> Result<()> {
    let team = Team::open(address, Some(args.mesh)).await?;
    let Some(path) = args.path.as_deref().filter(|path| !path.is_empty()) else {
        let rows = team.list("documents", &[], "documents").await?;
        return print::records(args.format.output, &["path", "time"], &rows, "There are no documents.");
    };
    let pages = team.pages("documents", &[("path", path)]).await?;
    match pages.first().and_then(|page| page.get("content")) {
        Some(content) => print::json(content),
        None => print::line(&pages.iter().filter_map(|page| page["part"].as_str()).collect::<String>()),
    }
}

/// Reads one version of a shared file into a temporary file, so that a failure damages no local file.
async fn download(team: &Team, path: &str) -> Result<File> {
    let mut file = tempfile::tempfile().context("cannot create a temporary file")?;
    let (mut next, mut etag) = (Some(0_u64), None);
    while let Some(offset) = next {
        let part = team.get("files", &[("path", path), ("offset", offset.to_string().as_str())]).await?;
        let is_same = *etag.get_or_insert_with(|| part["etag"].clone()) == part["etag"];
        ensure!(is_same, "{path} was replaced during the download; try again");
        let text = part["text"].as_str().unwrap_or_default();
        let data = if part["base64"] == true { STANDARD.decode(text)? } else { text.as_bytes().to_vec() };
        file.write_all(&data)?;
        next = part["next_offset"].as_u64();
    }
    file.rewind()?;
    Ok(file)
}

fn save(mut downloaded: File, local: &Path) -> std::io::Result<()> {
    std::io::copy(&mut downloaded, &mut File::create(local)?).map(drop)
}

fn read_small(file: File, remedy: &str) -> Result<Vec<u8>> {
    let mut data = Vec::new();
    file.take(MAX_SMALL_BYTES + 1).read_to_end(&mut data).context("cannot read the file")?;
    ensure!(data.len() as u64 <= MAX_SMALL_BYTES, "the file has more than {MAX_SMALL_BYTES} bytes; {remedy}");
    Ok(data)
}
