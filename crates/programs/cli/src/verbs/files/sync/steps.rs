//! Runs single steps. Every write to the room has a condition, and every local write checks the file first.

use std::io::Read;

use anyhow::{Context, Result, ensure};
use conclave_client::UploadOptions;
use conclave_proto::v1::file_condition::Kind as Condition;
use conclave_proto::v1::{DeleteFileRequest, File, FileCondition};
use indicatif::ProgressBar;
use serde_json::json;

use super::Syncer;
use super::plan::{Sides, Step};
use super::view::View;
use crate::flags::Output;
use crate::verbs::files::last_name;
use crate::verbs::files::local::{Kind, PRIVATE, Stamp, is_labelled_private, is_mark, side_files};
use crate::verbs::files::remote::send;
use crate::verbs::print;

const CHANGED: &str = "the local file changed during the pass, or this file system takes two names for the same file";
/// Leaves space for the suffix of a conflict within the 255 bytes of a name.
const MAX_STEM_BYTES: usize = 237;

/// The versions on which both sides agree after a step; `None` if neither has the path.
pub type Agreed = Option<(File, Stamp)>;

impl Syncer {
    /// A container's file is neither replaced nor deleted while a program has it open for writing.
    pub(super) fn decide_file(&self, sides: Sides<'_>, path: &str) -> Result<Option<Step>> {
        let is_open = || self.arguments.for_container && self.folder.has_writer(path);
        Ok(match sides.decide(|| self.folder.checksums(path))? {
            Some(Step::Upload(_) | Step::DeleteRemote) if self.arguments.read_only => None,
            Some(Step::Download) if is_open() => Some(Step::SetAside),
            Some(Step::DeleteLocal) if is_open() => Some(Step::Upload(sides.local.and_then(|local| local.kind))),
            step => step,
        })
    }

    /// Runs any step but [`Step::SetAside`].
    pub(super) async fn run_step(&self, path: &str, step: Step, view: &View, bar: &ProgressBar) -> Result<Agreed> {
        let sides = view.sides(path);
        let agreed = match (step, sides.local, sides.remote) {
            (Step::Upload(kind), Some(local), _) if self.is_database(path) => {
                Some((Box::pin(self.upload_database(path, kind, view, bar)).await?, local))
            }
            (Step::Upload(kind), Some(local), replaces) => {
                Some((self.upload(path, local, kind, replaces, bar).await?, local))
            }
            (Step::Download, replaces, Some(remote)) => {
                let is_private = is_labelled_private(&remote.metadata) || self.has_private_copy(view, path);
                Some((remote.clone(), self.download(path, remote, replaces, is_private, bar).await?))
            }
            (Step::DeleteLocal, local, _) => self.delete_local(path, local).await.map(|()| None)?,
            (Step::DeleteRemote, _, Some(remote)) => self.delete_remote(path, &remote.etag).await.map(|()| None)?,
            (_, local, remote) => remote.cloned().zip(local),
        };
        bar.suspend(|| self.report(step, path));
        Ok(agreed)
    }

    /// Gives a file, link or folder a name that marks a conflict, and returns the new path.
    pub(super) fn set_aside(&self, path: &str) -> Result<String> {
        let copy = format!("{}{:08x}", start_of_copies(path), getrandom::u32()?);
        let is_database = self.is_database(path);
        for (side, new_path) in side_files(path).iter().zip(side_files(&copy)).filter(|_| is_database) {
            if self.folder.stamp(side)?.is_some() {
                self.folder.rename(side, last_name(&new_path))?;
            }
        }
        self.folder.rename(path, last_name(&copy))?;
        self.report(Step::SetAside, &copy);
        Ok(copy)
    }

    /// True if a conflict has moved a private file away from this path.
    fn has_private_copy(&self, view: &View, path: &str) -> bool {
        let start = start_of_copies(path);
        let after = view.local.entries.range(start.clone()..).map(|(copy, _)| copy);
        after.take_while(|copy| copy.starts_with(&start)).any(|copy| self.folder.is_private(copy))
    }

    pub(super) fn report(&self, step: Step, path: &str) {
        let (done, planned) = match step {
            Step::Upload(_) => ("uploaded", "would_upload"),
            Step::Download => ("downloaded", "would_download"),
            Step::SetAside => ("conflict", "would_conflict"),
            Step::DeleteLocal => ("deleted_here", "would_delete_here"),
            Step::DeleteRemote => ("deleted_in_room", "would_delete_in_room"),
            Step::Record => return,
        };
        let action = if self.arguments.choice.dry_run { planned } else { done };
        let line = match self.output {
            None => return,
            Some(Output::Table) => format!("{:<16} {path}", action.replace('_', " ")),
            Some(Output::Json) => print::json_line(&json!({"action": action, "path": path})),
        };
        // A closed output must not make a finished step count as failed.
        let _ = print::line(&line);
    }

    async fn upload(
        &self,
        path: &str,
        local: Stamp,
        kind: Option<Kind>,
        replaces: Option<&File>,
        bar: &ProgressBar,
    ) -> Result<File> {
        let source = self.folder.read(path)?.take(local.size_bytes);
        let mut writer = self.remote.client.upload(self.upload_options(path, local.size_bytes, kind, replaces));
        if let Err(error) = send(source, &mut writer, bar).await.and_then(|()| self.expect_sent(path, local)) {
            writer.abort().await;
            return Err(error);
        }
        Ok(writer.finish().await?)
    }

    pub(super) fn upload_options(
        &self,
        path: &str,
        size: u64,
        kind: Option<Kind>,
        replaces: Option<&File>,
    ) -> UploadOptions {
        let mut options = self.remote.upload_options(&self.in_room(path), Some(size));
        let condition = replaces.map_or(Condition::Absent(true), |file| Condition::Etag(file.etag.clone()));
        options.condition = Some(FileCondition { kind: Some(condition) });
        if let Some(file) = replaces {
            options.content_type.clone_from(&file.content_type);
            options.metadata.clone_from(&file.metadata);
        }
        options.metadata.extend(kind.map(Kind::label));
        options.metadata.extend(self.folder.is_private(path).then(|| (PRIVATE.0.into(), PRIVATE.1.into())));
        options
    }

    async fn download(
        &self,
        path: &str,
        file: &File,
        replaces: Option<Stamp>,
        is_private: bool,
        bar: &ProgressBar,
    ) -> Result<Stamp> {
        self.expect(path, replaces)?;
        let mut draft = self.folder.draft_for(path, Kind::of_labels(&file.metadata), is_private)?;
        self.remote.download_version(&self.in_room(path), &file.etag, &mut draft.file, bar).await?;
        // After a power cut, a truncated file would otherwise be uploaded as a change.
        draft.file.sync_all()?;
        self.expect(path, replaces)?;
        draft.keep()
    }

    async fn delete_local(&self, path: &str, local: Option<Stamp>) -> Result<()> {
        // A list also lacks the files that the credential may no longer read.
        ensure!(
            self.remote.file(&self.in_room(path)).await?.is_none(),
            "the file came back to the room during the pass"
        );
        self.expect(path, local)?;
        self.folder.remove(path)
    }

    async fn delete_remote(&self, path: &str, etag: &str) -> Result<()> {
        self.expect(path, None)?;
        let condition = Some(FileCondition { kind: Some(Condition::Etag(etag.to_owned())) });
        let path = self.in_room(path);
        let request = DeleteFileRequest { name: self.remote.name(&path), condition, ..Default::default() };
        let trash_id = self.remote.client.call_with_retries(request).await?.trash_id;
        self.deletions.lock().add(&trash_id, &path);
        Ok(())
    }

    /// The mark of a folder holds no data, and comes and goes with the other steps in that folder.
    fn expect(&self, path: &str, expected: Option<Stamp>) -> Result<()> {
        (is_mark(path) || self.folder.stamp(path)? == expected).then_some(()).context(CHANGED)
    }

    /// A container's log may never rest, so a file that has grown is stored as far as it was read. Its record has the
    /// older stamp, which makes the next pass upload it again.
    fn expect_sent(&self, path: &str, sent: Stamp) -> Result<()> {
        let has_grown = |now: Stamp| now.inode == sent.inode && now.size_bytes > sent.size_bytes;
        if self.arguments.for_container && self.folder.stamp(path)?.is_some_and(has_grown) && !self.is_database(path) {
            return Ok(());
        }
        self.expect(path, Some(sent))
    }

    pub(super) fn in_room(&self, path: &str) -> String {
        self.arguments.path.prefix() + path
    }
}

/// Returns the path of a conflict's copy, without its id.
fn start_of_copies(path: &str) -> String {
    let name = last_name(path);
    format!("{}.conflict-", &path[..path.len() - name.len() + name.floor_char_boundary(MAX_STEM_BYTES)])
}
