//! Tests of the validation of a provider's settings. Nothing is fetched.

use conclave_proto::v1::{ClaimCondition, IdentityProvider, IdentityRule};

use crate::check_settings;

type Change = fn(&mut IdentityProvider);

fn valid() -> IdentityProvider {
    let conditions = vec![ClaimCondition { claim: "groups".into(), value: "staff".into() }];
    let rule = IdentityRule { conditions, room: "lobby".into(), scopes: vec!["sync".into()], ..Default::default() };
    let issuer = "https://id.example".into();
    IdentityProvider { issuer, audience: "rooms".into(), rules: vec![rule; 3], ..Default::default() }
}

#[test]
fn issuer_must_be_https_or_on_loopback() {
    let is_valid = |issuer: &str| check_settings(&IdentityProvider { issuer: issuer.into(), ..valid() }).is_ok();
    for issuer in ["https://id.example:8443/realm/", "http://127.0.0.1:9", "http://[::1]:9", "http://localhost"] {
        assert!(is_valid(issuer), "{issuer}");
    }
    let refused = [
        "",
        "id.example",
        "http://id.example",
        "http://localhost.example",
        "http://localhost@id.example",
        "https://user:password@id.example",
        "https://id.example:port",
        "https://id.example/?a",
        "https://id.example/#a",
        "ftp://localhost",
    ];
    for issuer in refused {
        assert!(!is_valid(issuer), "{issuer}");
    }
}

#[test]
fn error_names_the_invalid_field() {
    let rows: [(&str, Change); 17] = [
        (".audience_claim", |provider| provider.audience_claim = "x".repeat(513)),
        (".email_verified_claim", |provider| provider.email_verified_claim = "x".repeat(513)),
        (".issuer", |provider| provider.issuer.clear()),
        (".audience", |provider| provider.audience.clear()),
        (".jwks_uri", |provider| provider.jwks_uri = "http://id.example/keys".into()),
        (".participant_claim", |provider| provider.participant_claim = "x".repeat(513)),
        (".participant_prefix", |provider| provider.participant_prefix = "a/".into()),
        (".rules", |provider| provider.rules.clear()),
        (".rules", |provider| provider.rules.resize(65, IdentityRule::default())),
        (".rules[1].conditions", |provider| provider.rules[1].conditions.resize(17, ClaimCondition::default())),
        (".rules[1].conditions[0].claim", |provider| provider.rules[1].conditions[0].claim.clear()),
        (".rules[1].conditions[0].value", |provider| provider.rules[1].conditions[0].value.clear()),
        (".rules[0].room", |provider| provider.rules[0].room = "rooms/lobby".into()),
        (".rules[0].room_claim", |provider| provider.rules[0].room_claim = "team".into()),
        (".rules[2].role", |provider| provider.rules[2].role = "owner".into()),
        (".rules[2].scopes", |provider| provider.rules[2].scopes.push("operator".into())),
        ("", |provider| {
            let scopes = vec![format!("sync={}", "x".repeat(400))];
            provider.rules = vec![IdentityRule { scopes, ..Default::default() }; 64];
        }),
    ];
    for (field, change) in rows {
        let mut provider = valid();
        change(&mut provider);
        assert_eq!(check_settings(&provider).unwrap_err().metadata["field"], format!("identity_provider{field}"));
    }
}

#[test]
fn key_set_must_hold_public_signing_keys_and_excludes_jwks_uri() {
    for (jwks, jwks_uri, expected) in [
        ("keys.json", "", "jwks must be a JSON object"),
        (r#"{"keys": []}"#, "", "jwks must hold a signing key"),
        (r#"{"keys": [{"d": "AA"}]}"#, "", "jwks must hold only public keys"),
        ("{}", "https://id.example/keys", "jwks_uri must be empty"),
    ] {
        let error =
            check_settings(&IdentityProvider { jwks: jwks.into(), jwks_uri: jwks_uri.into(), ..valid() }).unwrap_err();
        assert!(error.message.contains(expected), "{error}");
    }
}
