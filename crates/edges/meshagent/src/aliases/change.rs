//! Creates, renames and deletes rooms so that no two have the same name, even if a gateway dies between two steps.
//!
//! A creation writes the home and then reads the alias. A renaming writes the alias and then reads the home. If they
//! race for one name, at least one sees the other and gives way.

use std::time::Duration;

use conclave_client::ClientError;
use conclave_edge::{Stored, Transaction, last_path_segment, revision_of};
use conclave_proto::v1::{CreateRoomRequest, DeleteRoomRequest, ErrorReason, Room, UpdateRoomRequest};
use tonic::{Code, Status};

use super::{Alias, Directory, NAME_ANNOTATION, alias_key, home_of, name_of};
use crate::error::quoted;

/// Time for which a new alias holds its name before the room's annotation agrees. It exceeds the time limits of the
/// three calls from writing the alias to writing the annotation.
const CLAIM_TIME: Duration = Duration::from_secs(60);

impl Directory {
    /// Creates a room with the metadata and annotations of `request`. Fails with `AlreadyExists` if the name is taken.
    pub async fn create(&self, name: &str, mut request: CreateRoomRequest) -> Result<Room, ClientError> {
        let home = home_of(name)?;
        if self.is_held(name, self.alias(&home).await?.as_ref()).await? {
            return Err(taken(name));
        }
        request.name = format!("rooms/{home}");
        if home != name {
            request.annotations.insert(NAME_ANNOTATION.into(), name.into());
        }
        let room = match Box::pin(self.0.call(request)).await {
            Err(error) if error.reason == Some(ErrorReason::RoomExists) => return Err(taken(name)),
            created => created?.room.unwrap_or_default(),
        };
        if self.is_held(name, self.alias(&home).await?.as_ref()).await? {
            self.erase(room).await?;
            return Err(taken(name));
        }
        Ok(room)
    }

    /// Stores the metadata and annotations of `room`, and gives it the name `name`. The room's etag and its
    /// [`NAME_ANNOTATION`] must be as they were read.
    pub async fn update(&self, room: Room, name: &str) -> Result<Room, ClientError> {
        if name_of(&room) == name {
            return self.annotate(room, name).await;
        }
        let old_alias = self.alias_to_release(&room).await?;
        let home = home_of(name)?;
        let updated = if home == last_path_segment(&room.name) {
            self.annotate(room, name).await?
        } else {
            Box::pin(self.move_away(room, name, &home)).await?
        };
        Box::pin(self.give_up(old_alias)).await?;
        Ok(updated)
    }

    /// Deletes a room, unless it has changed since it was read. Its alias stays, and counts again if the room returns
    /// from the trash before another room claims the name.
    pub async fn delete(&self, room: Room) -> Result<(), ClientError> {
        let alias = self.alias_to_release(&room).await?;
        let request = DeleteRoomRequest { name: room.name, etag: room.etag, ..Default::default() };
        let is_final = Box::pin(self.0.call(request)).await?.trash_id.is_empty();
        match alias {
            Some((home, _)) if !is_final => Box::pin(self.end_tokens(&home)).await,
            alias => Box::pin(self.give_up(alias)).await,
        }
    }

    /// Deletes a room that this edge has just created, and that is not worth a place in the trash.
    async fn erase(&self, Room { name, etag, .. }: Room) -> Result<(), ClientError> {
        Box::pin(self.0.call(DeleteRoomRequest { name, etag, purge: true, ..Default::default() })).await.map(drop)
    }

    /// Frees the name that a room had through an alias.
    async fn give_up(&self, alias: Option<(String, u64)>) -> Result<(), ClientError> {
        let Some((home, revision)) = alias else { return Ok(()) };
        self.end_tokens(&home).await?;
        self.release(&home, revision).await;
        Ok(())
    }

    /// Ends the tokens for a name, which must not open its next room.
    async fn end_tokens(&self, home: &str) -> Result<(), ClientError> {
        // Tokens end with the deletion of the room that they name, which is the home.
        let request = CreateRoomRequest { name: format!("rooms/{home}"), ..Default::default() };
        match Box::pin(self.0.call(request)).await {
            Ok(created) => self.erase(created.room.unwrap_or_default()).await?,
            Err(error) => tracing::warn!(%error, room = home, "the tokens for a room's former name were not ended"),
        }
        Ok(())
    }

    /// Gives a room a name whose home is another room.
    async fn move_away(&self, room: Room, name: &str, home: &str) -> Result<Room, ClientError> {
        let key = alias_key(home);
        let present = self.alias(home).await?;
        if self.is_held(name, present.as_ref().filter(|alias| alias.value.uid != room.uid)).await? {
            return Err(taken(name));
        }
        let mut claim = Transaction::default();
        claim.require(&key, revision_of(present.as_ref()));
        claim.put(&key, &Alias { room: last_path_segment(&room.name), uid: room.uid.clone() });
        let revision = self.records().commit(claim).await?.ok_or_else(|| taken(name))?.last_change_under(&key);
        let renamed = if self.get(home).await?.is_some() { Err(taken(name)) } else { self.annotate(room, name).await };
        // After any other error, this request or a repetition of it may have renamed the room.
        let is_refused = |error: &ClientError| matches!(error.code, Code::AlreadyExists | Code::InvalidArgument);
        if present.is_none() && renamed.as_ref().is_err_and(is_refused) {
            self.release(home, revision).await;
        }
        renamed
    }

    async fn annotate(&self, room: Room, name: &str) -> Result<Room, ClientError> {
        let Room { name: path, metadata, mut annotations, etag, .. } = room;
        if last_path_segment(&path) == name {
            annotations.remove(NAME_ANNOTATION);
        } else {
            annotations.insert(NAME_ANNOTATION.into(), name.into());
        }
        let request = UpdateRoomRequest { name: path, metadata, annotations, etag, ..Default::default() };
        Ok(Box::pin(self.0.call(request)).await?.room.unwrap_or_default())
    }

    /// True if the alias points to a room that has this name, or may be about to get it.
    async fn is_held(&self, name: &str, alias: Option<&Stored<Alias>>) -> Result<bool, ClientError> {
        let Some(alias) = alias else { return Ok(false) };
        let is_new = alias.age() < CLAIM_TIME;
        Ok(self.target(&alias.value).await?.is_some_and(|room| is_new || name_of(&room) == name))
    }

    /// Returns the home and the revision of the room's alias, if it has one.
    async fn alias_to_release(&self, room: &Room) -> Result<Option<(String, u64)>, ClientError> {
        let Some(Ok(home)) = room.annotations.get(NAME_ANNOTATION).map(|name| home_of(name)) else { return Ok(None) };
        let alias = self.alias(&home).await?.filter(|alias| alias.value.uid == room.uid);
        Ok(alias.map(|alias| (home, alias.revision)))
    }

    /// Removes an alias that no longer counts. One that stays behind is replaced by the next claim of its name.
    async fn release(&self, home: &str, revision: u64) {
        if let Err(error) = self.records().delete(&alias_key(home), revision).await {
            tracing::debug!(%error, "alias was not removed");
        }
    }
}

fn taken(name: &str) -> ClientError {
    let text = format!("a room has the name {}, or had it before a renaming: choose another name", quoted(name));
    Status::already_exists(text).into()
}
