//! Keeps an outgoing webhook's previous secret and its header `Authorization` beside its [secret](secrets).

use conclave_edge::{Room, ServiceContext};
use conclave_proto::time::ms_of_duration;
use conclave_proto::v1::{UpdateWebhookRequest, Webhook};
use conclave_records::Result;
use conclave_records::fields::{check_size, invalid, ms_of, time_of};
use conclave_types::FeatureLevel;

use crate::secrets;

const MAX_AUTHORIZATION_BYTES: usize = 4 << 10;
const MAX_OVERLAP_MS: u64 = 30 * 24 * 60 * 60 * 1_000;

/// The proofs that one request carries.
#[derive(Default)]
pub struct Credentials {
    /// Each gives a signature; the newest comes first.
    pub secrets: Vec<String>,
    pub authorization: Option<String>,
}

/// The inner error names what an interrupted call has left out.
pub async fn read(room: &Room, webhook: &Webhook) -> Result<std::result::Result<Credentials, &'static str>> {
    let Some(secret) = secrets::get(room, &webhook.uid).await? else { return Ok(Err(secrets::MISSING)) };
    let mut credentials = Credentials { secrets: vec![secret], authorization: None };
    if ms_of(webhook.previous_secret_expire_time) > Some(room.actor.edge.now_ms()) {
        credentials.secrets.extend(secrets::get(room, &previous_name(&webhook.uid)).await?);
    }
    if webhook.sends_authorization {
        let stored = secrets::get(room, &authorization_name(&webhook.uid)).await?.unwrap_or_default();
        let Some(header) = stored.strip_prefix(&binding(webhook)) else {
            return Ok(Err("the webhook has no authorization for its URL: set one with an update"));
        };
        credentials.authorization = Some(header.into());
    }
    Ok(Ok(credentials))
}

/// Returns true unless the header is empty.
pub fn check_authorization(ctx: &ServiceContext, header: &str) -> Result<bool> {
    check_size("authorization", MAX_AUTHORIZATION_BYTES, header.len())?;
    if !header.bytes().all(|byte| matches!(byte, b' '..=b'~')) {
        return Err(invalid("authorization", "must be one line of ASCII, such as `Bearer TOKEN`"));
    }
    if header.is_empty() { Ok(false) } else { ctx.require_level(FeatureLevel(4), "authorization").map(|()| true) }
}

/// Checks an update's credentials, and notes them in the changed record.
pub fn plan_update(
    ctx: &ServiceContext,
    webhook: &mut Webhook,
    old_url: &str,
    request: &UpdateWebhookRequest,
) -> Result<()> {
    let settings = webhook.settings.get_or_insert_default();
    match &request.authorization {
        Some(header) => webhook.sends_authorization = check_authorization(ctx, header)?,
        None if webhook.sends_authorization && settings.url != old_url => {
            return Err(invalid("authorization", "must be given again, or removed, with a new url"));
        }
        None => {}
    }
    if let Some(overlap) = &request.secret_overlap {
        ctx.require_level(FeatureLevel(4), "secret_overlap")?;
        let is_possible =
            |ms: &u64| *ms <= MAX_OVERLAP_MS && !request.secret.is_empty() && settings.meshagent.is_none();
        let rule = "must be at most 30 days, and needs a new secret in the standard format";
        let overlap_ms = ms_of_duration(overlap).filter(is_possible).ok_or_else(|| invalid("secret_overlap", rule))?;
        webhook.previous_secret_expire_time = Some(time_of(ctx.edge.now_ms() + overlap_ms));
    } else if !request.secret.is_empty() {
        webhook.previous_secret_expire_time = None;
    }
    Ok(())
}

/// Stores what is given, after the record. Repeating it keeps the previous secret.
pub async fn store(room: &Room, webhook: &Webhook, secret: &str, authorization: Option<&str>) -> Result<()> {
    let uid = &webhook.uid;
    match authorization {
        Some("") => secrets::delete(room, &authorization_name(uid)).await?,
        Some(header) => secrets::put(room, &authorization_name(uid), &(binding(webhook) + header)).await?,
        None => {}
    }
    if !secret.is_empty()
        && webhook.previous_secret_expire_time.is_some()
        && let Some(previous) = secrets::get(room, uid).await?.filter(|previous| previous != secret)
    {
        secrets::put(room, &previous_name(uid), &previous).await?;
    }
    secrets::put(room, uid, secret).await
}

pub async fn restore(from: (&Room, &Webhook), to: (&Room, &Webhook)) -> Result<()> {
    let saved = secrets::get(from.0, &authorization_name(&from.1.uid)).await?;
    secrets::put(to.0, &authorization_name(&to.1.uid), &saved.unwrap_or_default()).await
}

/// Returns the names of all secrets that a webhook can have.
pub fn names(uid: &str) -> [String; 3] {
    [uid.into(), previous_name(uid), authorization_name(uid)]
}

pub async fn delete(room: &Room, uid: &str) -> Result<()> {
    secrets::delete(room, &previous_name(uid)).await?;
    secrets::delete(room, &authorization_name(uid)).await
}

/// The header is stored behind its URL, so that a caller cannot read it by changing the URL.
fn binding(webhook: &Webhook) -> String {
    format!("{}\n", webhook.settings.as_ref().map_or("", |settings| &settings.url))
}

fn previous_name(uid: &str) -> String {
    format!("{uid}-previous")
}

fn authorization_name(uid: &str) -> String {
    format!("{uid}-authorization")
}
