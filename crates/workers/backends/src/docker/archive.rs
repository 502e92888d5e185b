//! Rewrites tar archives between a tenant and the engine, by way of temporary files.

use std::collections::HashMap;
use std::fs::{self, File, Permissions};
use std::io::{self, Read, Seek};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Component, Path, PathBuf};

use futures::TryStreamExt;
use serde::{Deserialize, Serialize};
use tar::{Archive, Builder, EntryType, Header};
use tokio::io::AsyncWriteExt;

use super::dockerfile::Modes;
use crate::{BackendError, Chunks, streams};

const MANIFEST: &str = "manifest.json";
const MAX_MANIFEST_BYTES: u64 = 1 << 20;

/// An image in the manifest of `docker save`.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct SavedImage {
    config: PathBuf,
    repo_tags: Option<Vec<String>>,
    layers: Vec<PathBuf>,
}

pub type Rename = Box<dyn Fn(&str) -> Result<String, BackendError> + Send>;

/// Gives the images of a saved archive other tags, and returns the earlier tags too.
///
/// Keeps only the files that the manifest needs, under new names, because engines also read tags from other files.
pub async fn rename_images(
    folder: &Path,
    archive: Chunks,
    rename: Rename,
) -> Result<(Chunks, Vec<String>), BackendError> {
    let mut input = spool(folder, archive).await?;
    let mut output = Builder::new(tempfile::tempfile_in(folder)?);
    blocking(move || {
        let malformed = |problem: &str| {
            BackendError::invalid("archive", format!("{problem}; use the output of `docker save NAME:TAG`"))
        };
        let files = index(&input).map_err(|_| malformed("is no uncompressed tar archive"))?;
        let find = |path: &Path| files.get(&normal(path)).copied().ok_or_else(|| malformed(&format!("lacks {path:?}")));
        let manifest = section(&mut input, find(MANIFEST.as_ref())?)?.take(MAX_MANIFEST_BYTES);
        let mut images: Vec<SavedImage> =
            serde_json::from_reader(io::BufReader::new(manifest)).map_err(|_| malformed("has a bad manifest"))?;
        let mut tags = Vec::new();
        let mut copied = std::collections::HashSet::new();
        for image in &mut images {
            let own = image.repo_tags.as_mut().filter(|tags| !tags.is_empty());
            for tag in own.ok_or_else(|| malformed("has an image without a tag"))? {
                tags.push(tag.clone());
                *tag = rename(tag)?;
            }
            for path in image.layers.iter_mut().chain([&mut image.config]) {
                let extent = find(path)?;
                *path = format!("blob-{}", extent.start).into();
                if copied.insert(extent.start) {
                    output.append_data(&mut header(extent.bytes), &*path, section(&mut input, extent)?)?;
                }
            }
        }
        let manifest = serde_json::to_vec(&images).map_err(io::Error::from)?;
        Ok((finish(output, MANIFEST, &manifest)?, tags))
    })
    .await
}

/// Returns the configuration of the image in an archive that the engine saved.
pub async fn image_config(folder: &Path, archive: Chunks) -> Result<String, BackendError> {
    let mut input = spool(folder, archive).await?;
    blocking(move || {
        let files = index(&input)?;
        let mut read = |path: &Path| {
            let extent = files.get(path).filter(|extent| extent.bytes <= MAX_MANIFEST_BYTES);
            io::read_to_string(section(
                &mut input,
                *extent.ok_or_else(|| io::Error::other("cannot read the image's configuration"))?,
            )?)
        };
        let [image]: [SavedImage; 1] = serde_json::from_str(&read(MANIFEST.as_ref())?).map_err(io::Error::from)?;
        Ok(read(&image.config)?)
    })
    .await
}

/// Returns the files and folders of a build context once for each of `modes`, with this text as its `Dockerfile`.
pub async fn with_dockerfile(
    folder: &Path,
    context: Chunks,
    dockerfile: String,
    modes: Modes,
) -> Result<Chunks, BackendError> {
    let mut input = spool(folder, context).await?;
    let mut output = Builder::new(tempfile::tempfile_in(folder)?);
    blocking(move || {
        for (prefix, mode) in modes {
            input.rewind()?;
            for entry in Archive::new(&input).entries()? {
                let entry = entry?;
                let path = normal(&entry.path()?);
                let mut header = entry.header().clone();
                let is_plain = matches!(header.entry_type(), EntryType::Regular | EntryType::Directory);
                if is_plain && path.iter().next().is_some_and(|first| first != "Dockerfile" && first != "Containerfile")
                {
                    header.set_mode(mode.map_or_else(|| header.mode(), Ok)?);
                    output.append_data(&mut header, Path::new(&prefix).join(path), entry)?;
                }
            }
        }
        Ok(finish(output, "Dockerfile", dockerfile.as_bytes())?)
    })
    .await
}

/// The files belong to this process's user, whom the container does not know, so every user gets the rights.
pub async fn unpack(folder: &Path, archive: Chunks, target: PathBuf, is_writable: bool) -> Result<(), BackendError> {
    let input = spool(folder, archive).await?;
    blocking(move || {
        Archive::new(input).unpack(&target)?;
        let mut paths = vec![target];
        while let Some(path) = paths.pop() {
            let found = fs::symlink_metadata(&path)?;
            let added = if found.is_dir() || found.mode() & 0o100 != 0 { 0o755 } else { 0o644 };
            let added = if is_writable { added | 0o022 } else { added };
            if !found.is_symlink() {
                fs::set_permissions(&path, Permissions::from_mode(found.mode() | added))?;
            }
            if found.is_dir() {
                paths.extend(fs::read_dir(path)?.flatten().map(|entry| entry.path()));
            }
        }
        Ok(())
    })
    .await
}

#[derive(Clone, Copy)]
struct Extent {
    start: u64,
    bytes: u64,
}

/// Finds the content of each file, and of each link to one: Docker saves a repeated layer as a link.
fn index(archive: &File) -> io::Result<HashMap<PathBuf, Extent>> {
    let mut files = HashMap::new();
    let mut links = Vec::new();
    for entry in Archive::new(archive).entries_with_seek()? {
        let entry = entry?;
        let path = normal(&entry.path()?);
        if entry.header().entry_type().is_file() {
            files.insert(path, Extent { start: entry.raw_file_position(), bytes: entry.size() });
        } else if let Some(target) = entry.link_name()? {
            links.push((normal(&path.join("..").join(target)), path));
        }
    }
    for (target, path) in links {
        files.extend(files.get(&target).map(|extent| (path, *extent)));
    }
    Ok(files)
}

fn normal(path: &Path) -> PathBuf {
    let mut normal = PathBuf::new();
    for component in path.components() {
        match component {
            Component::Normal(name) => normal.push(name),
            Component::ParentDir => _ = normal.pop(),
            _ => {}
        }
    }
    normal
}

fn section(file: &mut File, extent: Extent) -> io::Result<impl Read> {
    // A short entry would shift all later ones, and turn their content into headers.
    if extent.start.saturating_add(extent.bytes) > file.metadata()?.len() {
        return Err(io::Error::other("the archive is cut off"));
    }
    file.seek(io::SeekFrom::Start(extent.start))?;
    Ok(file.take(extent.bytes))
}

fn header(bytes: u64) -> Header {
    let mut header = Header::new_gnu();
    header.set_entry_type(EntryType::Regular);
    header.set_size(bytes);
    header.set_mode(0o644);
    header
}

fn finish(mut archive: Builder<File>, last_name: &str, last_content: &[u8]) -> io::Result<Chunks> {
    archive.append_data(&mut header(last_content.len() as u64), last_name, last_content)?;
    let mut file = archive.into_inner()?;
    file.rewind()?;
    Ok(streams::chunks(tokio::fs::File::from_std(file)))
}

async fn spool(folder: &Path, mut chunks: Chunks) -> Result<File, BackendError> {
    tokio::fs::create_dir_all(folder).await?;
    let mut file = tokio::fs::File::from_std(tempfile::tempfile_in(folder)?);
    while let Some(chunk) = chunks.try_next().await? {
        file.write_all(&chunk).await?;
    }
    file.flush().await?;
    let mut file = file.into_std().await;
    file.rewind()?;
    Ok(file)
}

async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, BackendError> + Send + 'static,
) -> Result<T, BackendError> {
    tokio::task::spawn_blocking(work).await.map_err(io::Error::from)?
}
