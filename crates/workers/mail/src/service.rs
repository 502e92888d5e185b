//! Handlers of `MailboxService` that manage mailboxes.

use std::collections::BTreeMap;
use std::sync::Arc;

use conclave_auth::Rank;
use conclave_client::ClientError;
use conclave_edge::{ServiceContext, Services, Stored, refusal};
use conclave_proto::resource::RoomPath;
use conclave_proto::status::ApiError;
use conclave_proto::v1::{self, ErrorReason};
use conclave_types::limits::MAX_LABELS;
use conclave_types::{QueueName, RoomName};
use uuid::Uuid;

use crate::directory::{Directory, Mailbox, read_room};
use crate::{Options, address, send, sent};

/// The service's name in the scope `manage`.
const SERVICE: &str = "mailboxes";
/// Number of mailboxes at which a project can create no more. Concurrent calls can exceed it slightly.
const MAX_MAILBOXES: i64 = 10_000;
const MAX_ANNOTATION_BYTES: usize = 4 << 10;
/// Number of attempts at a change while other callers change the same mailbox.
const ATTEMPTS: usize = 8;

type Result<T> = std::result::Result<T, ClientError>;

/// Serves `MailboxService`.
pub fn add_methods(services: &mut Services, options: &Arc<Options>) {
    let (for_create, for_send) = (options.clone(), options.clone());
    services.add(SERVICE, move |ctx, request: v1::CreateMailboxRequest| create(ctx, request, for_create.clone()));
    services.add(SERVICE, get);
    services.add(SERVICE, list);
    services.add(SERVICE, update);
    services.add(SERVICE, delete);
    services.add(SERVICE, move |ctx, request: v1::SendMailRequest| send::send(ctx, request, for_send.clone()));
    services.add(SERVICE, sent::list);
}

/// Reads the mailbox that the request's `field` names.
pub async fn find(ctx: &ServiceContext, field: &str, name: &str) -> Result<Stored<Mailbox>> {
    let parts = name.strip_prefix("rooms/").and_then(|rest| rest.split_once("/mailboxes/"));
    let (room, address) = parts.ok_or_else(|| invalid(field, "must be rooms/{room}/mailboxes/{address}"))?;
    let missing =
        || refusal(ApiError::new(ErrorReason::RecordNotFound, "there is no such mailbox: list the mailboxes"));
    let address = address::of_mailbox(address).ok_or_else(missing)?;
    let found = Directory::of(&ctx.edge).get(&address).await?.ok_or_else(missing)?;
    // The directory holds all projects, and the caller was authorized only for the room in the name.
    let is_callers = found.value.project == ctx.project() && (room == "-" || found.value.room == room);
    if is_callers { Ok(found) } else { Err(missing()) }
}

pub fn invalid(field: &str, rule: &str) -> ClientError {
    refusal(ApiError::field_invalid(field, rule))
}

async fn create(
    ctx: ServiceContext,
    request: v1::CreateMailboxRequest,
    options: Arc<Options>,
) -> Result<v1::CreateMailboxResponse> {
    let room = room_of(&request.parent)?;
    let mailbox = Mailbox {
        uid: Uuid::new_v4().to_string(),
        address: checked_address(&ctx, &options, &request.address)?,
        queue: checked_queue(&request.queue)?,
        annotations: checked_annotations(&request.annotations)?,
        public: request.public,
        project: ctx.project().to_owned(),
        room_uid: read_room(&ctx.actor(), &room).await?.uid,
        room,
        create_ms: ctx.edge.now_ms(),
    };
    let directory = Directory::of(&ctx.edge);
    if directory.count(ctx.project()).await? >= MAX_MAILBOXES {
        let text = format!("a project has at most {MAX_MAILBOXES} mailboxes: delete some");
        return Err(refusal(ApiError::new(ErrorReason::RecordLimit, text).with("limit", MAX_MAILBOXES)));
    }
    for _ in 0..ATTEMPTS {
        let old = directory.get(&mailbox.address).await?;
        // A mailbox that has lost its room or its domain no longer holds its address.
        if let Some(old) = &old
            && options.domains.allow(&old.value.address, &old.value.project)
            && old.value.find_room(&ctx.edge).await?.is_some()
        {
            return Err(refusal(ApiError::new(ErrorReason::RecordExists, "the address is taken: choose another")));
        }
        if directory.replace(old.as_ref(), Some(&mailbox)).await? {
            return Ok(v1::CreateMailboxResponse { mailbox: Some(mailbox.into_message()) });
        }
    }
    Err(contended())
}

async fn get(ctx: ServiceContext, request: v1::GetMailboxRequest) -> Result<v1::GetMailboxResponse> {
    Ok(v1::GetMailboxResponse { mailbox: Some(find(&ctx, "name", &request.name).await?.value.into_message()) })
}

async fn list(ctx: ServiceContext, request: v1::ListMailboxesRequest) -> Result<v1::ListMailboxesResponse> {
    let room = (request.parent != "rooms/-").then(|| room_of(&request.parent)).transpose()?;
    let (mailboxes, next_page_token) =
        Directory::of(&ctx.edge).page(ctx.project(), room.as_deref(), request.page_size, request.page_token).await?;
    let mailboxes = mailboxes.into_iter().map(Mailbox::into_message).collect();
    Ok(v1::ListMailboxesResponse { mailboxes, next_page_token })
}

async fn update(ctx: ServiceContext, request: v1::UpdateMailboxRequest) -> Result<v1::UpdateMailboxResponse> {
    let [moves, sets_queue, sets_public, sets_annotations] = replaced_fields(&request)?;
    for _ in 0..ATTEMPTS {
        let old = find(&ctx, "name", &request.name).await?;
        let mut mailbox = old.value.clone();
        if moves {
            let room = request.new_room().parse::<RoomName>().map_err(|error| invalid("new_room", error.rule))?;
            if !ctx.claims.covers_room(&room) {
                return Err(refusal(ApiError::scope_missing("a grant for the new room")));
            }
            mailbox.room = room.to_string();
            mailbox.room_uid = read_room(&ctx.actor(), &mailbox.room).await?.uid;
        }
        if sets_queue {
            mailbox.queue = checked_queue(request.queue())?;
        }
        if sets_public {
            mailbox.public = request.public();
        }
        if sets_annotations {
            mailbox.annotations = checked_annotations(&request.annotations)?;
        }
        if Directory::of(&ctx.edge).replace(Some(&old), Some(&mailbox)).await? {
            return Ok(v1::UpdateMailboxResponse { mailbox: Some(mailbox.into_message()) });
        }
    }
    Err(contended())
}

async fn delete(ctx: ServiceContext, request: v1::DeleteMailboxRequest) -> Result<v1::DeleteMailboxResponse> {
    for _ in 0..ATTEMPTS {
        let old = find(&ctx, "name", &request.name).await?;
        if Directory::of(&ctx.edge).replace(Some(&old), None).await? {
            return Ok(v1::DeleteMailboxResponse {});
        }
    }
    Err(contended())
}

fn replaced_fields(request: &v1::UpdateMailboxRequest) -> Result<[bool; 4]> {
    const FIELDS: [&str; 4] = ["new_room", "queue", "public", "annotations"];
    let v1::UpdateMailboxRequest { new_room, queue, public, annotations, update_mask, .. } = request;
    let Some(mask) = update_mask.as_ref().filter(|mask| !mask.paths.is_empty()) else {
        return Ok([new_room.is_some(), queue.is_some(), public.is_some(), !annotations.is_empty()]);
    };
    if !mask.paths.iter().all(|path| FIELDS.contains(&path.as_str())) {
        return Err(invalid("update_mask", "may name only new_room, queue, public and annotations"));
    }
    Ok(FIELDS.map(|field| mask.paths.iter().any(|path| path == field)))
}

fn checked_address(ctx: &ServiceContext, options: &Options, text: &str) -> Result<String> {
    let address = address::of_mailbox(text).ok_or_else(|| invalid("address", address::MAILBOX_RULE))?;
    if !options.domains.allow(&address, ctx.project()) {
        return Err(invalid("address", "must be in a domain that gateway.mail_domains allows for this project"));
    }
    if options.domains.reserve(&address) && ctx.rank != Rank::Operator {
        return Err(invalid("address", "is reserved in a shared domain: choose another name, or use an operator key"));
    }
    Ok(address)
}

fn checked_queue(text: &str) -> Result<String> {
    Ok(text.parse::<QueueName>().map_err(|error| invalid("queue", error.rule))?.to_string())
}

fn checked_annotations(annotations: &BTreeMap<String, String>) -> Result<BTreeMap<String, String>> {
    let bytes: usize = annotations.iter().map(|(key, value)| key.len() + value.len()).sum();
    for (limit, actual) in [(MAX_LABELS, annotations.len()), (MAX_ANNOTATION_BYTES, bytes)] {
        if actual > limit {
            return Err(refusal(ApiError::too_large("annotations", limit, actual)));
        }
    }
    Ok(annotations.clone())
}

fn room_of(parent: &str) -> Result<String> {
    Ok(parent.parse::<RoomPath>().map_err(refusal)?.room.to_string())
}

fn contended() -> ClientError {
    refusal(ApiError::new(ErrorReason::Overloaded, "other callers keep changing this mailbox: try again"))
}
