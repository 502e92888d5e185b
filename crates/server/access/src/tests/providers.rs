//! Tests how identity providers are stored and found.

use conclave_auth::{AccessibleRooms, NewTokenContents, Rights, Role};
use conclave_oidc::guard::GUARD_ROLE;
use conclave_proto::v1::{self, ErrorReason};
use conclave_types::FeatureLevel;
use jsonwebtoken::{Algorithm, EncodingKey, Header};
use serde_json::json;

use super::{DEMO, Scene};
use crate::{console_token, sign_in, signing_key};

/// The example key of RFC 8037, in PKCS #8.
const PRIVATE_KEY: &str =
    "302e020100300506032b6570042204209d61b19deffd5a60ba844af492ec2cc44449c5697b326919703bac031cae7f60";
const PUBLIC_KEY: &str = "11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo";
const ISSUER: &str = "https://id.invalid";

fn settings() -> v1::IdentityProvider {
    v1::IdentityProvider {
        name: format!("{DEMO}/identityProviders/login"),
        issuer: ISSUER.into(),
        audience: "app".into(),
        audience_claim: "client_id".into(),
        participant_prefix: "sso:".into(),
        jwks: json!({"keys": [{"kty": "OKP", "crv": "Ed25519", "x": PUBLIC_KEY}]}).to_string(),
        rules: vec![v1::IdentityRule::default()],
        ..Default::default()
    }
}

async fn put(scene: &mut Scene, settings: v1::IdentityProvider) -> Result<(), ErrorReason> {
    let request = v1::PutIdentityProviderRequest {
        name: settings.name.clone(),
        identity_provider: Some(settings),
        etag: String::new(),
    };
    scene.call(&scene.operator(), request).await.map(drop)
}

#[tokio::test]
async fn only_new_settings_need_feature_level_3() {
    let mut scene = Scene::new();
    scene.table.feature_level = FeatureLevel(2);
    assert_eq!(put(&mut scene, settings()).await, Err(ErrorReason::NotYetAvailable));
    let released = v1::IdentityProvider { audience_claim: String::new(), jwks: String::new(), ..settings() };
    assert_eq!(put(&mut scene, released).await, Ok(()));
}

#[tokio::test]
async fn guard_of_a_released_command_line_is_not_stored() {
    let mut scene = Scene::new();
    let mut guarded = settings();
    guarded.rules.insert(0, v1::IdentityRule { role: GUARD_ROLE.into(), ..Default::default() });
    for sent in [settings(), guarded] {
        put(&mut scene, sent).await.unwrap();
        assert_eq!(scene.table.access.provider(ISSUER, "app").unwrap().2.rules.len(), 1);
        let request = v1::ListIdentityProvidersRequest { parent: DEMO.into() };
        let listed = scene.call(&scene.operator(), request).await.unwrap().identity_providers;
        assert_eq!(listed, [v1::IdentityProvider { etag: listed[0].etag.clone(), ..settings() }]);
    }
}

#[tokio::test]
async fn provider_is_found_only_by_its_audience_claim() {
    let mut scene = Scene::new();
    put(&mut scene, settings()).await.unwrap();
    let key = EncodingKey::from_ed_der(&hex::decode(PRIVATE_KEY).unwrap());
    let token = |claim: &str| {
        let claims = json!({"iss": ISSUER, "sub": "ada", "exp": 1_800_000_000, claim: "app"});
        jsonwebtoken::encode(&Header::new(Algorithm::EdDSA), &claims, &key).unwrap()
    };
    assert_eq!(scene.refusal(&token("client_id")).await, None);
    let error = scene.verify(&token("aud")).await.unwrap_err();
    assert!(error.reason == ErrorReason::TokenInvalid && error.message.contains("audience_claim"), "{error}");
}

#[tokio::test]
async fn same_subject_of_two_providers_has_two_names_that_survive_a_put() {
    let mut scene = Scene::new();
    let key = EncodingKey::from_ed_der(&hex::decode(PRIVATE_KEY).unwrap());
    let mut names = Vec::new();
    for (id, prefix) in [("staff", ""), ("customers", ""), ("plain", "-"), ("staff", ""), ("plain", "")] {
        let (name, issuer) = (format!("{DEMO}/identityProviders/{id}"), format!("{ISSUER}/{id}"));
        let claims = json!({"iss": issuer, "sub": "1001", "exp": 1_800_000_000, "client_id": "app"});
        let provider = v1::IdentityProvider { name, issuer, participant_prefix: prefix.into(), ..settings() };
        put(&mut scene, provider).await.unwrap();
        let token = jsonwebtoken::encode(&Header::new(Algorithm::EdDSA), &claims, &key).unwrap();
        names.push(scene.call(&token, v1::GetCallerRequest {}).await.unwrap().caller.unwrap().participant);
    }
    assert!(names[0] != names[1] && names[..2].iter().all(|name| name.starts_with("id.invalid-")), "{names:?}");
    assert_eq!(names[2..], ["1001", &names[0], "1001"]);
}

/// Returns settings in which the person with a scope's name gets that scope.
fn with_ranks() -> v1::IdentityProvider {
    let rule = |scope: &str| v1::IdentityRule {
        conditions: vec![v1::ClaimCondition { claim: "sub".into(), value: scope.into() }],
        scopes: vec![scope.into()],
        ..Default::default()
    };
    v1::IdentityProvider {
        client_id: "web".into(),
        participant_prefix: "-".into(),
        rules: ["admin", "project", "operator"].map(rule).into(),
        ..settings()
    }
}

#[tokio::test]
async fn rules_grant_project_and_operator_and_only_operators_change_them() {
    let mut scene = Scene::new();
    put(&mut scene, with_ranks()).await.unwrap();
    let key = EncodingKey::from_ed_der(&hex::decode(PRIVATE_KEY).unwrap());
    for (name, manages, operates) in [("admin", false, false), ("project", true, false), ("operator", true, true)] {
        let claims = json!({"iss": ISSUER, "sub": name, "exp": 1_800_000_000, "client_id": "app"});
        let token = jsonwebtoken::encode(&Header::new(Algorithm::EdDSA), &claims, &key).unwrap();
        let caller = scene.call(&token, v1::GetCallerRequest {}).await.unwrap().caller.unwrap();
        assert_eq!((caller.participant.as_str(), caller.manages_project, caller.operator), (name, manages, operates));
        for (operator, is_allowed) in [(false, manages), (true, operates)] {
            let create = v1::CreateApiKeyRequest { parent: DEMO.into(), operator, ..Default::default() };
            assert_eq!(scene.call(&token, create).await.is_ok(), is_allowed, "{name}");
        }
        let replace = v1::PutIdentityProviderRequest {
            name: settings().name,
            identity_provider: Some(with_ranks()),
            etag: String::new(),
        };
        assert_eq!(scene.call(&token, replace).await.is_ok(), operates, "{name}");
        let delete = v1::DeleteIdentityProviderRequest { name: settings().name, etag: String::new() };
        assert_eq!(scene.call(&token, delete).await.is_ok(), operates, "{name}");
    }
    assert!(Rights::from_scopes(&["project"]).is_err() && Rights::from_scopes(&["operator"]).is_err());
}

#[tokio::test]
async fn keys_of_a_person_end_and_return_with_that_person() {
    let mut scene = Scene::new();
    put(&mut scene, with_ranks()).await.unwrap();
    let key = EncodingKey::from_ed_der(&hex::decode(PRIVATE_KEY).unwrap());
    // An operator's key for the project belongs to the project.
    for (name, operator, ends) in [("project", false, true), ("operator", false, false), ("operator", true, true)] {
        let claims = json!({"iss": ISSUER, "sub": name, "exp": 1_800_000_000, "client_id": "app"});
        let token = jsonwebtoken::encode(&Header::new(Algorithm::EdDSA), &claims, &key).unwrap();
        let create = v1::CreateApiKeyRequest { parent: DEMO.into(), operator, ..Default::default() };
        let made = scene.call(&token, create).await.unwrap().key;
        for keep_made in [true, false] {
            let revoke = v1::RevokeParticipantRequest { parent: DEMO.into(), participant: name.into(), keep_made };
            scene.call(&scene.operator(), revoke).await.unwrap();
            assert_eq!(scene.verify(&made).await.is_err(), ends && !keep_made, "{name}");
        }
        let restore = v1::RestoreParticipantRequest { parent: DEMO.into(), participant: name.into() };
        scene.call(&scene.operator(), restore).await.unwrap();
        scene.verify(&made).await.unwrap();
    }
}

#[tokio::test]
async fn unsafe_sign_in_settings_are_refused() {
    let changes: [fn(&mut v1::IdentityProvider); 6] = [
        |provider| provider.rules[2].conditions.clear(),
        |provider| provider.rules[1].room = "lab".into(),
        |provider| provider.issuer = "https://id.invalid;sandbox".into(),
        |provider| provider.token_origin = "https://*.invalid".into(),
        |provider| provider.sign_in_scope = "email".into(),
        |provider| provider.display_name = std::mem::take(&mut provider.client_id),
    ];
    for change in changes {
        let mut provider = with_ranks();
        change(&mut provider);
        assert_eq!(put(&mut Scene::new(), provider).await, Err(ErrorReason::FieldInvalid));
    }
}

#[tokio::test]
async fn only_providers_with_a_client_id_are_public_and_their_rules_are_not() {
    let mut scene = Scene::new();
    put(&mut scene, settings()).await.unwrap();
    assert_eq!(sign_in::settings_json(&scene.table), r#"{"providers":[]}"#);
    put(&mut scene, v1::IdentityProvider { token_origin: "https://t.invalid".into(), ..with_ranks() }).await.unwrap();
    assert_eq!(sign_in::origins(&scene.table), [ISSUER, "https://t.invalid"]);
    let public = sign_in::settings_json(&scene.table);
    assert!(public.contains(r#""token":"access_token""#) && !public.contains("operator"), "{public}");
}

#[tokio::test]
async fn console_token_is_a_named_operator_and_edges_cannot_sign_one() {
    let mut scene = Scene::new();
    let spec = NewTokenContents {
        participant: "dev".parse().unwrap(),
        role: Role::User,
        rooms: AccessibleRooms::All,
        rights: Rights::owner(),
        lifetime: std::time::Duration::from_secs(60),
    };
    let token = console_token(&scene.table, &scene.cluster_token, &"demo".parse().unwrap(), &spec, scene.now);
    let caller = scene.call(&token, v1::GetCallerRequest {}).await.unwrap().caller.unwrap();
    assert!(caller.operator && caller.manages_project && caller.participant == "dev" && caller.project == DEMO);
    assert!(signing_key(&scene.table, &scene.cluster_token, "demo", "cluster.console.demo").is_none());
}
