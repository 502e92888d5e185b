//! Handlers of `MailboxService` that manage mailboxes.

use std::collections::BTreeMap;
use std::sync::Arc;

use conclave_auth::Rank;

use conclave_edge::{ServiceContext, Services, refusal};
use conclave_proto::resource::RoomPath;
use conclave_proto::status::ApiError;
use conclave_proto::v1;
use conclave_records::fields::{check_queue_field, invalid};
use conclave_records::{ALL_ROOMS, Listed, Result, Versioned, etag, mask, rooms};
use conclave_types::limits::MAX_LABELS;

use uuid::Uuid;

use crate::directory::{Directory, Mailbox};
use crate::envelope::{self, Sender};
use crate::{Options, address, send, sent};

/// The service's name in the scope `manage`.
const SERVICE: &str = "mailboxes";
const MAX_ANNOTATION_BYTES: usize = 4 << 10;

/// Serves `MailboxService`.
pub fn add_methods(services: &mut Services, options: &Arc<Options>) {
    let (for_create, for_send) = (options.clone(), options.clone());
    services.add(SERVICE, move |ctx, request: v1::CreateMailboxRequest| create(ctx, request, for_create.clone()));
    services.add(SERVICE, get);
    services.add(SERVICE, list);
    services.add(SERVICE, update);
    services.add(SERVICE, delete);
    services.add_guarded(SERVICE, send::guard, move |ctx, request| send::send(ctx, request, for_send.clone()));
    services.add(SERVICE, sent::list);
}

/// Reads the mailbox that the request's `field` names.
pub async fn find(ctx: &ServiceContext, field: &str, name: &str) -> Result<Versioned<Mailbox>> {
    let parts = name.strip_prefix("rooms/").and_then(|rest| rest.split_once("/mailboxes/"));
    let (room, address) = parts.ok_or_else(|| invalid(field, "must be rooms/{room}/mailboxes/{address}"))?;
    let address = address::of_mailbox(address).ok_or_else(|| Mailbox::COLLECTION.not_found())?;
    Directory::of(&ctx.edge).find(ctx.project(), room, &address).await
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
        queue: check_queue_field(&ctx, "queue", &request.queue).map(|()| request.queue)?,
        annotations: checked_annotations(&request.annotations)?,
        public: request.public,
        paused: false,
        save_attachments: checked_saving(&ctx, request.save_attachments)?,
        project: ctx.project().to_owned(),
        creator: ctx.claims.participant.to_string(),
        room_uid: rooms::get(&ctx.actor(), &room).await?.uid,
        room,
        create_ms: ctx.edge.now_ms(),
    };
    for base in address::untagged(&mailbox.address) {
        // The new mailbox would take over some of that one's mail.
        if let Some(owner) = envelope::find_any(&ctx.edge, &options, &base).await?
            && !Sender::Api(ctx.claims.clone()).may_use(&owner)
        {
            return Err(invalid("address", "is a foreign mailbox's address with a tag: choose another"));
        }
    }
    Directory::of(&ctx.edge).create(&mailbox, &|old| options.domains.keep(&old.address, &old.project)).await?;
    Ok(v1::CreateMailboxResponse { mailbox: Some(mailbox.into_message()) })
}

async fn get(ctx: ServiceContext, request: v1::GetMailboxRequest) -> Result<v1::GetMailboxResponse> {
    Ok(v1::GetMailboxResponse { mailbox: Some(find(&ctx, "name", &request.name).await?.value.into_message()) })
}

async fn list(ctx: ServiceContext, request: v1::ListMailboxesRequest) -> Result<v1::ListMailboxesResponse> {
    let room = if request.parent == "rooms/-" { ALL_ROOMS.into() } else { room_of(&request.parent)? };
    let (mailboxes, next_page_token) =
        Directory::of(&ctx.edge).page(ctx.project(), &room, request.page_size, request.page_token).await?;
    let mailboxes = mailboxes.into_iter().map(Mailbox::into_message).collect();
    Ok(v1::ListMailboxesResponse { mailboxes, next_page_token })
}

async fn update(ctx: ServiceContext, request: v1::UpdateMailboxRequest) -> Result<v1::UpdateMailboxResponse> {
    let fields = [
        ("new_room", request.new_room.is_some()),
        ("queue", request.queue.is_some()),
        ("public", request.public.is_some()),
        ("annotations", !request.annotations.is_empty()),
        ("paused", request.paused.is_some()),
        ("save_attachments", request.save_attachments.is_some()),
    ];
    let [moves, sets_queue, sets_public, sets_annotations, sets_paused, sets_saving] =
        mask::select(request.update_mask.as_ref(), fields)?;
    let current = find(&ctx, "name", &request.name).await?;
    let destination = if moves { Some(rooms::destination(&ctx, request.new_room()).await?) } else { None };
    let plan = |mut mailbox: Mailbox| {
        etag::check(&request.etag, &mailbox.clone().into_message().etag)?;
        if let Some(room) = destination.clone() {
            (mailbox.room, mailbox.room_uid) = room;
        }
        if sets_queue {
            mailbox.queue = request.queue().into();
        }
        if sets_public {
            mailbox.public = request.public();
        }
        if sets_annotations {
            mailbox.annotations = checked_annotations(&request.annotations)?;
        }
        if sets_paused {
            mailbox.paused = request.paused();
        }
        if sets_saving {
            mailbox.save_attachments = checked_saving(&ctx, request.save_attachments())?;
        }
        // Each of these opens a queue to further senders.
        if moves || sets_queue || (sets_public && mailbox.public) || (sets_paused && !mailbox.paused) {
            check_queue_field(&ctx, "queue", &mailbox.queue)?;
        }
        Ok(Some(mailbox))
    };
    let changed = Directory::of(&ctx.edge).change(current, &plan).await?;
    Ok(v1::UpdateMailboxResponse { mailbox: changed.map(Mailbox::into_message) })
}

async fn delete(ctx: ServiceContext, request: v1::DeleteMailboxRequest) -> Result<v1::DeleteMailboxResponse> {
    let plan = |mailbox: Mailbox| etag::check(&request.etag, &mailbox.into_message().etag).map(|()| None);
    Directory::of(&ctx.edge).change(find(&ctx, "name", &request.name).await?, &plan).await?;
    Ok(v1::DeleteMailboxResponse {})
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

fn checked_saving(ctx: &ServiceContext, saves: bool) -> Result<bool> {
    if saves {
        ctx.require_level(conclave_types::FeatureLevel(4), "save_attachments")?;
    }
    Ok(saves)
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
