//! Adds, removes and lists identity providers.

use conclave_auth::Rank;
use conclave_oidc::guard::{field_of_level_3, without_guard};
use conclave_oidc::{prefix_to_store, rank_of_rule};
use conclave_proto::internal::v1::ProviderRecord;
use conclave_proto::internal::v1::change_access::Change;
use conclave_proto::status::ApiError;
use conclave_proto::v1;
use conclave_types::FeatureLevel;
use prost::Message;

use super::{Context, Plan};

const COLLECTION: &str = "identityProviders";
const MAX_SETTINGS_BYTES: usize = 16 << 10;

pub(super) fn put(ctx: &Context<'_>, request: v1::PutIdentityProviderRequest) -> Result<Plan, ApiError> {
    let (project, id) = ctx.child(&request.name, COLLECTION)?;
    let settings =
        request.identity_provider.ok_or_else(|| ApiError::field_invalid("identity_provider", "must be set"))?;
    let mut settings = v1::IdentityProvider { name: request.name, etag: String::new(), ..without_guard(&settings) };
    if settings.encoded_len() > MAX_SETTINGS_BYTES {
        return Err(ApiError::too_large("identity_provider", MAX_SETTINGS_BYTES, settings.encoded_len()));
    }
    conclave_oidc::check_settings(&settings)?;
    if let Some(field) = field_of_level_3(&settings).filter(|_| ctx.table.feature_level < FeatureLevel(3)) {
        let field = format!("identity_provider.{field}");
        let message = format!("this value of {field} needs feature level 3: upgrade all hosts and gateways first");
        let error = ApiError::new(v1::ErrorReason::NotYetAvailable, message).with("method", "PutIdentityProvider");
        return Err(error.with("field", field).with("feature_level", FeatureLevel(3)));
    }
    let stored = ctx.table.access.of(&project).providers.get(&id);
    settings.participant_prefix = prefix_to_store(&settings, stored.map(AsRef::as_ref));
    let record = ProviderRecord { id: id.clone(), settings: Some(settings.clone()) };
    let (command, table) = ctx.change_if(&project, request.etag, Change::PutProvider(record))?;
    settings.etag = table.access.of(&project).provider_etag(&id);
    Ok(Plan::new(command, v1::PutIdentityProviderResponse { identity_provider: Some(settings) }))
}

pub(super) fn delete(ctx: &Context<'_>, request: v1::DeleteIdentityProviderRequest) -> Result<Plan, ApiError> {
    let (project, id) = ctx.child(&request.name, COLLECTION)?;
    let present = ctx.table.access.of(&project).providers.get(&id);
    if present.is_some_and(|provider| provider.rules.iter().any(|rule| rank_of_rule(rule) == Rank::Operator)) {
        ctx.check_operator()?;
    }
    let existed = present.is_some();
    let (command, _) = ctx.change_if(&project, request.etag, Change::DeleteProvider(id))?;
    Ok(Plan::new(command, v1::DeleteIdentityProviderResponse { existed }))
}

pub(super) fn list(ctx: &Context<'_>, request: v1::ListIdentityProvidersRequest) -> Result<Plan, ApiError> {
    let access = ctx.table.access.of(&ctx.project(&request.parent)?);
    let identity_providers = (access.providers.iter())
        .map(|(id, settings)| v1::IdentityProvider { etag: access.provider_etag(id), ..without_guard(settings) })
        .collect();
    Ok(Plan::new(None, v1::ListIdentityProvidersResponse { identity_providers }))
}
