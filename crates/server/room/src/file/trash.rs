//! Moves a file's manifest into the trash and out of it. The parts stay where they are.

use conclave_types::{Revision, RoomUid};

use super::changes;
use super::header::subtract;
use super::retired::{self, OwnedParts, Retired};
use super::write::{check_new_path, find_file};
use crate::advance::Budget;
use crate::codec::Record;
use crate::keys::Due;
use crate::state::{State, load};
use crate::transaction::ApplyError;
use crate::{
    File, FileChangeKind, FileRefusal, FileWrite, FilesHeader, Home, PathHolder, TableError, TableReads, Tables,
    TrashContent, TrashTerms, trash,
};

/// Takes a deleted file out of the room's quota. A period of 0 removes it at once, also for running downloads.
pub(super) fn insert(
    state: &mut State<'_>,
    header: &mut FilesHeader,
    write: &FileWrite,
    revision: Revision,
    file: File,
    terms: &TrashTerms,
) -> Result<(), TableError> {
    OwnedParts::of(&file.content).retire(header)?;
    subtract(&mut header.files, 1)?;
    if terms.period_ms == 0 {
        return remove_parts(state, write.room, &file);
    }
    header.trashed_bytes += embedded_bytes(&file);
    retired::keep_readable(state, header, write.room, &write.path, file.clone(), None)?;
    let size_bytes = file.content.size_bytes;
    trash::insert(state, write.room, revision, TrashContent::File(write.path.clone(), file.into()), size_bytes, terms)
}

pub(crate) fn restore(state: &mut State<'_>, write: &FileWrite, mut file: File) -> Result<(), ApplyError> {
    let (room, path) = (write.room, &write.path);
    FilesHeader::update(state, room, |state, header| {
        if find_file(state, room, path.as_str())?.is_some() {
            return Err(FileRefusal::PathConflict(PathHolder::File).into());
        }
        check_new_path(state, room, path)?;
        subtract(&mut header.trashed_bytes, embedded_bytes(&file))?;
        subtract(&mut header.retired_bytes, embedded_bytes(&file))?;
        *header.bytes_in(&file.content.home) += file.content.size_bytes;
        header.files += 1;
        file.revision = changes::record(state, header, write, FileChangeKind::Written, &file.content)?;
        state.overlay.put(state.keys.file(room, path.as_str()), file.encode());
        Ok(())
    })
}

pub(crate) fn erase(state: &mut State<'_>, room: RoomUid, file: File) -> Result<(), TableError> {
    let mut header = FilesHeader::load(&state.overlay, &state.keys, room)?;
    subtract(&mut header.trashed_bytes, embedded_bytes(&file))?;
    state.overlay.put(state.keys.files_header(room), header.encode());
    remove_parts(state, room, &file)
}

/// Removes the next files under a prefix, without a change or a grace time. Returns true if more may follow.
pub(crate) fn erase_some(
    state: &mut State<'_>,
    room: RoomUid,
    prefix: &str,
    budget: &mut Budget,
) -> Result<bool, TableError> {
    let (range, most) = (state.keys.files_under(room, prefix), budget.left().max(1));
    let files = state.overlay.scan(&range.start, &range.end).take(most).collect::<Result<Vec<_>, _>>()?;
    budget.spend(files.len());
    let mut header = FilesHeader::load(&state.overlay, &state.keys, room)?;
    for (key, value) in &files {
        let file = File::decode(value.clone())?;
        state.overlay.delete(key.to_vec());
        OwnedParts::of(&file.content).retire(&mut header)?;
        subtract(&mut header.files, 1)?;
        remove_parts(state, room, &file)?;
    }
    state.overlay.put(state.keys.files_header(room), header.encode());
    Ok(files.len() == most)
}

fn remove_parts(state: &mut State<'_>, room: RoomUid, file: &File) -> Result<(), TableError> {
    let id = file.content.id;
    if let Some(readable) = load::<Retired>(&state.overlay, &state.keys.retired_content(room, id))? {
        state.unschedule(readable.due, &Due::Content(room, id));
    }
    Retired { due: state.clock(), version: None, parts: Some(OwnedParts::of(&file.content)) }.store(state, room, id);
    Ok(())
}

fn embedded_bytes(file: &File) -> u64 {
    if file.content.home == Home::Embedded { file.content.size_bytes } else { 0 }
}
