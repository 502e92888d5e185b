//! Measures a project's rooms in all shards.

use std::collections::{BTreeMap, HashMap};

use conclave_client::ClientError;
use conclave_edge::Actor;
use conclave_proto::v1::{MeasureRoomsRequest, RoomSize};
use conclave_types::system::ROOM_PREFIX;
use futures::{StreamExt, TryStreamExt, stream};

const CONCURRENT_SHARDS: usize = 16;

#[derive(Debug, Default)]
pub struct Sizes {
    /// By resource name.
    pub rooms: BTreeMap<String, RoomSize>,
    /// Includes the rooms that are being imported, and so does `stored_bytes`.
    pub room_count: u64,
    /// Includes the records whose size a tenant chooses, but no other history.
    pub stored_bytes: u64,
}

impl Sizes {
    /// `actor` must reach the project's system rooms.
    pub async fn measure(actor: Actor, shards: u16) -> Result<Sizes, ClientError> {
        let shards = stream::iter(0..shards).map(move |shard| measure_shard(actor.clone(), shard));
        shards.buffer_unordered(CONCURRENT_SHARDS).try_concat().await.map(Sizes::of)
    }

    fn of(measured: Vec<RoomSize>) -> Sizes {
        let (mut sizes, mut tables) = (Sizes::default(), HashMap::new());
        for room in measured {
            let purpose = room.name.trim_start_matches("rooms/").strip_prefix(ROOM_PREFIX);
            match purpose.map(|purpose| purpose.split_once('-')) {
                None => drop(sizes.rooms.insert(room.name.clone(), room)),
                Some(Some(("tables", uid))) => drop(tables.insert(uid.to_owned(), room.stored_bytes)),
                Some(Some(("import", _))) => {
                    sizes.room_count += 1;
                    sizes.stored_bytes += room.stored_bytes;
                }
                Some(_) => {
                    sizes.stored_bytes += match purpose {
                        Some("schedules" | "services") => room.stored_bytes,
                        Some("meshagent") => room.secret_bytes,
                        _ => 0,
                    }
                }
            }
        }
        for room in sizes.rooms.values_mut() {
            room.table_bytes = tables.remove(&room.uid).unwrap_or(0);
            room.stored_bytes += room.table_bytes;
            sizes.room_count += 1;
            sizes.stored_bytes += room.stored_bytes;
        }
        sizes
    }
}

async fn measure_shard(actor: Actor, shard: u16) -> Result<Vec<RoomSize>, ClientError> {
    let (mut rooms, mut page_token) = (Vec::new(), String::new());
    loop {
        let page = actor.call(MeasureRoomsRequest { parent: format!("shards/{shard}"), page_token }).await?;
        rooms.extend(page.rooms);
        page_token = page.next_page_token;
        if page_token.is_empty() {
            return Ok(rooms);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tables_count_for_their_room_and_other_system_rooms_are_free() {
        let rooms = [("lab", 1), ("_system-tables-7-1", 20), ("_system-import-a", 300), ("_system-audit", 4_000)];
        let room = |(name, stored_bytes)| RoomSize {
            name: format!("rooms/{name}"),
            uid: "7-1".into(),
            stored_bytes,
            ..Default::default()
        };
        let sizes = Sizes::of(rooms.map(room).into());
        assert_eq!((sizes.room_count, sizes.stored_bytes, sizes.rooms["rooms/lab"].stored_bytes), (2, 321, 21));
    }
}
