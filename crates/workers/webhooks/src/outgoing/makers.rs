//! Ties a webhook to its makers. Their revocation stores nothing in the webhook, so each use asks the gateway.

use conclave_auth::maker;
use conclave_edge::{Edge, ServiceContext};
use conclave_proto::v1::Webhook;
use conclave_records::Result;

use super::{WEBHOOKS, with_etag};

pub const PAUSE_REASON: &str = "its maker is revoked; whoever resumes it becomes its maker";

/// Makes the caller the webhook's maker.
pub fn record(ctx: &ServiceContext, webhook: &mut Webhook) {
    if ctx.feature_level >= maker::LEVEL {
        webhook.makers.clone_from(&ctx.claims.makers);
        webhook.makers_recorded = true;
    }
}

/// True if a maker's revocation has paused the webhook.
pub async fn have_ended(edge: &Edge, project: &str, webhook: &Webhook) -> Result<bool> {
    let room = if webhook.room_uid.is_empty() { "" } else { WEBHOOKS.parse(&webhook.name)?.room };
    edge.has_maker_ended(project, &webhook.makers, room, &webhook.room_uid).await
}

/// Returns a stored webhook as clients see it.
pub async fn shown(ctx: &ServiceContext, webhook: Webhook) -> Result<Webhook> {
    let mut webhook = with_etag(webhook);
    if have_ended(&ctx.edge, ctx.project(), &webhook).await? {
        webhook.settings.get_or_insert_default().paused = true;
        webhook.pause_reason = PAUSE_REASON.into();
    }
    Ok(webhook)
}
