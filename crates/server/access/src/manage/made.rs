//! Ends, restores and lists what a maker has made.

use conclave_auth::maker;
use conclave_proto::internal::v1::change_access::Change;
use conclave_proto::internal::v1::{ChangeAccess, ChangeMaker};
use conclave_proto::resource::RoomKeyPath;
use conclave_proto::status::ApiError;
use conclave_proto::time::timestamp;
use conclave_proto::v1;
use conclave_types::{ParticipantName, Timestamp};

use super::{Context, Plan};
use crate::makers;

/// Lets the revocation of `maker` also end what it made, unless `keeps` is true.
pub(super) fn ending(ctx: &Context<'_>, revocation: Change, maker: String, keeps: bool) -> Change {
    if keeps { revocation } else { with_maker(ctx, revocation, maker, true) }
}

/// Lets the restoration of `maker` also bring back what it made.
pub(super) fn restoring(ctx: &Context<'_>, restoration: Change, maker: String) -> Change {
    with_maker(ctx, restoration, maker, false)
}

fn with_maker(ctx: &Context<'_>, change: Change, maker: String, ended: bool) -> Change {
    if ctx.table.feature_level < maker::LEVEL {
        return change;
    }
    let together_with = Some(Box::new(ChangeAccess { change: Some(change), ..Default::default() }));
    Change::Maker(Box::new(ChangeMaker { maker, ended, together_with }))
}

/// Answers with the API keys. The gateway adds the rest.
pub(super) fn list(ctx: &Context<'_>, request: v1::ListMadeRequest) -> Result<Plan, ApiError> {
    let project = ctx.project(&request.parent)?;
    check_name(&request.maker)?;
    let name = makers::resolve(ctx.table, &project, &request.maker);
    let abroad = maker::of_project(project.as_str(), &name);
    let mut made = Vec::new();
    // Only operator keys have a maker in another project.
    let is_listed = |other| request.page_token.is_empty() && (other == &project || ctx.caller.is_operator());
    for home in ctx.table.projects.iter().filter(|other| is_listed(*other)) {
        let wanted = if *home == project { &name } else { &abroad };
        let keys = ctx.table.access.of(home).keys.values();
        made.extend(keys.filter(|key| makers::of_key(key).any(|maker| maker == wanted)).map(|key| v1::Made {
            name: format!("projects/{home}/apiKeys/{}", key.kid),
            description: key.display_name.clone(),
            create_time: Some(timestamp(Timestamp(key.created_ms))),
            ended: makers::has_key_ended(ctx.table, home, key, ctx.now),
        }));
    }
    Ok(Plan::new(None, v1::ListMadeResponse { made, next_page_token: String::new() }))
}

fn check_name(name: &str) -> Result<(), ApiError> {
    let is_valid = match name.split_once('/') {
        Some(("apiKeys", kid)) => kid.parse::<conclave_cluster::KeyId>().is_ok(),
        Some(("participants", name)) => name.parse::<ParticipantName>().is_ok(),
        Some(("tokens", id)) => id.len() == 32 && id.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f')),
        Some(("rooms", _)) => name.parse::<RoomKeyPath>().is_ok(),
        _ => name == maker::UNKNOWN,
    };
    let rule =
        "must be apiKeys/{key_id}, participants/{name}, tokens/{token_id}, rooms/{room}/keys/{number} or unknown";
    if is_valid { Ok(()) } else { Err(ApiError::field_invalid("maker", rule)) }
}
