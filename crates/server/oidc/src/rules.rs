//! Maps the claims of a verified token to a participant and its rights, by the provider's rules.

use std::collections::BTreeSet;

use conclave_auth::{AccessibleRooms, Claims, Rank, Rights, Role};
use conclave_proto::status::ApiError;
use conclave_proto::v1::{ClaimCondition, ErrorReason, IdentityProvider, IdentityRule};
use conclave_types::{NameError, ParticipantName, ProjectId, Timestamp};
use serde_json::Value;

use crate::guard::configured_rules;
use crate::names::{escape_subject, is_email, name_claim};
use crate::token::{JsonObject, as_list, find_claim};

/// Maximum number of claims that a refusal names. Its message must fit in a gRPC trailer.
const MAX_NAMED_CLAIMS: usize = 4;

/// Converts a provider's token to Conclave's claims, using the provider's first rule that matches the token.
pub fn claims_from_provider_token(
    token: &JsonObject,
    project: &ProjectId,
    provider: &IdentityProvider,
    expires: Timestamp,
) -> Result<(Claims, Rank), ApiError> {
    let participant = participant(token, provider)?;
    let matching =
        configured_rules(provider).iter().find_map(|rule| Some((rule, rooms_granted_by_rule(rule, token, provider)?)));
    let (rule, rooms) = matching.ok_or_else(|| no_matching_rule(token, provider))?;
    // The rule may name a role or a scope that this gateway does not know, if a gateway of a newer version stored the
    // rule.
    let unknown = || invalid("the provider's rule for this token has a role or scope that this gateway does not know");
    let role = role(rule).ok_or_else(unknown)?;
    let rank = rank_of_rule(rule);
    let rights = match rank {
        Rank::Participant => Rights::from_scopes(&rule.scopes).map_err(|_| unknown())?,
        Rank::Project | Rank::Operator => Rights::owner(),
    };
    Ok((
        Claims {
            project: project.clone(),
            participant,
            role,
            rooms,
            rights,
            expires,
            makers: Vec::new(),
            issued_for: None,
        },
        rank,
    ))
}

/// Returns the authority that a rule gives beyond rooms.
pub fn rank_of_rule(rule: &IdentityRule) -> Rank {
    rule.scopes.iter().filter_map(|scope| rank_of_scope(scope)).max().unwrap_or(Rank::Participant)
}

/// Parses the two scopes that only rules can grant.
pub fn rank_of_scope(scope: &str) -> Option<Rank> {
    match scope {
        "project" => Some(Rank::Project),
        "operator" => Some(Rank::Operator),
        _ => None,
    }
}

/// Returns the role that a rule gives, or `None` if the rule names an unknown role.
pub fn role(rule: &IdentityRule) -> Option<Role> {
    if rule.role.is_empty() { Some(Role::default()) } else { rule.role.parse().ok() }
}

fn participant(token: &JsonObject, provider: &IdentityProvider) -> Result<ParticipantName, ApiError> {
    let claim = name_claim(provider);
    let name = find_claim(token, claim).and_then(Value::as_str).filter(|name| !name.is_empty());
    let name = name.ok_or_else(|| invalid(format!("the token needs the participant's name in its claim {claim}")))?;
    if is_unverified_email(claim, token, provider) {
        let proof = email_verified_claim(provider);
        return Err(invalid(format!(
            "the token's email address is not verified: its claim {proof} must be true; \
             verify the address, or set the provider's email_verified_claim"
        )));
    }
    // Only `sub` is escaped, because the provider assigns it. Users can choose other claims.
    let name = if claim == "sub" { escape_subject(name) } else { name.to_owned() };
    format!("{}{name}", provider.participant_prefix).parse().map_err(|NameError { rule, .. }| {
        invalid(format!("the token's claim {claim} is not a valid participant name: with its prefix, the name {rule}"))
    })
}

/// True if `claim` names the email address and the token does not prove that its user owns the address.
fn is_unverified_email(claim: &str, token: &JsonObject, provider: &IdentityProvider) -> bool {
    // Some providers write the string "true" instead of a boolean. `equals` accepts both.
    is_email(claim) && !find_claim(token, email_verified_claim(provider)).is_some_and(|proof| equals(proof, "true"))
}

fn email_verified_claim(provider: &IdentityProvider) -> &str {
    if provider.email_verified_claim.is_empty() { "email_verified" } else { provider.email_verified_claim.as_str() }
}

/// Returns the names of the claims that a rule reads.
pub fn claims_of_rule(rule: &IdentityRule) -> impl Iterator<Item = &String> {
    rule.conditions.iter().map(|condition| &condition.claim).chain([&rule.room_claim])
}

/// Returns the rooms to which the rule gives the token access, or `None` if the rule does not match the token.
fn rooms_granted_by_rule(
    rule: &IdentityRule,
    token: &JsonObject,
    provider: &IdentityProvider,
) -> Option<AccessibleRooms> {
    if claims_of_rule(rule).any(|claim| is_unverified_email(claim, token, provider)) {
        return None;
    }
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
        ("scope" | "scp" | "/scope" | "/scp", Some(Value::String(words))) => {
            words.split(' ').any(|word| word == condition.value)
        }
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

/// Returns the error for a token that matches no rule. It names absent claims, but no value that a rule expects.
fn no_matching_rule(token: &JsonObject, provider: &IdentityProvider) -> ApiError {
    let claims = configured_rules(provider).iter().flat_map(claims_of_rule).map(String::as_str);
    let absent: BTreeSet<&str> =
        claims.filter(|claim| !claim.is_empty() && find_claim(token, claim).is_none()).collect();
    let named: Vec<&str> = absent.into_iter().take(MAX_NAMED_CLAIMS).collect();
    let mut error = ApiError::scope_missing("claims that match a rule of its provider");
    if !named.is_empty() {
        error.message = format!("{}, and has no claim {}", error.message, named.join(" or "));
    }
    error
}

fn invalid(message: impl Into<String>) -> ApiError {
    ApiError::new(ErrorReason::TokenInvalid, message)
}
