//! Keeps the services of a room or project that is in the trash.

use conclave_proto::v1::Service;
use conclave_records::trash::{Keeper, Kind, Owner, Shelf};
use conclave_records::{Collection, Result};
use prost::Message;
use uuid::Uuid;

use crate::changes::Change;
use crate::records::{RoomServices, SERVICES};

pub fn keeper() -> Kind {
    Kind::of::<Services>()
}

pub(crate) struct Services;

impl Keeper for Services {
    type Record = Service;
    const COLLECTION: &'static Collection = &SERVICES;

    fn owner(record: &Service) -> Owner<'_> {
        Owner::of(&record.name, &record.room_uid)
    }

    fn to_bytes(record: &Service) -> Vec<u8> {
        record.encode_to_vec()
    }

    fn from_bytes(bytes: &[u8]) -> Option<Service> {
        Service::decode(bytes).ok()
    }

    async fn list(shelf: &Shelf, room: &str) -> Result<Vec<Service>> {
        let room = RoomServices::open(&shelf.edge, &shelf.project, room);
        room.store.select(&room.path(), Some).await
    }

    /// The announcement stops the service, and revokes its key. Its schedules follow the room by themselves.
    async fn withdraw(shelf: &Shelf, service: &Service) -> Result<()> {
        let Owner { room, room_uid, id } = Self::owner(service);
        let room = RoomServices::open(&shelf.edge, &shelf.project, room);
        let plan = |present: &Service| (present.room_uid == room_uid).then(|| Change::announce(&room, id, &[]));
        room.store.delete(&service.name, &plan).await
    }

    async fn put_back(shelf: &Shelf, saved: &Service) -> Result<()> {
        let Owner { room, room_uid, id } = Self::owner(saved);
        let room = RoomServices::open(&shelf.edge, &shelf.project, room);
        // As with any pause, the service's tokens stay ended.
        let etag = Uuid::new_v4().to_string();
        let service = Service { paused: true, token_epoch: etag.clone(), etag, ..saved.clone() };
        let is_same = |present: &Service| present.room_uid == room_uid;
        room.store.create_once(&saved.name, &service, Change::announce(&room, id, &[]), &is_same).await
    }
}
