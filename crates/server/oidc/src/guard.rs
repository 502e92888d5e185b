//! Keeps gateways of feature level 2 from using settings that they would misread.
//!
//! The cluster's feature level covers only hosts. An old gateway ignores unknown fields and finds no claim at a JSON
//! pointer, so it could accept another audience or key, or skip a narrow rule for a wide one.
//!
//! Such settings are therefore sent and stored with a guard: a first rule that matches every token and has an unknown
//! role. An old gateway refuses to store that rule, and refuses every token that matches it.

use conclave_auth::Rank;
use conclave_proto::v1::{IdentityProvider, IdentityRule};

use crate::rules::{claims_of_rule, rank_of_rule};

/// Role of the guard. Cluster tables store this text, so it must not change.
const GUARD_ROLE: &str = "needs-a-gateway-of-feature-level-3";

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

/// Adds the guard if the settings need it.
pub fn with_guard(mut provider: IdentityProvider) -> IdentityProvider {
    if field_of_level_3(&provider).is_some() {
        provider.rules.insert(0, IdentityRule { role: GUARD_ROLE.into(), ..Default::default() });
    }
    provider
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
