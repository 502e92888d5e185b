//! Brings a meshwork back from the trash, so that the scope `mesh` can undo what it has deleted.

use conclave_proto::v1::{ErrorReason, ListTrashRequest, TrashEntry, TrashFilter, TrashKind, UndeleteRoomRequest};
use serde_json::json;

use super::body::Fields;
use crate::caller::Caller;
use crate::error::{Code, Error, Result};
use crate::names;
use crate::records::ANNOTATION;
use crate::room::Room;
use crate::tools::{Answer, fields};

const MAX_ID_BYTES: usize = 64;

/// Restores the entry `trash_id`, or else the caller's newest entry of that name.
pub(super) async fn restore(caller: &Caller, name: &str, mut body: Fields) -> Result<Answer> {
    caller.require_account()?;
    let wanted = body.text("trash_id", MAX_ID_BYTES)?;
    body.finish("trash_id")?;
    names::check("meshwork", name)?;
    if caller.verified.room.is_some() || !caller.covers(name) {
        let message = "a key for only one room, or for other rooms, cannot restore this meshwork; use a wider one";
        return Err(Error::new(Code::Forbidden, message));
    }
    let room = caller.room(name);
    let trash_id = find_own_entry(caller, &room, wanted.as_deref()).await?.ok_or_else(|| {
        let message = format!("the trash has no meshwork {name} that you own and have deleted");
        Error::new(Code::MeshworkUnknown, format!("{message}; an administrator can look with `conclave trash list`"))
    })?;
    match room.call(UndeleteRoomRequest { name: room.path(), trash_id, ..Default::default() }).await {
        Err(error) if error.reason == Some(ErrorReason::RoomExists) => {
            Err(Error::new(Code::NameTaken, format!("the name {name} is in use again; delete that one first")))
        }
        restored => Ok(restored.map(|_| fields(json!({"meshwork": name})))?),
    }
}

/// An owner must not undo what an administrator has deleted, so the caller must be the deleter too.
async fn find_own_entry(caller: &Caller, room: &Room, wanted: Option<&str>) -> Result<Option<String>> {
    let is_wanted = |entry: &TrashEntry| {
        wanted.is_none_or(|id| id == entry.id)
            && caller.is_account(&entry.deleter)
            && entry.annotations.get(ANNOTATION).is_some_and(|owner| caller.is_account(owner))
    };
    let filter = Some(TrashFilter { kind: TrashKind::Room.into(), ..Default::default() });
    let mut request = ListTrashRequest { parent: room.path(), filter, ..Default::default() };
    loop {
        let page = room.call(request.clone()).await?;
        let found = page.entries.into_iter().find(is_wanted);
        if found.is_some() || page.next_page_token.is_empty() {
            return Ok(found.map(|entry| entry.id));
        }
        request.page_token = page.next_page_token;
    }
}
