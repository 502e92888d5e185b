//! Keeps the incoming webhooks of a room that is in the trash, with their secrets.

use conclave_edge::Transaction;
use conclave_proto::v1::IncomingWebhook;
use conclave_records::trash::{Keeper, Owner, Shelf};
use conclave_records::{Collection, Result};
use prost::Message;

use super::arrivals::Arrivals;
use super::{INCOMING, open};
use crate::secrets;

pub struct IncomingWebhooks;

impl Keeper for IncomingWebhooks {
    type Record = IncomingWebhook;
    const COLLECTION: &'static Collection = &INCOMING;

    fn owner(record: &IncomingWebhook) -> Owner<'_> {
        Owner::of(&record.name, &record.room_uid)
    }

    fn to_bytes(record: &IncomingWebhook) -> Vec<u8> {
        record.encode_to_vec()
    }

    fn from_bytes(bytes: &[u8]) -> Option<IncomingWebhook> {
        IncomingWebhook::decode(bytes).ok()
    }

    async fn list(shelf: &Shelf, room: &str) -> Result<Vec<IncomingWebhook>> {
        open(&shelf.edge, &shelf.project).select(&format!("rooms/{room}"), Some).await
    }

    async fn withdraw(shelf: &Shelf, webhook: &IncomingWebhook) -> Result<()> {
        let store = open(&shelf.edge, &shelf.project);
        secrets::transfer(&store.room, &shelf.room, &webhook.uid).await?;
        store.delete(&webhook.name, &|present| (present.uid == webhook.uid).then(Transaction::default)).await
    }

    async fn put_back(shelf: &Shelf, saved: &IncomingWebhook) -> Result<()> {
        let store = open(&shelf.edge, &shelf.project);
        let mut webhook = saved.clone();
        webhook.settings.get_or_insert_default().paused = true;
        store.create_once(&saved.name, &webhook, Transaction::default(), &|present| present.uid == saved.uid).await?;
        secrets::transfer(&shelf.room, &store.room, &saved.uid).await
    }

    async fn erase(shelf: &Shelf, webhook: &IncomingWebhook) -> Result<()> {
        secrets::delete(&shelf.room, &webhook.uid).await?;
        Arrivals::of(&shelf.edge, &shelf.project, webhook).clear().await
    }
}
