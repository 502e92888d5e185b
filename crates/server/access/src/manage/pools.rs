//! Changes, reads and removes the settings of a project's pools.

use conclave_cluster::access::ProjectAccess;
use conclave_proto::internal::v1::ChangePool;
use conclave_proto::internal::v1::change_access::Change;
use conclave_proto::methods::Scope;
use conclave_proto::resource::parse_pool;
use conclave_proto::status::ApiError;
use conclave_proto::time::ms_of_duration;
use conclave_proto::v1::{self, PoolSettings};
use conclave_types::limits::{MAX_BACKOFF_MS, MAX_MAX_ATTEMPTS};

use super::{Context, Plan};

/// The name in the scope `manage=SERVICE`.
const SERVICE: &str = "pools";
/// Highest value of a limit. No cluster runs more jobs of one pool at once, or in a second.
const MAX_LIMIT: u32 = 1_000_000;

/// The settings apply to every room, so a token for only some rooms neither reads nor changes them.
pub(super) fn authorize(ctx: &Context<'_>, scope: Scope) -> Result<(), ApiError> {
    let claims = &ctx.caller.claims;
    let (has_right, right) = match scope {
        Scope::ManageRead => (claims.may_read_records(SERVICE), "manage.read=pools"),
        _ => (claims.may_write_records(SERVICE), "manage=pools"),
    };
    match (has_right, claims.covers_all_rooms()) {
        (false, _) => Err(ApiError::scope_missing(right)),
        (true, false) => Err(ApiError::scope_missing("a grant for all rooms")),
        (true, true) => Ok(()),
    }
}

pub(super) fn configure(ctx: &Context<'_>, request: v1::ConfigurePoolRequest) -> Result<Plan, ApiError> {
    let (queue, project) = (parse_pool(&request.name)?, &ctx.caller.claims.project);
    let settings = PoolSettings { name: request.name, etag: String::new(), ..request.settings.unwrap_or_default() };
    check_values(&settings)?;
    let fields = fields_to_change(&settings, request.update_mask.unwrap_or_default().paths)?;
    let (command, table) =
        ctx.change_if(project, request.etag, Change::Pool(ChangePool { settings: Some(settings), fields }))?;
    let access = table.access.of(project);
    Ok(Plan::new(command, v1::ConfigurePoolResponse { settings: Some(with_etag(access, access.pool(&queue))) }))
}

pub(super) fn get(ctx: &Context<'_>, request: v1::GetPoolSettingsRequest) -> Result<Plan, ApiError> {
    let access = ctx.table.access.of(&ctx.caller.claims.project);
    let settings = with_etag(access, access.pool(&parse_pool(&request.name)?));
    Ok(Plan::new(None, v1::GetPoolSettingsResponse { settings: Some(settings) }))
}

pub(super) fn list(ctx: &Context<'_>, _: v1::ListPoolSettingsRequest) -> Result<Plan, ApiError> {
    let access = ctx.table.access.of(&ctx.caller.claims.project);
    let settings = access.pools.values().map(|settings| with_etag(access, settings.clone())).collect();
    Ok(Plan::new(None, v1::ListPoolSettingsResponse { settings }))
}

pub(super) fn delete(ctx: &Context<'_>, request: v1::DeletePoolSettingsRequest) -> Result<Plan, ApiError> {
    parse_pool(&request.name)?;
    let settings = Some(PoolSettings { name: request.name, ..Default::default() });
    let change = ChangePool { settings, fields: PoolSettings::FIELDS.map(Into::into).into() };
    let (command, _) = ctx.change_if(&ctx.caller.claims.project, request.etag, Change::Pool(change))?;
    Ok(Plan::new(command, v1::DeletePoolSettingsResponse {}))
}

fn with_etag(access: &ProjectAccess, settings: PoolSettings) -> PoolSettings {
    PoolSettings { etag: access.pool_etag(&settings.name), ..settings }
}

fn fields_to_change(settings: &PoolSettings, mask: Vec<String>) -> Result<Vec<String>, ApiError> {
    if mask.iter().any(|field| !PoolSettings::FIELDS.contains(&field.as_str())) {
        let rule = format!("may name only {}", PoolSettings::FIELDS.join(", "));
        return Err(ApiError::field_invalid("update_mask", &rule));
    }
    let named = PoolSettings::FIELDS.map(String::from).into_iter().filter(|field| mask.contains(field));
    let fields = if mask.is_empty() { settings.set_fields() } else { named.collect() };
    if fields.is_empty() {
        return Err(ApiError::field_invalid("settings", "must have a setting; DeletePoolSettings removes all"));
    }
    Ok(fields)
}

fn check_values(settings: &PoolSettings) -> Result<(), ApiError> {
    let is_no_backoff = |duration: &Option<prost_types::Duration>| {
        duration.is_some_and(|duration| ms_of_duration(&duration).is_none_or(|ms| ms > MAX_BACKOFF_MS))
    };
    let is_no_limit = |limit: Option<u32>| limit.is_some_and(|limit| !(1..=MAX_LIMIT).contains(&limit));
    let limit_rule = "must be 1 to 1,000,000; to have no limit, remove the setting";
    let rules = [
        (settings.max_attempts > Some(MAX_MAX_ATTEMPTS), "settings.max_attempts", "must be 0 to 1,000"),
        (is_no_backoff(&settings.backoff), "settings.backoff", "must be 0 to 12 hours"),
        (is_no_backoff(&settings.max_backoff), "settings.max_backoff", "must be 0 to 12 hours"),
        (is_no_limit(settings.concurrency), "settings.concurrency", limit_rule),
        (is_no_limit(settings.per_group), "settings.per_group", limit_rule),
        (is_no_limit(settings.per_second), "settings.per_second", limit_rule),
    ];
    let broken = rules.into_iter().find(|(is_broken, ..)| *is_broken);
    broken.map_or(Ok(()), |(_, field, rule)| Err(ApiError::field_invalid(field, rule)))
}
