//! Translates mailboxes to `MailboxService`.

use std::collections::BTreeMap;

use conclave_edge::last_path_segment;
use conclave_proto::v1::{
    CreateMailboxRequest, DeleteMailboxRequest, GetMailboxRequest, ListMailboxesRequest, Mailbox, UpdateMailboxRequest,
};
use conclave_types::limits::MAX_PAGE_SIZE;
use futures::FutureExt;
use futures::future::try_join_all;
use serde::Deserialize;
use serde_json::{Value, json};

use super::{DELETE, Failure, GET, POST, PUT, Request, Result, Route};
use crate::aliases::{id_of, name_of};
use crate::records::CONCURRENT_READS;

pub const ROUTES: &[Route] = &[
    (POST, "mailboxes", "mailboxes.create", |request| create(request).boxed()),
    (GET, "mailboxes", "mailboxes.list", |request| list(request).boxed()),
    (GET, "rooms/{room}/mailboxes", "mailboxes.list", |request| list_in_room(request).boxed()),
    (GET, "mailboxes/{address}", "mailboxes.get", |request| get(request).boxed()),
    (PUT, "mailboxes/{address}", "mailboxes.update", |request| update(request).boxed()),
    (DELETE, "mailboxes/{address}", "mailboxes.delete", |request| delete(request).boxed()),
];

#[derive(Deserialize)]
struct Body {
    #[serde(default)]
    address: String,
    room: String,
    queue: String,
    #[serde(default)]
    public: bool,
    annotations: Option<BTreeMap<String, String>>,
}

/// Returns the resource name of the mailbox in the request's path.
pub fn resource(request: &Request) -> String {
    format!("rooms/-/mailboxes/{}", request.parameter("address"))
}

/// Applies `offset` and `count`. Older clients send neither, and expect everything.
pub fn window<'a, T>(request: &Request, all: &'a [T]) -> Result<&'a [T]> {
    let rest = all.get(request.number("offset", 0..=usize::MAX)?.unwrap_or(0)..).unwrap_or_default();
    Ok(&rest[..request.number("count", 1..=usize::MAX)?.unwrap_or(usize::MAX).min(rest.len())])
}

async fn create(request: &Request) -> Result<Value> {
    let Body { address, room, queue, public, annotations } = request.json()?;
    let (parent, annotations) = (native_room(request, &room).await?, annotations.unwrap_or_default());
    let created = request
        .actor()
        .call(CreateMailboxRequest { parent, address, queue, public, annotations, ..Default::default() })
        .await?;
    one(request, created.mailbox).await
}

async fn get(request: &Request) -> Result<Value> {
    let found = request.actor().call(GetMailboxRequest { name: resource(request) }).await?;
    one(request, found.mailbox).await
}

async fn update(request: &Request) -> Result<Value> {
    let Body { room, queue, public, annotations, .. } = request.json()?;
    let mut change = UpdateMailboxRequest {
        name: resource(request),
        new_room: Some(last_path_segment(&native_room(request, &room).await?)),
        queue: Some(queue),
        public: Some(public),
        ..Default::default()
    };
    if let Some(annotations) = annotations {
        change.annotations = annotations;
        let fields = ["new_room", "queue", "public", "annotations"];
        change.update_mask.get_or_insert_default().paths = fields.map(str::to_owned).into();
    }
    let changed = request.actor().call(change).await?;
    one(request, changed.mailbox).await
}

async fn delete(request: &Request) -> Result<Value> {
    request.actor().call(DeleteMailboxRequest { name: resource(request), ..Default::default() }).await?;
    Ok(json!({}))
}

async fn list(request: &Request) -> Result<Value> {
    let (mailboxes, token) = read(request, "rooms/-".into(), request.page_size(usize::MAX)?).await?;
    let mailboxes = describe_all(request, &mailboxes).await?;
    let token = Some(token).filter(|token| !token.is_empty());
    Ok(json!({"mailboxes": mailboxes, "continuation_token": token}))
}

async fn list_in_room(request: &Request) -> Result<Value> {
    let room = request.room().await?;
    let (mut all, _) = read(request, room.name.clone(), usize::MAX).await?;
    all.retain(|mailbox| mailbox.room_uid == room.uid);
    let mailboxes: Vec<Value> =
        window(request, &all)?.iter().map(|mailbox| to_json(mailbox, &name_of(&room))).collect();
    Ok(json!({"mailboxes": mailboxes, "total": all.len()}))
}

/// Reads up to `wanted` mailboxes that match the request's `filter`, and the token of the next page.
async fn read(request: &Request, parent: String, wanted: usize) -> Result<(Vec<Mailbox>, String)> {
    let filter = request.query("filter").unwrap_or_default().trim().to_lowercase();
    let (mut found, mut page_token) = (Vec::new(), request.page_token());
    loop {
        let page_size = (wanted - found.len()).min(MAX_PAGE_SIZE as usize) as u32;
        let page = request.actor().call(ListMailboxesRequest { parent: parent.clone(), page_size, page_token }).await?;
        found.extend(page.mailboxes.into_iter().filter(|Mailbox { address, room, queue, .. }| {
            [address, room, queue].iter().any(|text| text.to_lowercase().contains(&filter))
        }));
        page_token = page.next_page_token;
        if page_token.is_empty() || found.len() >= wanted {
            return Ok((found, page_token));
        }
    }
}

pub async fn native_room(request: &Request, name: &str) -> Result<String> {
    Ok(request.directory().find(name).await?.ok_or_else(|| Failure::not_found("room", name))?.name)
}

async fn one(request: &Request, mailbox: Option<Mailbox>) -> Result<Value> {
    let mailbox = mailbox.unwrap_or_default();
    let described =
        describe(request, &mailbox).await?.ok_or_else(|| Failure::not_found("mailbox", &mailbox.address))?;
    Ok(json!({"mailbox": described}))
}

async fn describe_all(request: &Request, mailboxes: &[Mailbox]) -> Result<Vec<Value>> {
    let mut described = Vec::new();
    for batch in mailboxes.chunks(CONCURRENT_READS) {
        let reads: Vec<_> = batch.iter().map(|mailbox| describe(request, mailbox).boxed()).collect();
        described.extend(try_join_all(reads).await?.into_iter().flatten());
    }
    Ok(described)
}

/// Returns `None` if the mailbox's room was deleted.
async fn describe(request: &Request, mailbox: &Mailbox) -> Result<Option<Value>> {
    let room = request.directory().find_by_id(&id_of(&mailbox.room, &mailbox.room_uid)).await?;
    Ok(room.map(|room| to_json(mailbox, &name_of(&room))))
}

fn to_json(mailbox: &Mailbox, room_name: &str) -> Value {
    json!({
        "address": mailbox.address,
        "room": room_name,
        "room_id": id_of(&mailbox.room, &mailbox.room_uid),
        "queue": mailbox.queue,
        "public": mailbox.public,
        "annotations": mailbox.annotations,
    })
}
