//! Reads the settings that releases 0.3.0 and 0.4.0 stored, and that their command lines send.
//!
//! Those releases put a **guard** before the rules of settings that need feature level 3: a rule that matches every
//! token and has an unknown role.

use conclave_auth::Rank;
use conclave_proto::v1::{IdentityProvider, IdentityRule};

use crate::rules::{claims_of_rule, rank_of_rule};

/// Role of the guard. Cluster tables store this text, so it must not change.
pub const GUARD_ROLE: &str = "needs-a-gateway-of-feature-level-3";

/// Returns the first field whose value needs feature level 3.
pub fn field_of_level_3(provider: &IdentityProvider) -> Option<&'static str> {
    let fields = [
        ("audience_claim", !provider.audience_claim.is_empty()),
        ("email_verified_claim", !provider.email_verified_claim.is_empty()),
        ("jwks", !provider.jwks.is_empty()),
        ("client_id", !provider.client_id.is_empty()),
        ("participant_claim", provider.participant_claim.starts_with('/')),
        ("rules", provider.rules.iter().flat_map(claims_of_rule).any(|claim| claim.starts_with('/'))),
        ("rules", provider.rules.iter().any(|rule| rank_of_rule(rule) > Rank::Participant)),
    ];
    fields.into_iter().find_map(|(field, is_new)| is_new.then_some(field))
}

/// Returns the settings as the operator wrote them.
pub fn without_guard(provider: &IdentityProvider) -> IdentityProvider {
    IdentityProvider { rules: configured_rules(provider).to_vec(), ..provider.clone() }
}

/// Returns the rules after the guard. The guard stays in force if an old program has dropped the guarded fields.
pub(crate) fn configured_rules(provider: &IdentityProvider) -> &[IdentityRule] {
    match provider.rules.as_slice() {
        [first, rest @ ..] if first.role == GUARD_ROLE && field_of_level_3(provider).is_some() => rest,
        rules => rules,
    }
}
