//! Finds the outgoing webhooks and the room keys of one maker.

use conclave_auth::maker;
use conclave_edge::{Actor, ServiceContext};
use conclave_proto::v1::{self, ErrorReason, Made, Webhook};
use conclave_records::Result;
use conclave_records::fields::invalid;

use crate::outgoing::{self, makers};

const DEFAULT_ROOMS: u32 = 100;
const MAX_ROOMS: u32 = 1_000;
/// Each room adds up to 1,000 results of about 300 bytes, and a page must stay below 4 MiB.
const ROOMS_AT_ONCE: u32 = 10;
/// Number of results after which a page visits no further room.
const FULL_PAGE: usize = 1_000;

/// Continues `ListMade`, whose maker the gateway has checked and resolved.
pub async fn list(ctx: ServiceContext, request: v1::ListMadeRequest) -> Result<v1::ListMadeResponse> {
    if request.page_size > MAX_ROOMS {
        return Err(invalid("page_size", "must be at most 1,000"));
    }
    // A room key is known by its number, in its own room.
    let of_room_key = request.maker.split_once("/keys/").filter(|_| request.maker.starts_with("rooms/"));
    let name = of_room_key.map_or_else(|| request.maker.clone(), |(_, number)| format!("keys/{number}"));
    let mut page = v1::ListMadeResponse::default();
    if request.page_token.is_empty() {
        page.made = webhooks(&ctx, of_room_key.map_or("rooms/-", |(room, _)| room), &name).await?;
    }
    let actor = ctx.edge.own_actor(ctx.project());
    if let Some((room, _)) = of_room_key {
        page.made.extend(room_keys(&actor, room, &name).await?);
    } else if name != maker::UNKNOWN {
        let mut rooms_left = if request.page_size == 0 { DEFAULT_ROOMS } else { request.page_size };
        page.next_page_token = request.page_token;
        while rooms_left > 0 && page.made.len() < FULL_PAGE {
            let (page_size, page_token) = (rooms_left.min(ROOMS_AT_ONCE), page.next_page_token);
            let listed =
                Box::pin(actor.call(v1::ListRoomsRequest { page_size, page_token, ..Default::default() })).await?;
            for room in listed.rooms {
                page.made.extend(room_keys(&actor, &room.name, &name).await?);
            }
            page.next_page_token = listed.next_page_token;
            rooms_left = if page.next_page_token.is_empty() { 0 } else { rooms_left - page_size };
        }
    }
    Ok(page)
}

async fn webhooks(ctx: &ServiceContext, parent: &str, name: &str) -> Result<Vec<Made>> {
    let is_wanted = |webhook: &Webhook| match name {
        maker::UNKNOWN => !webhook.makers_recorded,
        name => webhook.makers.iter().any(|maker| maker == name),
    };
    let mut made = Vec::new();
    for webhook in outgoing::open(&ctx.edge, ctx.project()).select(parent, Some).await?.into_iter().filter(is_wanted) {
        let Webhook { name, settings, create_time, .. } = makers::shown(ctx, webhook).await?;
        let settings = settings.unwrap_or_default();
        // The rest of a URL can be a secret.
        let url = settings.url.parse::<http::Uri>().unwrap_or_default();
        made.push(Made {
            name,
            description: url.host().unwrap_or_default().into(),
            create_time,
            ended: settings.paused,
        });
    }
    Ok(made)
}

async fn room_keys(actor: &Actor, room: &str, name: &str) -> Result<Vec<Made>> {
    let mut request = v1::ListRoomKeysRequest { parent: room.into(), page_size: 1_000, page_token: String::new() };
    let mut made = Vec::new();
    loop {
        let page = match Box::pin(actor.call(request.clone())).await {
            Err(error) if error.reason == Some(ErrorReason::RoomNotFound) => return Ok(made),
            page => page?,
        };
        let own = page.room_keys.into_iter().filter(|key| key.makers.iter().any(|maker| maker == name));
        made.extend(own.map(|key| Made {
            name: key.name,
            description: key.participant,
            create_time: key.create_time,
            ended: key.ended,
        }));
        request.page_token = page.next_page_token;
        if request.page_token.is_empty() {
            return Ok(made);
        }
    }
}
