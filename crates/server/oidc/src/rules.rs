//! Maps the claims of a verified token to a participant and its rights, by the provider's rules.

use conclave_auth::{AccessibleRooms, Claims, Rights, Role};
use conclave_proto::status::ApiError;
use conclave_proto::v1::{ClaimCondition, ErrorReason, IdentityProvider, IdentityRule};
use conclave_types::{NameError, ParticipantName, ProjectId, Timestamp};
use serde_json::Value;

use crate::token::{JsonObject, as_list};

/// Converts a provider's token to Conclave's claims, using the provider's first rule that matches the token.
pub fn claims_from_provider_token(
    token: &JsonObject,
    project: &ProjectId,
    provider: &IdentityProvider,
    expires: Timestamp,
) -> Result<Claims, ApiError> {
    let participant = participant(token, provider)?;
    let matching = provider.rules.iter().find_map(|rule| Some((rule, rooms_granted_by_rule(rule, token)?)));
    let (rule, rooms) = matching.ok_or_else(|| ApiError::scope_missing("claims that match a rule of its provider"))?;
    // The rule may name a role or a scope that this gateway does not know, if a gateway of a newer version stored the
    // rule.
    let unknown = || invalid("the provider's rule for this token has a role or scope that this gateway does not know");
    let role = role(rule).ok_or_else(unknown)?;
    let rights = Rights::from_scopes(&rule.scopes).map_err(|_| unknown())?;
    Ok(Claims { project: project.clone(), participant, role, rooms, rights, expires })
}

/// Returns the role that a rule gives, or `None` if the rule names an unknown role.
pub fn role(rule: &IdentityRule) -> Option<Role> {
    if rule.role.is_empty() { Some(Role::default()) } else { rule.role.parse().ok() }
}

fn participant(token: &JsonObject, provider: &IdentityProvider) -> Result<ParticipantName, ApiError> {
    let claim = if provider.participant_claim.is_empty() { "sub" } else { provider.participant_claim.as_str() };
    let name = find_claim(token, claim).and_then(Value::as_str).filter(|name| !name.is_empty());
    let name = name.ok_or_else(|| invalid(format!("the token needs the participant's name in its claim {claim}")))?;
    // Some providers write the claim `email_verified` as the string "true" instead of a boolean. `equals` accepts both.
    if claim == "email" && !token.get("email_verified").is_some_and(|verified| equals(verified, "true")) {
        return Err(invalid("the token's email address is not verified: its claim email_verified must be true"));
    }
    format!("{}{name}", provider.participant_prefix).parse().map_err(|NameError { rule, .. }| {
        invalid(format!("the token's claim {claim} is not a valid participant name: with its prefix, the name {rule}"))
    })
}

/// Returns the rooms to which the rule gives the token access, or `None` if the rule does not match the token.
fn rooms_granted_by_rule(rule: &IdentityRule, token: &JsonObject) -> Option<AccessibleRooms> {
    if !rule.conditions.iter().all(|condition| holds(condition, token)) {
        return None;
    }
    let room = match (rule.room.as_str(), rule.room_claim.as_str()) {
        ("", "") => return Some(AccessibleRooms::All),
        ("", claim) => find_claim(token, claim)?.as_str()?,
        (room, _) => room,
    };
    room.parse().ok().map(AccessibleRooms::One)
}

fn holds(condition: &ClaimCondition, token: &JsonObject) -> bool {
    match (condition.claim.as_str(), find_claim(token, &condition.claim)) {
        (_, None) => false,
        ("scope" | "scp", Some(Value::String(words))) => words.split(' ').any(|word| word == condition.value),
        (_, Some(claim)) => as_list(claim).iter().any(|element| equals(element, &condition.value)),
    }
}

/// Compares a claim with a text. Booleans and numbers compare as JSON writes them.
fn equals(claim: &Value, text: &str) -> bool {
    match claim {
        Value::String(claim) => claim == text,
        Value::Bool(claim) => text.parse::<bool>() == Ok(*claim),
        Value::Number(claim) => claim.to_string().as_str() == text,
        Value::Null | Value::Array(_) | Value::Object(_) => false,
    }
}

/// Returns the claim with exactly this name. If there is none, reads the name as a dotted path such as `a.b`, and
/// returns the nested claim at that path.
fn find_claim<'a>(token: &'a JsonObject, name: &str) -> Option<&'a Value> {
    token.get(name).or_else(|| {
        let (outer, inner) = name.split_once('.')?;
        inner.split('.').try_fold(token.get(outer)?, |claim, part| claim.get(part))
    })
}

fn invalid(message: impl Into<String>) -> ApiError {
    ApiError::new(ErrorReason::TokenInvalid, message)
}
