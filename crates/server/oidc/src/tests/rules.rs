//! Tests of the mapping from a token's claims to a participant and its rights.

use conclave_auth::{AccessibleRooms, Claims, Rights, Role};
use conclave_proto::v1::ErrorReason::{ScopeMissing, TokenInvalid};
use conclave_proto::v1::{ClaimCondition, IdentityRule};
use conclave_types::Timestamp;
use serde_json::json;

use super::provider::{NOW_SECONDS, TestProvider};

fn condition(claim: &str, value: &str) -> ClaimCondition {
    ClaimCondition { claim: claim.into(), value: value.into() }
}

#[tokio::test]
async fn first_matching_rule_decides_room_role_and_rights() {
    let mut provider = TestProvider::start().await;
    provider.settings.participant_prefix = "sso:".into();
    provider.settings.rules = vec![
        IdentityRule {
            conditions: vec![condition("groups", "bots"), condition("tier", "gold")],
            room_claim: "team".into(),
            role: "agent".into(),
            scopes: vec!["queues.send".into()],
            ..Default::default()
        },
        IdentityRule { room: "lobby".into(), ..Default::default() },
    ];
    let expected = Claims {
        project: "acme".parse().unwrap(),
        participant: "sso:ada".parse().unwrap(),
        role: Role::Agent,
        rooms: AccessibleRooms::One("red".parse().unwrap()),
        rights: Rights::from_scopes(&["queues.send"]).unwrap(),
        expires: Timestamp((NOW_SECONDS + 1) * 1000),
        makers: Vec::new(),
        issued_for: None,
    };
    let token = |tier: &str, team: Option<&str>| provider.token(json!({"groups": "bots", "tier": tier, "team": team}));
    assert_eq!(provider.verify(&token("gold", Some("red"))).await.unwrap(), expected);
    let lobby = AccessibleRooms::One("lobby".parse().unwrap());
    let guest = Claims { role: Role::User, rooms: lobby, rights: Rights::default(), ..expected };
    for token in [token("iron", Some("red")), token("gold", Some("Not A Room")), token("gold", None)] {
        assert_eq!(provider.verify(&token).await.unwrap(), guest);
    }
}

#[tokio::test]
async fn claim_condition_matches_a_string_a_list_element_a_word_of_the_scope_or_a_nested_claim() {
    let mut provider = TestProvider::start().await;
    let rows = [
        ("groups", "a", json!({"groups": ["b", "a"]}), None),
        ("groups", "a", json!({"groups": "a b"}), Some(ScopeMissing)),
        ("groups", "a", json!({}), Some(ScopeMissing)),
        ("scope", "a", json!({"scope": "b a"}), None),
        ("scope", "a", json!({"scope": "ab"}), Some(ScopeMissing)),
        ("scp", "a", json!({"scp": "a b"}), None),
        ("scp", "a", json!({"scp": ["a"]}), None),
        ("realm.app.roles", "a", json!({"realm": {"app": {"roles": ["a"]}}}), None),
        ("realm.roles", "a", json!({"realm.roles": "b", "realm": {"roles": "a"}}), Some(ScopeMissing)),
        ("https://app.example/roles", "a", json!({"https://app.example/roles": ["a"]}), None),
        ("staff", "true", json!({"staff": true}), None),
        ("staff", "true", json!({"staff": false}), Some(ScopeMissing)),
        ("/a.b/c", "a", json!({"a.b": {"c": "a"}}), None),
        ("/a~1b~0/c~1/0", "a", json!({"a/b~": {"c/": ["a"]}}), None),
        ("/", "a", json!({}), Some(ScopeMissing)),
        ("email", "a", json!({"email": "a", "email_verified": "true"}), None),
        ("email", "a", json!({"email": "a", "email_verified": false}), Some(ScopeMissing)),
        ("email", "a", json!({"email": "a"}), Some(ScopeMissing)),
        ("/email", "a", json!({"email": "a"}), Some(ScopeMissing)),
        ("level", "3", json!({"level": 3}), None),
    ];
    for (claim, value, claims, expected) in rows {
        provider.settings.rules[0].conditions = vec![condition(claim, value)];
        assert_eq!(provider.refusal(&provider.token(claims.clone())).await, expected, "{claim} in {claims}");
    }
}

#[tokio::test]
async fn token_that_matches_no_rule_is_told_which_claims_it_lacks() {
    let mut provider = TestProvider::start().await;
    let conditions = vec![condition("realm.roles", "staff")];
    provider.settings.rules = vec![
        IdentityRule { conditions: conditions.clone(), room_claim: "team".into(), ..Default::default() },
        IdentityRule { conditions, ..Default::default() },
    ];
    let rows = [
        (json!({}), "its provider, and has no claim realm.roles or team"),
        (json!({"team": "red"}), "its provider, and has no claim realm.roles"),
        (json!({"team": "red", "realm": {"roles": ["guest"]}}), "its provider"),
    ];
    for (claims, end) in rows {
        let error = provider.verify(&provider.token(claims)).await.unwrap_err();
        assert!(error.reason == ScopeMissing && error.message.ends_with(end), "{error}");
    }
}

#[tokio::test]
async fn participant_claim_must_be_a_valid_name_and_an_email_must_be_verified() {
    let mut provider = TestProvider::start().await;
    provider.settings.participant_prefix = "sso:".into();
    let rows = [
        ("", json!({"sub": null}), "its claim sub"),
        ("", json!({"sub": ""}), "its claim sub"),
        ("", json!({"sub": "a\nb"}), "not a valid participant name"),
        ("name", json!({"name": "a/b"}), "not a valid participant name"),
        ("/email", json!({"email": "ada@example.com"}), "not verified"),
        ("email", json!({"email": "ada@example.com"}), "not verified"),
        ("email", json!({"email": "ada@example.com", "email_verified": false}), "not verified"),
    ];
    for (claim, claims, cause) in rows {
        provider.settings.participant_claim = claim.into();
        let error = provider.verify(&provider.token(claims)).await.unwrap_err();
        assert!(error.reason == TokenInvalid && error.message.contains(cause), "{error}");
    }
    let verified = provider.token(json!({"email": "ada@example.com", "email_verified": true}));
    assert_eq!(provider.verify(&verified).await.unwrap().participant.as_str(), "sso:ada@example.com");
}

#[tokio::test]
async fn subject_is_escaped_only_if_it_has_a_slash_or_an_escaped_one() {
    let provider = TestProvider::start().await;
    for (subject, name) in [("a/b/c", "a%2Fb%2Fc"), ("a/b%2Fc", "a%2Fb%252Fc"), ("a%2Fb", "a%252Fb"), ("100%", "100%")]
    {
        let claims = provider.verify(&provider.token(json!({"sub": subject}))).await.unwrap();
        assert_eq!(claims.participant.as_str(), name);
    }
}
