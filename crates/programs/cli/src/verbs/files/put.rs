//! Implements `conclave room files put`.

use std::fs::File;
use std::os::fd::AsFd;
use std::path::Path;
use std::time::SystemTime;

use anyhow::{Context, Result, bail, ensure};
use conclave_proto::v1;
use conclave_proto::v1::file_condition::Kind;
use indicatif::ProgressBar;

use super::local::{Folder, Skipped, Tree, is_mark};
use super::print_files;
use super::progress::{self, Batch};
use super::remote::{Remote, send};
use crate::flags::{Output, Place, PutFilesArgs};

struct Uploader<'a> {
    remote: &'a Remote,
    arguments: &'a PutFilesArgs,
    bar: ProgressBar,
}

pub async fn run(remote: &Remote, output: Output, arguments: &PutFilesArgs) -> Result<()> {
    let source = arguments.source.as_path();
    let (path, size, content): (String, Option<u64>, File) = if source == Path::new("-") {
        let Some(Place::FileOrFolder(path)) = &arguments.path else { bail!("standard input has no name: give PATH") };
        (path.to_string(), None, std::io::stdin().as_fd().try_clone_to_owned()?.into())
    } else if source.is_dir() {
        return put_folder(remote, output, arguments).await;
    } else {
        let file = File::open(source).with_context(|| format!("cannot read {source:?}"))?;
        let path = match arguments.path.as_ref().unwrap_or(&Place::Root) {
            Place::FileOrFolder(path) => path.to_string(),
            folder => folder.path_for(own_name(source)?),
        };
        // Pipes and the files of /proc report a size of 0.
        (path, Some(file.metadata()?.len()).filter(|size| *size > 0), file)
    };
    if own_name(source).is_ok_and(|name| arguments.choice.exclude.iter().any(|exclusion| exclusion.covers(name))) {
        return print_files(output, &[], &[]);
    }
    let uploader = Uploader { remote, arguments, bar: progress::bar(size) };
    let file = uploader.put(&path, size, content).await?;
    drop(uploader);
    print_files(output, &[], &[file])
}

async fn put_folder(remote: &Remote, output: Output, arguments: &PutFilesArgs) -> Result<()> {
    let prefix = match &arguments.path {
        Some(place) => place.prefix(),
        None if arguments.source.file_name().is_none() => String::new(),
        None => format!("{}/", own_name(&arguments.source)?),
    };
    let folder = Folder::create(&arguments.source)?.excluding(&arguments.choice.exclude);
    let Tree { entries: mut files, skipped, .. } = Tree::read(&folder, &mut |_, _| {})?;
    skipped.iter().for_each(|(path, why)| eprintln!("{}", why.describe(path)));
    for (path, _) in files.iter().filter(|(_, stamp)| stamp.is_link()) {
        eprintln!("notice: {path:?} is left out: it is a link, which only `sync` keeps");
    }
    files.retain(|path, stamp| !stamp.is_link() && !is_mark(path));
    let bar = progress::bar(Some(files.values().map(|stamp| stamp.size_bytes).sum()));
    let uploader = Uploader { remote, arguments, bar };
    let paths: Vec<String> = files.into_keys().collect();
    let mut batch = Batch::run(&paths, &uploader.bar, async |path: &str| {
        let file = folder.open(path)?.context("the local file is gone")?;
        uploader.put(&format!("{prefix}{path}"), Some(file.metadata()?.len()), file).await
    })
    .await;
    drop(uploader);
    batch.done.sort_by(|one, other| one.path.cmp(&other.path));
    print_files(output, &[], &batch.done)?;
    batch.check()?;
    ensure!(skipped.values().all(|why| *why == Skipped::Unsupported), "some paths cannot be read");
    Ok(())
}

impl Uploader<'_> {
    async fn put(&self, path: &str, size: Option<u64>, content: File) -> Result<v1::File> {
        let Uploader { remote, arguments, bar } = self;
        if arguments.choice.dry_run {
            return self.rehearse(path, size).await;
        }
        let etag = arguments.if_etag.map(|etag| Kind::Etag(etag.to_string()));
        let condition = etag.or(arguments.if_absent.then_some(Kind::Absent(true)));
        let mut options = remote.upload_options(path, size);
        options.condition = condition.map(|kind| v1::FileCondition { kind: Some(kind) });
        options.metadata = arguments.metadata.iter().cloned().collect();
        if let Some(content_type) = &arguments.content_type {
            options.content_type.clone_from(content_type);
        }
        let unfinished = if arguments.resume { remote.uploads(path).await? } else { Vec::new() };
        let mut writer = match unfinished.into_iter().rfind(|upload| upload.path == path && upload.size_bytes == size) {
            Some(upload) => remote.client.resume_upload(options, upload),
            None => remote.client.upload(options),
        };
        let before = version(&content)?;
        let sent = send(&content, &mut writer, bar).await;
        if version(&content)? != before {
            writer.abort().await;
            bail!(
                "the file changed during the upload, so nothing was stored; try again when it rests, or upload a copy"
            );
        }
        sent?;
        Ok(writer.finish().await?)
    }

    async fn rehearse(&self, path: &str, size: Option<u64>) -> Result<v1::File> {
        let etag = self.remote.file(path).await?.map(|file| file.etag);
        ensure!(!self.arguments.if_absent || etag.is_none(), "the file exists");
        ensure!(
            self.arguments.if_etag.is_none_or(|wanted| etag == Some(wanted.to_string())),
            "the file does not have this etag"
        );
        self.bar.suspend(|| eprintln!("would {} {path:?}", if etag.is_some() { "replace" } else { "create" }));
        Ok(v1::File { path: path.to_owned(), size_bytes: size.unwrap_or(0), ..Default::default() })
    }
}

/// Returns what a write changes, or `None` for a pipe and the like.
fn version(file: &File) -> Result<Option<(u64, SystemTime)>> {
    let metadata = file.metadata()?;
    Ok((metadata.is_file() && metadata.len() > 0).then_some((metadata.len(), metadata.modified()?)))
}

fn own_name(source: &Path) -> Result<&str> {
    source.file_name().and_then(|name| name.to_str()).context("the source's name is not UTF-8: give PATH")
}
