//! Runs the steps of a pass. Every write to the room has a condition, and every local write checks the file first.

use std::io::{BufRead, BufReader};

use anyhow::{Context, Result, bail, ensure};
use conclave_client::Checksums;
use conclave_proto::v1::file_condition::Kind;
use conclave_proto::v1::{DeleteFileRequest, File, FileCondition};
use indicatif::ProgressBar;
use serde_json::json;

use super::plan::Step;
use super::state::{Change, Synced};
use crate::flags::{Output, SyncFilesArgs};
use crate::verbs::files::last_name;
use crate::verbs::files::local::{Folder, Stamp};
use crate::verbs::files::remote::{Remote, send};
use crate::verbs::print;

const CHANGED: &str = "the local file changed during the pass, or this file system takes two names for the same file";

pub struct Pass<'a> {
    pub remote: &'a Remote,
    pub folder: &'a Folder,
    pub arguments: &'a SyncFilesArgs,
    pub output: Option<Output>,
    pub bar: ProgressBar,
}

impl Pass<'_> {
    pub async fn run(&self, path: &str, step: &Step) -> Result<Vec<Change>> {
        let synced = match step {
            Step::Upload { local, replaces: Some(remote) } | Step::Reconcile { local, remote }
                if local.size_bytes == remote.size_bytes && self.checksums(path)?.matches(remote) =>
            {
                Some(Synced::new(remote, *local))
            }
            Step::Upload { local, replaces } => Some(self.upload(path, *local, replaces.as_deref()).await?),
            Step::Download { replaces, .. } => Some(self.download(path, *replaces).await?),
            Step::Reconcile { local, .. } => return self.keep_both(path, *local).await,
            Step::DeleteLocal(local) => self.delete_local(path, *local).await.map(|()| None)?,
            Step::DeleteRemote { etag } => self.delete_remote(path, etag).await.map(|()| None)?,
            Step::Forget => None,
        };
        Ok(vec![(path.to_owned(), synced)])
    }

    async fn upload(&self, path: &str, local: Stamp, replaces: Option<&File>) -> Result<Synced> {
        let source = self.folder.open(path)?.context(CHANGED)?;
        let mut options = self.remote.upload_options(&self.in_room(path), Some(local.size_bytes));
        let kind = replaces.map_or(Kind::Absent(true), |file| Kind::Etag(file.etag.clone()));
        options.condition = Some(FileCondition { kind: Some(kind) });
        if let Some(file) = replaces {
            options.content_type.clone_from(&file.content_type);
            options.metadata.clone_from(&file.metadata);
        }
        let mut writer = self.remote.client.upload(options);
        if let Err(error) = send(source, &mut writer, &self.bar).await.and_then(|()| self.expect(path, Some(local))) {
            writer.abort().await;
            return Err(error);
        }
        let file = writer.finish().await?;
        self.report("uploaded", path);
        Ok(Synced::new(&file, local))
    }

    async fn download(&self, path: &str, replaces: Option<Stamp>) -> Result<Synced> {
        self.expect(path, replaces)?;
        let mut draft = self.folder.draft(path)?;
        let file = self.remote.download(&self.in_room(path), &mut draft.file, &self.bar).await?;
        // After a power cut, a truncated file would otherwise be uploaded as a change.
        draft.file.sync_all()?;
        self.expect(path, replaces)?;
        let stamp = draft.keep()?;
        self.report("downloaded", path);
        Ok(Synced::new(&file, stamp))
    }

    /// Gives the path to the room's version, and keeps the local version beside it.
    async fn keep_both(&self, path: &str, local: Stamp) -> Result<Vec<Change>> {
        let copy = format!("{path}.conflict-{:08x}", getrandom::u32()?);
        self.folder.rename(path, last_name(&copy))?;
        self.report("conflict", &copy);
        let mut changes = vec![(path.to_owned(), Some(self.download(path, None).await?))];
        if !self.arguments.read_only {
            let synced = self.upload(&copy, local, None).await?;
            changes.push((copy, Some(synced)));
        }
        Ok(changes)
    }

    async fn delete_local(&self, path: &str, local: Stamp) -> Result<()> {
        // A list also lacks the files that the credential may no longer read.
        if self.remote.file(&self.in_room(path)).await?.is_some() {
            bail!("the file came back to the room during the pass");
        }
        self.expect(path, Some(local))?;
        self.folder.remove(path)?;
        self.report("deleted_here", path);
        Ok(())
    }

    async fn delete_remote(&self, path: &str, etag: &str) -> Result<()> {
        self.expect(path, None)?;
        let condition = Some(FileCondition { kind: Some(Kind::Etag(etag.to_owned())) });
        let name = self.remote.name(&self.in_room(path));
        self.remote.client.call_with_retries(DeleteFileRequest { name, condition, ..Default::default() }).await?;
        self.report("deleted_in_room", path);
        Ok(())
    }

    fn checksums(&self, path: &str) -> Result<Checksums> {
        let mut file = BufReader::new(self.folder.open(path)?.context(CHANGED)?);
        let mut checksums = Checksums::default();
        while !file.fill_buf()?.is_empty() {
            checksums.update(file.buffer());
            file.consume(file.buffer().len());
        }
        Ok(checksums)
    }

    fn expect(&self, path: &str, expected: Option<Stamp>) -> Result<()> {
        ensure!(self.folder.stamp(path)? == expected, "{CHANGED}");
        Ok(())
    }

    fn in_room(&self, path: &str) -> String {
        self.arguments.path.prefix() + path
    }

    fn report(&self, action: &str, path: &str) {
        let line = match self.output {
            None => return,
            Some(Output::Table) => format!("{:<16} {path}", action.replace('_', " ")),
            Some(Output::Json) => print::json_line(&json!({"action": action, "path": path})),
        };
        // A closed output must not make a finished step count as failed.
        let _ = self.bar.suspend(|| print::line(&line));
    }
}
