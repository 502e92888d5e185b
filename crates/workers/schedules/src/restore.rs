//! Brings back the schedules of a room from a backup or from the trash. Each is paused, and keeps the time of its next
//! run. When it is resumed, the runs in between therefore count as missed.

use conclave_edge::Transaction;
use conclave_proto::v1::Schedule;
use conclave_records::restore::Transfer;
use conclave_records::trash::{self, Keeper, Owner, Shelf};
use conclave_records::{Collection, Result, put};
use prost::Message;
use uuid::Uuid;

use crate::records::{self, SCHEDULES};

pub async fn restore(transfer: &mut Transfer) -> Result<()> {
    let [from, to] = [transfer.from.clone(), transfer.to.clone()];
    let [source, target] = [&from, &to].map(|place| place.store::<Schedule>(&SCHEDULES));
    // A service creates its own schedules again.
    let own =
        |saved: Schedule| (saved.room_uid == from.room_uid && !saved.name.contains("/_service_")).then_some(saved);
    for saved in source.select(&from.path(), own).await? {
        let name = transfer.rename(&saved.name);
        match target.get(&name).await?.map(|found| found.value) {
            Some(former) if former.room_uid != to.room_uid => {
                trash::give_way::<Schedules>(&to.edge, &to.project, &to.room, &former.room_uid).await?;
            }
            Some(_) => continue,
            None => {}
        }
        let (schedule, transaction) = revive(Schedule { name: name.clone(), room_uid: to.room_uid.clone(), ..saved })?;
        transfer.note(SCHEDULES.noun, &name, target.create(&name, &schedule, transaction).await)?;
    }
    Ok(())
}

/// Keeps the schedules of what is in the trash.
pub fn keeper() -> trash::Kind {
    trash::Kind::of::<Schedules>()
}

pub(crate) struct Schedules;

impl Keeper for Schedules {
    type Record = Schedule;
    const COLLECTION: &'static Collection = &SCHEDULES;

    fn owner(record: &Schedule) -> Owner<'_> {
        Owner::of(&record.name, &record.room_uid)
    }

    fn to_bytes(record: &Schedule) -> Vec<u8> {
        record.encode_to_vec()
    }

    fn from_bytes(bytes: &[u8]) -> Option<Schedule> {
        Schedule::decode(bytes).ok()
    }

    async fn list(shelf: &Shelf, room: &str) -> Result<Vec<Schedule>> {
        records::open(&shelf.edge, &shelf.project).select(&format!("rooms/{room}"), Some).await
    }

    async fn withdraw(shelf: &Shelf, schedule: &Schedule) -> Result<()> {
        records::delete(&records::open(&shelf.edge, &shelf.project), &schedule.name, &schedule.uid).await
    }

    async fn put_back(shelf: &Shelf, saved: &Schedule) -> Result<()> {
        let (schedule, transaction) = revive(saved.clone())?;
        let is_same = |present: &Schedule| present.room_uid == saved.room_uid;
        records::open(&shelf.edge, &shelf.project).create_once(&saved.name, &schedule, transaction, &is_same).await
    }
}

/// Returns the schedule to create, and the writes that go with it. Its new uid outdates the jobs of the saved one.
fn revive(saved: Schedule) -> Result<(Schedule, Transaction)> {
    let uid = Uuid::new_v4().to_string();
    let mut schedule = Schedule { uid, last_run: None, last_item: 0, wait_reason: String::new(), ..saved };
    schedule.settings.get_or_insert_default().paused = true;
    let mut transaction = Transaction::default();
    put(&mut transaction, &records::id_key(SCHEDULES.parse(&schedule.name)?), &schedule.name, None);
    Ok((schedule, transaction))
}
