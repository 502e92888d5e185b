//! Validates the settings of an identity provider before the cluster stores them.

use conclave_auth::Rights;
use conclave_proto::status::ApiError;
use conclave_proto::v1::{IdentityProvider, IdentityRule};
use conclave_types::{ParticipantName, RoomName};
use prost::Message;

use crate::key_set::KeySet;
use crate::rules::{rank_of_scope, role};
use crate::sign_in::origin;
use crate::url::{URL_RULE, parse_url};

/// Maximum encoded size of a provider's settings. Every node holds the settings of all providers.
const MAX_SETTINGS_BYTES: usize = 16 << 10;
const MAX_RULES: usize = 64;
const MAX_CONDITIONS: usize = 16;
/// Maximum size of an audience, a claim's name and a condition's value.
const MAX_TEXT_BYTES: usize = 512;
/// Maximum size of `participant_prefix`. A participant's name is this prefix followed by a claim of the token, and the
/// limit leaves at least half of the maximum name length for the claim.
const MAX_PREFIX_BYTES: usize = 64;

/// Checks every field except `name`. The error gives the field's path within PutIdentityProviderRequest, such as
/// `identity_provider.rules[2].scopes`.
pub fn check_settings(provider: &IdentityProvider) -> Result<(), ApiError> {
    let field = |name: &str| format!("identity_provider.{name}");
    check_url(&field("issuer"), &provider.issuer)?;
    if provider.issuer.contains('?') {
        return Err(ApiError::field_invalid(&field("issuer"), "must not have a query"));
    }
    check_required_text(&field("audience"), &provider.audience)?;
    if !provider.jwks_uri.is_empty() {
        check_url(&field("jwks_uri"), &provider.jwks_uri)?;
    }
    if !provider.jwks.is_empty() {
        if !provider.jwks_uri.is_empty() {
            return Err(ApiError::field_invalid(&field("jwks_uri"), "must be empty if jwks is set"));
        }
        KeySet::from_setting(&provider.jwks).map_err(|rule| ApiError::field_invalid(&field("jwks"), rule))?;
    }
    check_text(&field("audience_claim"), &provider.audience_claim)?;
    check_text(&field("email_verified_claim"), &provider.email_verified_claim)?;
    check_text(&field("participant_claim"), &provider.participant_claim)?;
    check_sign_in(provider)?;
    let prefix = &provider.participant_prefix;
    check_limit(&field("participant_prefix"), MAX_PREFIX_BYTES, prefix.len())?;
    if !prefix.is_empty() && prefix.parse::<ParticipantName>().is_err() {
        return Err(ApiError::field_invalid(&field("participant_prefix"), "must not have control characters or '/'"));
    }
    if provider.rules.is_empty() {
        return Err(ApiError::field_invalid(&field("rules"), "must have at least one rule"));
    }
    check_limit(&field("rules"), MAX_RULES, provider.rules.len())?;
    for (index, rule) in provider.rules.iter().enumerate() {
        check_rule(&field(&format!("rules[{index}]")), rule)?;
    }
    let without_name = IdentityProvider { name: String::new(), ..provider.clone() };
    check_limit("identity_provider", MAX_SETTINGS_BYTES, without_name.encoded_len())
}

fn check_sign_in(provider: &IdentityProvider) -> Result<(), ApiError> {
    let field = |name: &str| format!("identity_provider.{name}");
    let IdentityProvider { issuer, client_id, display_name, sign_in_scope, token_origin, .. } = provider;
    check_text(&field("client_id"), client_id)?;
    for (name, text) in
        [("display_name", display_name), ("sign_in_scope", sign_in_scope), ("token_origin", token_origin)]
    {
        check_text(&field(name), text)?;
        if client_id.is_empty() && !text.is_empty() {
            return Err(ApiError::field_invalid(&field(name), "must be empty unless client_id is set"));
        }
    }
    if !client_id.is_empty() && origin(issuer).is_none() {
        return Err(ApiError::field_invalid(&field("issuer"), "must have a DNS name or an IPv4 address for sign-in"));
    }
    if !token_origin.is_empty() && origin(token_origin).as_ref() != Some(token_origin) {
        return Err(ApiError::field_invalid(
            &field("token_origin"),
            "must be like https://id.example.com, without a path",
        ));
    }
    if !sign_in_scope.is_empty() && !sign_in_scope.split(' ').any(|scope| scope == "openid") {
        return Err(ApiError::field_invalid(&field("sign_in_scope"), "must contain openid, between spaces"));
    }
    Ok(())
}

fn check_rule(rule_field: &str, rule: &IdentityRule) -> Result<(), ApiError> {
    let field = |name: &str| format!("{rule_field}.{name}");
    check_limit(&field("conditions"), MAX_CONDITIONS, rule.conditions.len())?;
    for (index, condition) in rule.conditions.iter().enumerate() {
        check_required_text(&field(&format!("conditions[{index}].claim")), &condition.claim)?;
        check_required_text(&field(&format!("conditions[{index}].value")), &condition.value)?;
    }
    if !rule.room.is_empty() {
        rule.room.parse::<RoomName>().map_err(|error| ApiError::field_invalid(&field("room"), error.rule))?;
        if !rule.room_claim.is_empty() {
            return Err(ApiError::field_invalid(&field("room_claim"), "must be empty if room is set"));
        }
    }
    check_text(&field("room_claim"), &rule.room_claim)?;
    role(rule).ok_or_else(|| ApiError::field_invalid(&field("role"), "must be user, agent, tool or empty"))?;
    let (ranks, scopes): (Vec<_>, Vec<_>) =
        rule.scopes.iter().cloned().partition(|scope| rank_of_scope(scope).is_some());
    if let Some(rank) = ranks.first() {
        // A public provider issues tokens to the whole world.
        if rule.conditions.is_empty() {
            let problem = format!("must not be empty in a rule that grants {rank}: name a group or a person");
            return Err(ApiError::field_invalid(&field("conditions"), &problem));
        }
        if !rule.room.is_empty() || !rule.room_claim.is_empty() {
            let problem = format!("has {rank}, which covers all rooms: remove room and room_claim");
            return Err(ApiError::field_invalid(&field("scopes"), &problem));
        }
    }
    Rights::from_request_scopes(&field("scopes"), &scopes).map(drop)
}

fn check_url(field: &str, url: &str) -> Result<(), ApiError> {
    parse_url(url).map(drop).ok_or_else(|| ApiError::field_invalid(field, URL_RULE))
}

fn check_required_text(field: &str, text: &str) -> Result<(), ApiError> {
    if text.is_empty() {
        return Err(ApiError::field_invalid(field, "must not be empty"));
    }
    check_text(field, text)
}

fn check_text(field: &str, text: &str) -> Result<(), ApiError> {
    if text.contains(char::is_control) {
        return Err(ApiError::field_invalid(field, "must not have control characters"));
    }
    check_limit(field, MAX_TEXT_BYTES, text.len())
}

fn check_limit(field: &str, limit: usize, actual: usize) -> Result<(), ApiError> {
    if actual > limit { Err(ApiError::too_large(field, limit, actual)) } else { Ok(()) }
}
