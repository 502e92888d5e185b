//! Brings back the schedules of a restored room. Each is paused, and keeps the time of its next run. When it is resumed,
//! the runs since the backup therefore count as missed.

use conclave_edge::Transaction;
use conclave_proto::v1::Schedule;
use conclave_records::restore::Transfer;
use conclave_records::{Result, put};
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
            Some(former) if former.room_uid != to.room_uid => records::delete(&target, &name, &former.uid).await?,
            Some(_) => continue,
            None => {}
        }
        let uid = Uuid::new_v4().to_string();
        let mut schedule = Schedule {
            name: name.clone(),
            uid,
            room_uid: to.room_uid.clone(),
            last_run: None,
            last_item: 0,
            wait_reason: String::new(),
            ..saved
        };
        schedule.settings.get_or_insert_default().paused = true;
        let mut transaction = Transaction::default();
        put(&mut transaction, &records::id_key(SCHEDULES.parse(&name)?), &name, None);
        transfer.note(SCHEDULES.noun, &name, target.create(&name, &schedule, transaction).await)?;
    }
    Ok(())
}
