//! Describes the way of a room's records from a backup into the running cluster. Each service moves its own.

use conclave_edge::Edge;
use conclave_proto::v1::ErrorReason;
use prost::Message;

use crate::{Collection, Directory, Listed, Result, Store};

/// A room in one cluster. [`ALL_ROOMS`](crate::ALL_ROOMS) with an empty uid stands for the project itself.
#[derive(Clone)]
pub struct Place {
    pub edge: Edge,
    pub project: String,
    pub room: String,
    pub room_uid: String,
}

/// Restored records are paused, and replace none that is in use. Every step is safe to repeat.
pub struct Transfer {
    pub from: Place,
    pub to: Place,
    /// Names what did not come back.
    pub warnings: Vec<String>,
}

impl Place {
    pub fn path(&self) -> String {
        format!("rooms/{}", self.room)
    }

    pub fn store<T: Message + Default + Clone + PartialEq>(&self, collection: &'static Collection) -> Store<T> {
        Store::open(&self.edge, &self.project, collection)
    }
}

impl Transfer {
    /// Returns the name that a record gets in the new room.
    pub fn rename(&self, name: &str) -> String {
        name.replacen(&self.from.path(), &self.to.path(), 1)
    }

    /// Turns a refusal into a warning, so that one record stops only itself.
    pub fn note(&mut self, noun: &str, name: &str, result: Result<()>) -> Result<()> {
        let Err(error) = result else { return Ok(()) };
        if error.is_transient() {
            return Err(error);
        }
        let cause = if error.reason == Some(ErrorReason::RecordExists) { "its name is in use" } else { &error.message };
        self.warnings.push(format!("the {noun} {name} was left out: {cause}"));
        Ok(())
    }

    /// Moves the room's records of a directory. `adopt` pauses a record, and gives it to the new room.
    pub async fn directory<T: Listed>(&mut self, adopt: fn(T, &Place) -> T) -> Result<()> {
        let [source, target] = [&self.from, &self.to].map(|place| Directory::<T>::of(&place.edge));
        let mut page_token = String::new();
        loop {
            let (mut records, next) = source.page(&self.from.project, &self.from.room, 0, page_token).await?;
            records.retain(|record| record.room().1 == self.from.room_uid);
            for record in records {
                let record = adopt(record, &self.to);
                if target.get(record.unique_name()).await?.is_none_or(|present| present.value.room() != record.room()) {
                    self.note(T::COLLECTION.noun, record.unique_name(), target.create(&record, &|_| true).await)?;
                }
            }
            if next.is_empty() {
                return Ok(());
            }
            page_token = next;
        }
    }
}
