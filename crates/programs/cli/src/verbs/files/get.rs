//! Implements `conclave room files get`.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, bail, ensure};
use conclave_proto::v1;
use indicatif::ProgressBar;

use super::local::{Draft, Folder, Kind, is_labelled_private, is_mark, is_reserved};
use super::progress::{self, Batch};
use super::remote::Remote;
use super::{last_name, print_files};
use crate::flags::{Output, Place};
use crate::roles::shutdown_signal;

pub async fn run(remote: &Remote, output: Output, place: &Place, target: Option<PathBuf>) -> Result<()> {
    let file = remote.file_at(place).await?;
    if target.as_deref() == Some(Path::new("-")) {
        let Some(file) = file else {
            remote.files_below(place).await?;
            bail!("a folder cannot go to standard output: give a local folder");
        };
        return remote.download(&file.path, &mut std::io::stdout(), &ProgressBar::hidden()).await.map(drop);
    }
    let download = async {
        match file {
            Some(file) => print_files(output, &[], &[get_file(remote, &file, target).await?]),
            None => get_folder(remote, output, place, target).await,
        }
    };
    // Dropping the download removes its unfinished files.
    tokio::select! {
        done = download => done,
        _ = shutdown_signal() => bail!("the download was interrupted"),
    }
}

async fn get_file(remote: &Remote, file: &v1::File, target: Option<PathBuf>) -> Result<v1::File> {
    // The leading dot gives a bare name a parent.
    let mut target = Path::new(".").join(target.unwrap_or_default());
    if target.is_dir() || target.as_os_str().as_encoded_bytes().ends_with(b"/") {
        target.push(last_name(&file.path));
    }
    let name = target.file_name().and_then(|name| name.to_str());
    let (parent, name) = target.parent().zip(name).context("the target needs a name in UTF-8")?;
    let cannot_write = || format!("cannot write {target:?}");
    let mut draft = draft(&Folder::create(parent)?, name, file).with_context(cannot_write)?;
    let file = remote.download(&file.path, &mut draft.file, &progress::bar(Some(file.size_bytes))).await?;
    draft.keep().with_context(cannot_write)?;
    Ok(file)
}

async fn get_folder(remote: &Remote, output: Output, place: &Place, target: Option<PathBuf>) -> Result<()> {
    let prefix = place.prefix();
    let files = remote.files_below(place).await?;
    let target = target.unwrap_or_else(|| Path::new(".").join(last_name(prefix.trim_end_matches('/'))));
    let target = Target { folder: Folder::create(&target)?, written: RefCell::default() };
    let bar = progress::bar(Some(files.iter().map(|file| file.size_bytes).sum()));
    let files: BTreeMap<_, _> = files.into_iter().map(|file| (file.path.clone(), file)).collect();
    let paths: Vec<String> = files.keys().cloned().collect();
    let mut batch = Batch::<v1::File>::run(&paths, &bar, async |path: &str| {
        let relative = path.strip_prefix(&prefix).context("the path is outside the folder")?;
        ensure!(!is_reserved(relative), "the name is reserved; get this file alone, under another name");
        let mut draft = draft(&target.folder, relative, &files[path])?;
        let file = remote.download(path, &mut draft.file, &bar).await?;
        target.keep(relative, draft).map(|()| file)
    })
    .await;
    drop(bar);
    batch.done.sort_by(|one, other| one.path.cmp(&other.path));
    print_files(output, &[], &batch.done)?;
    batch.check()
}

fn draft(folder: &Folder, path: &str, file: &v1::File) -> Result<Draft> {
    let kind = Kind::of_labels(&file.metadata);
    let replaces_link = folder.stamp(path)?.is_some_and(|stamp| stamp.is_link());
    ensure!(!replaces_link || kind == Some(Kind::Link), "the local path is a symbolic link; remove the link");
    folder.draft_for(path, kind, is_labelled_private(&file.metadata))
}

/// The local folder of a download.
struct Target {
    folder: Folder,
    /// The paths that this download has written, by inode.
    written: RefCell<BTreeMap<u64, String>>,
}

impl Target {
    /// Refuses to replace a file of this same download. That would happen on a file system that ignores case or Unicode
    /// normalization, and asking the file system is the only way to know its rules.
    fn keep(&self, path: &str, draft: Draft) -> Result<()> {
        if is_mark(path) {
            return Ok(());
        }
        let mut written = self.written.borrow_mut();
        if let Some(twin) = self.folder.stamp(path)?.and_then(|stamp| written.get(&stamp.inode)) {
            bail!("this file system takes the name for {twin:?}; get this file alone, under another name");
        }
        written.insert(draft.keep()?.inode, path.to_owned());
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn second_name_of_a_downloaded_file_does_not_replace_it() {
        let root = tempfile::tempdir().unwrap();
        let target = Target { folder: Folder::create(root.path()).unwrap(), written: RefCell::default() };
        let keep = |path| target.keep(path, target.folder.draft(path, None).unwrap());
        keep("first").unwrap();
        // A hard link gives one file two names, as a file system without case does.
        std::fs::hard_link(root.path().join("first"), root.path().join("second")).unwrap();
        assert!(keep("second").unwrap_err().to_string().contains("\"first\""));
    }
}
