//! Tests that a token grants exactly its claims, and that forged or malformed tokens are rejected.

use std::collections::BTreeMap;

use serde_json::json;

use super::*;
use crate::claims::{GrantedPath, MessagingRights, PathRights, QueueRights, Queues, RoomRights};

const NOW: Timestamp = Timestamp(1_700_000_000_000);
const HOUR: Duration = Duration::from_secs(3_600);

struct Keys(BTreeMap<String, TokenKey>);

impl KeyLookup for Keys {
    fn key(&self, kid: &str) -> Option<TokenKey> {
        self.0.get(kid).cloned()
    }
}

fn key(kid: &str, project: &str, byte: u8) -> TokenKey {
    TokenKey { kid: kid.into(), project: project.parse().expect("a project"), secret: Arc::new([byte; 32]) }
}

fn keys() -> Keys {
    let all = [key("first", "acme", 1), key("other", "umbrella", 2)];
    Keys(all.into_iter().map(|key| (key.kid.clone(), key)).collect())
}

fn spec() -> NewTokenContents {
    NewTokenContents {
        participant: "ada".parse().expect("a participant"),
        role: Role::User,
        rooms: AccessibleRooms::One("lab".parse().expect("a room")),
        rights: Rights {
            admin: false,
            rooms: RoomRights { read: true, write: true, list: false },
            queues: QueueRights {
                submit: Queues::None,
                signal: Queues::None,
                list_only: Queues::None,
                send: Queues::All,
                receive: Queues::None,
                read: Queues::None,
                list: true,
            },
            messaging: MessagingRights { broadcast: false, list: true, send: true, read: false },
            sync: PathRights::Paths(vec![GrantedPath { pattern: "notes/*".into(), read_only: true }]),
            state: PathRights::Paths(vec![GrantedPath { pattern: "locks/*".into(), read_only: false }]),
            ..Rights::from_scopes(&["files.read=in/*", "calls.call=math", "calls.serve", "secrets=db/*", "keys"])
                .expect("scopes")
        },
        lifetime: HOUR,
    }
}

fn bad_claim(token: &str) -> String {
    match verify(token, &keys(), NOW) {
        Err(TokenError::BadClaim { claim, .. }) => claim,
        other => panic!("{other:?}"),
    }
}

/// Signs any claims with any header, as a forger or another library would.
fn sign(header: &Header, claims: &Value, secret: &[u8]) -> String {
    jsonwebtoken::encode(header, claims, &EncodingKey::from_secret(secret).unwrap()).expect("it signs")
}

fn hs256(claims: &Value) -> String {
    sign(&Header::new(Algorithm::HS256), claims, &[1; 32])
}

fn claims_without_grants() -> Value {
    json!({"name": "ada", "sub": "acme", "kid": "first", "exp": NOW.0 / 1_000 + 60, "grants": []})
}

fn changed(key: &str, value: Value) -> Value {
    let mut claims = claims_without_grants();
    claims[key] = value;
    claims
}

#[test]
fn minted_token_has_the_requested_claims() {
    for spec in [
        spec(),
        NewTokenContents { rooms: AccessibleRooms::All, rights: Rights::admin(), ..spec() },
        NewTokenContents { rights: Rights::default(), ..spec() },
        NewTokenContents { rights: Rights { state: PathRights::All, ..Rights::default() }, ..spec() },
        NewTokenContents { role: Role::Agent, ..spec() },
        NewTokenContents { role: Role::Tool, rights: Rights { sync: PathRights::All, ..Rights::default() }, ..spec() },
    ] {
        let claims = verify(&mint(&key("first", "acme", 1), &spec, NOW), &keys(), NOW).expect("a valid token");
        assert_eq!((claims.participant, claims.role), (spec.participant, spec.role));
        assert_eq!((claims.rooms, claims.rights), (spec.rooms, spec.rights));
        assert_eq!((claims.project.as_str(), claims.expires), ("acme", NOW.plus_ms(3_600_000)));
    }
}

#[test]
fn token_created_by_another_library_is_accepted() {
    let mut claims = changed(
        "grants",
        json!([
            {"name": "room", "scope": "lab"},
            {"name": "role", "scope": "agent"},
            {"name": "api", "scope": {"queues": {"send": ["jobs"]}, "messaging": {}}},
        ]),
    );
    claims["team"] = json!("research");
    claims["aud"] = json!("anybody");
    let claims = verify(&hs256(&claims), &keys(), NOW).expect("a valid token");
    assert!(claims.may_send_to_queue(&"jobs".parse().expect("a queue")) && !claims.may_list_queues());
    assert!(!claims.may_send_to_queue(&"more".parse().expect("a queue")) && !claims.may_read_rooms());
    assert!(claims.may_broadcast() && claims.may_list_participants());
    assert!(claims.may_send_messages() && claims.may_read_messages());
    assert!(!claims.may_open_document(&"notes/a".parse().expect("a path")));
    assert_eq!(claims.role, Role::Agent);
}

#[test]
fn token_without_grants_has_no_rights() {
    let claims = verify(&hs256(&claims_without_grants()), &keys(), NOW).expect("a valid token");
    assert_eq!((claims.rooms, claims.rights, claims.role), (AccessibleRooms::All, Rights::default(), Role::User));
}

fn verify_with_api_scope(scope: Value) -> Result<Claims, TokenError> {
    verify(&hs256(&changed("grants", json!([{"name": "api", "scope": scope}]))), &keys(), NOW)
}

#[test]
fn token_with_a_state_section_grants_only_its_paths() {
    let scope = json!({"state": {"paths": [{"path": "config/*", "read_only": true}, {"path": "locks/*"}]}});
    let claims = verify_with_api_scope(scope).expect("a valid token");
    for (key, expected) in [("config/a", (true, false)), ("locks/a", (true, true)), ("other", (false, false))] {
        let key = key.parse().expect("a key");
        assert_eq!((claims.may_read_state_entry(&key), claims.may_write_state_entry(&key)), expected, "{key}");
    }
    assert!(claims.may_read_state_entries_with_prefix(&"config/".parse().expect("a prefix")));
    assert!(!claims.may_read_state_entries_with_prefix(&"".parse().expect("a prefix")));
    assert!(!claims.may_open_any_document());
}

#[test]
fn token_with_only_the_sections_of_version_0_1_0_grants_no_state() {
    let scope = json!({"rooms": {"write": true}, "queues": {}, "messaging": {}, "sync": {}});
    let claims = verify_with_api_scope(scope).expect("a valid token");
    assert!(claims.may_open_any_document() && !claims.may_read_any_state_entry());
}

#[test]
fn token_with_a_misspelled_or_malformed_state_section_is_rejected() {
    for section in [
        json!({"path": [{"path": "locks/*"}]}),
        json!({"keys": ["locks/*"]}),
        json!({"read_only": true}),
        json!({"paths": ["locks/*"]}),
        json!({"paths": [{"read_only": true}]}),
        json!([{"path": "locks/*"}]),
        json!([]),
        json!({"paths": [{"path": "locks/*", "readonly": true}]}),
        json!(true),
    ] {
        let error = verify_with_api_scope(json!({"state": section})).expect_err("an invalid section");
        assert_eq!(ApiError::from(error).reason, ErrorReason::TokenInvalid, "{section}");
    }
}

#[test]
fn token_expires_at_its_exp_claim() {
    let token = mint(&key("first", "acme", 1), &spec(), NOW);
    assert!(verify(&token, &keys(), NOW.plus_ms(3_599_999)).is_ok());
    assert_eq!(verify(&token, &keys(), NOW.plus_ms(3_600_000)), Err(TokenError::Expired));
}

#[test]
fn exp_claim_is_required_and_nbf_claim_is_enforced() {
    let mut endless = claims_without_grants();
    endless.as_object_mut().expect("an object").remove("exp");
    assert_eq!(bad_claim(&hs256(&endless)), "exp");
    assert_eq!(bad_claim(&hs256(&changed("exp", json!("soon")))), "exp");
    let mut early = changed("exp", json!(NOW.0 / 1_000 + 600));
    early["nbf"] = json!(NOW.0 / 1_000 + 61);
    let early = hs256(&early);
    assert_eq!(bad_claim(&early), "nbf");
    assert!(verify(&early, &keys(), NOW.plus_ms(1_000)).is_ok(), "a minute of leeway");
    // An `exp` beyond the representable range must not overflow.
    assert!(verify(&hs256(&changed("exp", json!(u64::MAX))), &keys(), NOW).is_ok());
}

#[test]
fn exp_and_nbf_claims_with_fractional_seconds_are_accepted() {
    // An expiry time with a fraction of a second, as Python's `time.time() + 60` produces, must be accepted.
    let mut claims = changed("exp", json!(1_700_000_060.25));
    claims["nbf"] = json!(1_699_999_999.75);
    let token = hs256(&claims);
    assert_eq!(verify(&token, &keys(), NOW).expect("a valid token").expires, NOW.plus_ms(60_250));
    assert_eq!(verify(&token, &keys(), NOW.plus_ms(60_250)), Err(TokenError::Expired));
    let minted = mint(&key("first", "acme", 1), &spec(), NOW.plus_ms(1));
    let claims: Value = jsonwebtoken::dangerous::insecure_decode_claims(&minted).expect("claims");
    assert_eq!(claims["exp"], json!(1_700_003_601));
}

#[test]
fn token_with_any_version_claim_is_accepted() {
    for version in [json!(2), json!(null), json!("1.0")] {
        assert!(verify(&hs256(&changed("version", version)), &keys(), NOW).is_ok());
    }
}

/// A key lookup that returns the usual test keys and expects the audience "conclave".
struct KeyLookupExpectingAudience;

impl KeyLookup for KeyLookupExpectingAudience {
    fn key(&self, kid: &str) -> Option<TokenKey> {
        keys().key(kid)
    }

    fn audience(&self) -> Option<&str> {
        Some("conclave")
    }
}

#[test]
fn wrong_audience_is_rejected_if_an_audience_is_configured() {
    let verified = |audience: Value| verify(&hs256(&changed("aud", audience)), &KeyLookupExpectingAudience, NOW);
    for ours in [json!("conclave"), json!(["other", "conclave"])] {
        assert!(verified(ours).is_ok());
    }
    for foreign in [json!("other"), json!(["other"])] {
        assert_eq!(verified(foreign), Err(TokenError::Invalid));
    }
    assert!(
        verify(&hs256(&claims_without_grants()), &KeyLookupExpectingAudience, NOW).is_ok(),
        "a token without an audience"
    );
    assert!(verify(&hs256(&changed("aud", json!("other"))), &keys(), NOW).is_ok(), "a cluster without a name");
}

#[test]
fn empty_token_is_reported_as_missing() {
    assert_eq!(verify("", &keys(), NOW), Err(TokenError::Missing));
}

#[test]
fn token_with_an_algorithm_other_than_hs256_is_rejected() {
    let claims = claims_without_grants();
    for algorithm in [Algorithm::HS384, Algorithm::HS512] {
        let token = sign(&Header::new(algorithm), &claims, &[1; 32]);
        assert_eq!(verify(&token, &keys(), NOW), Err(TokenError::Invalid), "{algorithm:?}");
    }
    let [header, body, signature] = parts(&hs256(&claims));
    // Tokens with the header {"alg":"none"} must be rejected. Try three spellings of that header, each with and without
    // a signature.
    for none in ["eyJhbGciOiJub25lIn0", "eyJhbGciOiJOb25lIn0", "eyJ0eXAiOiJKV1QiLCJhbGciOiJub25lIn0"] {
        for token in [format!("{none}.{body}."), format!("{none}.{body}.{signature}"), format!("{none}.{body}")] {
            assert_eq!(verify(&token, &keys(), NOW), Err(TokenError::Invalid));
        }
    }
    assert_eq!(verify(&format!("{header}.{body}."), &keys(), NOW), Err(TokenError::Invalid));
}

fn parts(token: &str) -> [String; 3] {
    let parts: Vec<String> = token.split('.').map(str::to_owned).collect();
    parts.try_into().expect("three parts")
}

#[test]
fn token_signed_with_another_projects_key_is_rejected() {
    let other = Header { kid: Some("other".into()), ..Header::new(Algorithm::HS256) };
    let mut claims = claims_without_grants();
    claims.as_object_mut().expect("an object").remove("kid");
    assert_eq!(bad_claim(&sign(&other, &claims, &[2; 32])), "sub");
    // A token whose header and claims name different keys is rejected, even though it is correctly signed with the
    // header's key.
    let header = Header { kid: Some("first".into()), ..Header::new(Algorithm::HS256) };
    let token = sign(&header, &changed("kid", json!("other")), &[1; 32]);
    assert_eq!(verify(&token, &keys(), NOW), Err(TokenError::Invalid));
    let unknown = changed("kid", json!("nobody"));
    assert_eq!(verify(&hs256(&unknown), &keys(), NOW), Err(TokenError::Invalid));
    assert_eq!(
        verify(&sign(&Header::default(), &claims_without_grants(), &[9; 32]), &keys(), NOW),
        Err(TokenError::Invalid)
    );
}

#[test]
fn token_with_a_crit_header_is_rejected() {
    let header = Header { crit: Some(vec!["exp".into()]), ..Header::new(Algorithm::HS256) };
    assert_eq!(verify(&sign(&header, &claims_without_grants(), &[1; 32]), &keys(), NOW), Err(TokenError::Invalid));
}

#[test]
fn duplicate_or_malformed_grants_are_rejected() {
    let room = json!({"name": "room", "scope": "lab"});
    let api = json!({"name": "api", "scope": {}});
    let role = json!({"name": "role", "scope": "tool"});
    for grants in [
        json!([room, room]),
        json!([api, api]),
        json!([role, role]),
        json!([{"name": "role", "scope": "chief"}]),
        json!([{"name": "role", "scope": 7}]),
        json!([{"name": "role"}]),
        json!([{"name": "api", "scope": {"messaging": {"send": "yes"}}}]),
        json!([{"name": "api", "scope": {"sync": {"paths": ["notes"]}}}]),
        json!([{"name": "api", "scope": {"sync": {"paths": [{"read_only": true}]}}}]),
        json!([{"name": "room", "scope": "NOT A ROOM"}]),
        json!([{"name": "room", "scope": 7}]),
        json!([{"name": "room"}]),
        json!([{"name": "api", "scope": {"queues": {"send": "jobs"}}}]),
        json!([{"name": "api", "scope": {"queues": {"send": ["a/b"]}}}]),
        json!([{"name": "api", "scope": "all"}]),
        json!("all"),
    ] {
        assert!(
            bad_claim(&hs256(&changed("grants", grants.clone())))
                .starts_with(grants[0]["name"].as_str().unwrap_or("grants")),
            "{grants}"
        );
    }
    for name in ["", "a/b", "a\nb"] {
        assert_eq!(bad_claim(&hs256(&changed("name", json!(name)))), "name");
    }
}

#[test]
fn modified_or_truncated_token_is_rejected() {
    let token = mint(&key("first", "acme", 1), &spec(), NOW);
    for at in 1..token.len() {
        assert_eq!(verify(&token[..at], &keys(), NOW), Err(TokenError::Invalid), "cut at {at}");
    }
    for at in 0..token.len() {
        for bit in 0..7 {
            let mut bytes = token.clone().into_bytes();
            bytes[at] ^= 1 << bit;
            let changed = String::from_utf8(bytes).expect("still ASCII");
            assert_eq!(verify(&changed, &keys(), NOW), Err(TokenError::Invalid), "bit {bit} of byte {at}");
        }
    }
    assert_eq!(verify(&"x".repeat(MAX_TOKEN_BYTES + 1), &keys(), NOW), Err(TokenError::Invalid));
}

#[test]
fn debug_output_of_a_signing_key_omits_the_secret() {
    assert!(!format!("{:?}", key("first", "acme", 77)).contains("77"));
}

const KEY_KINDS: [KeyKind; 4] = [KeyKind::BuiltIn, KeyKind::ApiKey, KeyKind::Operator, KeyKind::MeshAgent];

/// A key lookup that returns the usual test keys, all of one kind.
struct KeysOfKind(KeyKind);

impl KeyLookup for KeysOfKind {
    fn key(&self, kid: &str) -> Option<TokenKey> {
        keys().key(kid)
    }

    fn kind(&self, _kid: &str) -> KeyKind {
        self.0
    }
}

fn verify_grants(kind: KeyKind, grants: Value) -> Result<Claims, TokenError> {
    verify(&hs256(&changed("grants", grants)), &KeysOfKind(kind), NOW)
}

#[test]
fn admin_section_grants_nothing_if_switched_off_or_written_for_meshagent() {
    for kind in KEY_KINDS {
        for (admin, is_on) in [(json!({}), true), (json!({"config": true}), true), (json!({"config": false}), false)] {
            let api = json!({"admin": admin, "sync": {"paths": [{"path": "a", "read_only": true}]}});
            let claims = verify_grants(kind, json!([{"name": "api", "scope": api}])).expect("a valid token");
            let reader = Rights::from_scopes(&["sync.read=a"]).expect("a scope");
            let expected = Rights { admin: is_on && matches!(kind, KeyKind::BuiltIn | KeyKind::ApiKey), ..reader };
            assert_eq!(claims.rights, expected, "{kind:?}: {api}");
        }
    }
}

#[test]
fn minted_admin_token_keeps_its_rights_under_every_kind_of_key() {
    let token = mint(&key("first", "acme", 1), &NewTokenContents { rights: Rights::owner(), ..spec() }, NOW);
    for kind in KEY_KINDS {
        assert_eq!(verify(&token, &KeysOfKind(kind), NOW).expect("a valid token").rights, Rights::owner());
    }
}

#[test]
fn unknown_field_in_a_known_section_is_refused_and_named() {
    for (api, field) in [
        (json!({"sync": {"paths": [{"path": "n/*", "readOnly": true}]}}), "api.sync.paths[0].readOnly"),
        (json!({"sync": {"path": "n/*"}}), "api.sync.path"),
        (json!({"sync": {"read_only": true}}), "api.sync.read_only"),
        (json!({"queues": {"recieve": []}}), "api.queues.recieve"),
        (json!({"messaging": {"Send": false}}), "api.messaging.Send"),
        (json!({"rooms": {"names": ["lab"]}}), "api.rooms.names"),
        (json!({"admin": {"enabled": false}}), "api.admin.enabled"),
        (json!({"agents": {"toolkits": []}}), "api.agents.toolkits"),
        (json!({"keys": {"create": false}}), "api.keys.create"),
    ] {
        for kind in KEY_KINDS {
            let error = ApiError::from(verify_grants(kind, json!([{"name": "api", "scope": api}])).expect_err(field));
            assert_eq!(error.reason, ErrorReason::TokenInvalid);
            assert!(error.message.contains(field), "{}", error.message);
        }
    }
}

#[test]
fn unknown_grant_is_refused_unless_a_room_grant_limits_the_token() {
    for kind in KEY_KINDS {
        for name in ["rooms", "Room", "site", "tunnel_ports"] {
            let unknown = json!({"name": name, "scope": "lab"});
            assert_eq!(verify_grants(kind, json!([unknown])), Err(TokenError::UnknownGrant(name.into())));
            let limited = verify_grants(kind, json!([unknown, {"name": "room", "scope": "lab"}]));
            assert_eq!(limited.expect("a valid token").rooms, spec().rooms);
        }
    }
}

#[test]
fn fields_and_sections_that_only_meshagent_uses_are_accepted() {
    let api = json!({
        "agents": {"register_agent": false, "register_private_toolkit": false, "call": false, "use_agents": false},
        "secrets": {"request_oauth_token": [{"endpoint": "https://id.test", "client_id": "app"}]},
        "storage": {"files": {}},
        "containers": {"logs": false},
    });
    for kind in KEY_KINDS {
        let claims = verify_grants(kind, json!([{"name": "api", "scope": api}])).expect("a valid token");
        assert_eq!(claims.rights.to_scopes(), ["calls.serve", "calls.call"]);
    }
}
