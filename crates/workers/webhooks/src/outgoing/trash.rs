//! Keeps the outgoing webhooks of a room or project that is in the trash, with their secrets.

use conclave_edge::Transaction;
use conclave_proto::v1::Webhook;
use conclave_records::trash::{Keeper, Owner, Shelf};
use conclave_records::{Collection, Result};
use prost::Message;

use super::{WEBHOOKS, credentials, open};
use crate::secrets;

pub struct Webhooks;

impl Keeper for Webhooks {
    type Record = Webhook;
    const COLLECTION: &'static Collection = &WEBHOOKS;
    /// A webhook must still deliver its room's last events.
    const LINGERS: bool = true;

    fn owner(record: &Webhook) -> Owner<'_> {
        Owner::of(&record.name, &record.room_uid)
    }

    fn to_bytes(record: &Webhook) -> Vec<u8> {
        record.encode_to_vec()
    }

    fn from_bytes(bytes: &[u8]) -> Option<Webhook> {
        Webhook::decode(bytes).ok()
    }

    async fn list(shelf: &Shelf, room: &str) -> Result<Vec<Webhook>> {
        open(&shelf.edge, &shelf.project).select(&format!("rooms/{room}"), Some).await
    }

    async fn withdraw(shelf: &Shelf, webhook: &Webhook) -> Result<()> {
        let store = open(&shelf.edge, &shelf.project);
        for name in credentials::names(&webhook.uid) {
            secrets::transfer(&store.room, &shelf.room, &name).await?;
        }
        store.delete(&webhook.name, &|present| (present.uid == webhook.uid).then(Transaction::default)).await
    }

    async fn put_back(shelf: &Shelf, saved: &Webhook) -> Result<()> {
        let store = open(&shelf.edge, &shelf.project);
        let mut webhook = Webhook { failing_since_time: None, retry_after_time: None, ..saved.clone() };
        webhook.settings.get_or_insert_default().paused = true;
        store.create_once(&saved.name, &webhook, Transaction::default(), &|present| present.uid == saved.uid).await?;
        for name in credentials::names(&saved.uid) {
            secrets::transfer(&shelf.room, &store.room, &name).await?;
        }
        Ok(())
    }

    async fn erase(shelf: &Shelf, webhook: &Webhook) -> Result<()> {
        secrets::delete(&shelf.room, &webhook.uid).await?;
        credentials::delete(&shelf.room, &webhook.uid).await
    }
}
