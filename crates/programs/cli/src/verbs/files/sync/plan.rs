//! Decides what to do with one path. A change always wins over a deletion.
//!
//! Invariant: a local file is replaced or deleted only if its content was read, and is the content that the room had.

use anyhow::Result;
use conclave_client::Checksums;
use conclave_proto::v1::File;

use super::state::{Side, Synced};
use crate::verbs::files::local::{Kind, Stamp};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Step {
    /// With the new label of the file's kind, if it changes.
    Upload(Option<Kind>),
    Download,
    /// The local entry gets another name, which frees the path for the room's version.
    SetAside,
    DeleteLocal,
    DeleteRemote,
    /// Both sides agree.
    Record,
}

impl Step {
    pub fn changed_side(self) -> Option<Side> {
        match self {
            Step::Upload(_) | Step::DeleteRemote => Some(Side::Remote),
            Step::Download | Step::SetAside | Step::DeleteLocal => Some(Side::Local),
            Step::Record => None,
        }
    }
}

/// The state of one path.
#[derive(Clone, Copy)]
pub struct Sides<'a> {
    pub synced: Option<&'a Synced>,
    pub local: Option<Stamp>,
    pub remote: Option<&'a File>,
}

impl Sides<'_> {
    /// Calls `read` for the local content if the stamps do not settle the matter.
    pub fn decide(self, read: impl FnOnce() -> Result<Checksums>) -> Result<Option<Step>> {
        // An older version comes only from a room that has gone back.
        let synced = self.synced.filter(|synced| self.remote.is_none_or(|remote| remote.revision >= synced.revision));
        let is_remote_same = synced.zip(self.remote).is_some_and(|(synced, remote)| synced.is_of(remote));
        let changing = synced.and_then(|synced| synced.changing);
        let Some(local) = self.local else {
            return Ok(match self.remote {
                None => synced.map(|_| Step::Record),
                Some(_) if is_remote_same && changing != Some(Side::Local) => Some(Step::DeleteRemote),
                Some(_) => Some(Step::Download),
            });
        };
        let Some(remote) = self.remote else {
            let is_untouched =
                |old: &Stamp| *old == local || (old.changed.is_none() && old.identity() == local.identity());
            return Ok(Some(match synced.filter(|_| changing != Some(Side::Remote)) {
                Some(synced) if is_untouched(&synced.stamp) && synced.has_content(&read()?) => Step::DeleteLocal,
                _ => Step::Upload(local.kind),
            }));
        };
        if is_remote_same && synced.is_some_and(|synced| synced.stamp == local) {
            return Ok(changing.map(|_| Step::Record));
        }
        let may_be_known = local.size_bytes == remote.size_bytes
            || synced.is_some_and(|synced| synced.stamp.size_bytes == local.size_bytes);
        Ok(Some(compare(synced, local, may_be_known.then(read).transpose()?.as_ref(), remote)))
    }
}

/// Decides for a path that both sides have.
fn compare(synced: Option<&Synced>, local: Stamp, content: Option<&Checksums>, remote: &File) -> Step {
    let label = Kind::of_labels(&remote.metadata);
    let new_kind = local.kind.filter(|kind| match synced.and_then(|synced| synced.stamp.kind) {
        Some(former) => former != *kind,
        None => label.is_none() && *kind != Kind::Plain,
    });
    // The mark of a folder has neither content nor a kind.
    if local.kind.is_none() {
        return Step::Record;
    }
    if local.is_link() == (label == Some(Kind::Link)) && content.is_some_and(|content| content.matches(remote)) {
        return match (new_kind, label) {
            _ if label == local.kind => Step::Record,
            (Some(_), _) => Step::Upload(new_kind),
            (None, Some(_)) if !synced.is_some_and(|synced| synced.is_of(remote)) => Step::Download,
            (None, _) => Step::Record,
        };
    }
    match synced {
        Some(synced) if synced.is_of(remote) => Step::Upload(new_kind),
        // The user may have put the former content back after a transfer that was not recorded.
        Some(synced) if synced.changing.is_some() && synced.stamp != local => Step::SetAside,
        Some(synced)
            if synced.stamp.is_link() == local.is_link()
                && content.is_some_and(|content| synced.has_content(content)) =>
        {
            Step::Download
        }
        _ => Step::SetAside,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A version's text, and its revision or change time.
    type Version = Option<(&'static str, u64)>;

    fn sums(text: &str) -> Checksums {
        let mut sums = Checksums::default();
        sums.update(text.as_bytes());
        sums
    }

    fn step(changing: Option<Side>, local: Version, remote: Version) -> Option<Step> {
        let stamp = |time: u64| Stamp {
            size_bytes: 3,
            changed: Some((time as i64, 0)),
            kind: Some(Kind::Plain),
            ..Default::default()
        };
        let file = |(text, revision): (&str, u64)| File {
            etag: revision.to_string(),
            revision,
            size_bytes: 3,
            crc32c: sums(text).crc32c,
            ..Default::default()
        };
        let synced = Synced { changing, ..Synced::new(&file(("old", 5)), stamp(5)) };
        let remote = remote.map(file);
        Sides { synced: Some(&synced), local: local.map(|(_, time)| stamp(time)), remote: remote.as_ref() }
            .decide(|| Ok(sums(local.unwrap().0)))
            .unwrap()
    }

    #[test]
    fn only_content_that_the_room_had_is_replaced_or_deleted() {
        let [same, touched, edited, edited_unseen, newer, older] =
            [("old", 5), ("old", 6), ("own", 6), ("own", 5), ("new", 6), ("was", 4)].map(Some);
        assert_eq!(step(None, same, same), None);
        for (local, remote, expected) in [
            (same, None, Step::DeleteLocal),
            (same, newer, Step::Download),
            (same, older, Step::SetAside),
            (touched, same, Step::Record),
            (touched, newer, Step::Download),
            (touched, None, Step::Upload(Some(Kind::Plain))),
            (edited, same, Step::Upload(None)),
            (edited, newer, Step::SetAside),
            (edited, edited, Step::Record),
            (edited_unseen, newer, Step::SetAside),
            (edited_unseen, None, Step::Upload(Some(Kind::Plain))),
            (None, same, Step::DeleteRemote),
            (None, newer, Step::Download),
            (None, None, Step::Record),
        ] {
            assert_eq!(step(None, local, remote), Some(expected), "{local:?} {remote:?}");
        }
    }

    #[test]
    fn what_a_user_puts_back_after_an_unfinished_pass_stays() {
        let [same, put_back, edited, newer] = [("old", 5), ("old", 6), ("own", 6), ("new", 6)].map(Some);
        for (side, local, remote, expected) in [
            (Side::Remote, put_back, newer, Step::SetAside),
            (Side::Remote, same, None, Step::Upload(Some(Kind::Plain))),
            (Side::Local, put_back, newer, Step::SetAside),
            (Side::Local, None, same, Step::Download),
            (Side::Remote, edited, same, Step::Upload(None)),
            (Side::Remote, None, same, Step::DeleteRemote),
            (Side::Local, same, newer, Step::Download),
            (Side::Local, same, None, Step::DeleteLocal),
            (Side::Local, same, same, Step::Record),
        ] {
            assert_eq!(step(Some(side), local, remote), Some(expected), "{side:?} {local:?} {remote:?}");
        }
    }
}
