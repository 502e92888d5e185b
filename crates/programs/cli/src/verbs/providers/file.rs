//! Reads and writes the settings of an identity provider, with the field names of `IdentityProvider`.
//!
//! Unknown fields are refused. Otherwise a misspelled `conditions` would be ignored, and its rule would match every
//! token. The values of the fields are checked by the server, not here.

use anyhow::{Context, Result};
use conclave_proto::v1;
use conclave_types::text;
use serde::Deserialize;
use serde_json::{Value, json};

/// Parses text in UTF-8 or UTF-16: as JSON if the text starts with `{`, and otherwise as TOML.
pub fn parse(bytes: &[u8]) -> Result<v1::IdentityProvider> {
    let text = text::decode(bytes)?;
    let provider: Provider = match text.trim_start().starts_with('{') {
        true => serde_json::from_str(&text).context("is not a provider in JSON")?,
        false => toml::from_str(&text).context("is not a provider in TOML")?,
    };
    Ok(v1::IdentityProvider {
        name: provider.name,
        issuer: provider.issuer,
        audience: provider.audience,
        audience_claim: provider.audience_claim,
        jwks_uri: provider.jwks_uri,
        jwks: provider.jwks,
        participant_claim: provider.participant_claim,
        participant_prefix: provider.participant_prefix,
        email_verified_claim: provider.email_verified_claim,
        client_id: provider.client_id,
        display_name: provider.display_name,
        sign_in_scope: provider.sign_in_scope,
        token_origin: provider.token_origin,
        rules: provider.rules.into_iter().map(Rule::into_proto).collect(),
        etag: String::new(),
    })
}

/// Returns the settings in the form that [`parse`] reads.
pub fn to_json(provider: &v1::IdentityProvider) -> Value {
    let condition = |condition: &v1::ClaimCondition| json!({"claim": condition.claim, "value": condition.value});
    let rule = |rule: &v1::IdentityRule| {
        json!({
            "conditions": rule.conditions.iter().map(condition).collect::<Value>(),
            "room": rule.room, "room_claim": rule.room_claim, "role": rule.role, "scopes": rule.scopes,
        })
    };
    let mut settings = json!({
        "name": provider.name, "issuer": provider.issuer, "audience": provider.audience, "jwks_uri": provider.jwks_uri,
        "participant_claim": provider.participant_claim, "participant_prefix": provider.participant_prefix,
        "rules": provider.rules.iter().map(rule).collect::<Value>(),
    });
    // These fields are rare, and appear only if they are set.
    for (field, value) in [
        ("audience_claim", &provider.audience_claim),
        ("email_verified_claim", &provider.email_verified_claim),
        ("jwks", &provider.jwks),
        ("client_id", &provider.client_id),
        ("display_name", &provider.display_name),
        ("sign_in_scope", &provider.sign_in_scope),
        ("token_origin", &provider.token_origin),
    ] {
        if !value.is_empty() {
            settings[field] = json!(value);
        }
    }
    settings
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Provider {
    name: String,
    issuer: String,
    audience: String,
    audience_claim: String,
    jwks_uri: String,
    jwks: String,
    email_verified_claim: String,
    participant_claim: String,
    participant_prefix: String,
    client_id: String,
    display_name: String,
    sign_in_scope: String,
    token_origin: String,
    rules: Vec<Rule>,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Rule {
    conditions: Vec<Condition>,
    room: String,
    room_claim: String,
    role: String,
    scopes: Vec<String>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Condition {
    claim: String,
    value: String,
}

impl Rule {
    fn into_proto(self) -> v1::IdentityRule {
        let Rule { conditions, room, room_claim, role, scopes } = self;
        let conditions = conditions.into_iter().map(|Condition { claim, value }| v1::ClaimCondition { claim, value });
        v1::IdentityRule { conditions: conditions.collect(), room, room_claim, role, scopes }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TOML: &str = "issuer = 'i'\naudience = 'a'\n[[rules]]\nconditions = [{ claim = 'c', value = 'v' }]\n";

    #[test]
    fn documented_settings_parse_and_survive_a_round_trip_through_json() {
        let page = include_str!("../../../../../../docs/identity-providers.md");
        assert!(page.contains("```toml"));
        for block in page.split("```toml").skip(1) {
            let provider = parse(block.split_once("```").unwrap().0.as_bytes()).unwrap();
            assert_eq!(parse(to_json(&provider).to_string().as_bytes()).unwrap(), provider);
        }
    }

    #[test]
    fn toml_and_json_files_with_a_byte_order_mark_parse_to_the_same_provider() {
        let provider = parse(format!("\u{feff}{TOML}").as_bytes()).unwrap();
        assert_eq!(provider.rules[0].conditions, [v1::ClaimCondition { claim: "c".into(), value: "v".into() }]);
        assert_eq!(parse(format!("\u{feff}\n{}", to_json(&provider)).as_bytes()).unwrap(), provider);
    }

    #[test]
    fn error_for_an_unknown_or_repeated_field_names_the_field() {
        for (text, expected) in [
            (TOML.replace("conditions", "condition"), "unknown field `condition`"),
            (TOML.replace("value", "equals"), "unknown field `equals`"),
            (r#"{"jwksUri": ""}"#.to_owned(), "unknown field `jwksUri`"),
            (r#"{"rules": [], "rules": []}"#.to_owned(), "duplicate field `rules`"),
        ] {
            let error = format!("{:#}", parse(text.as_bytes()).unwrap_err());
            assert!(error.contains(expected), "{error}");
        }
    }
}
