//! Tests how identity providers are stored and found.

use conclave_oidc::guard::with_guard;
use conclave_proto::v1::{self, ErrorReason};
use conclave_types::FeatureLevel;
use jsonwebtoken::{Algorithm, EncodingKey, Header};
use serde_json::json;

use super::{DEMO, Scene};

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
        jwks: json!({"keys": [{"kty": "OKP", "crv": "Ed25519", "x": PUBLIC_KEY}]}).to_string(),
        rules: vec![v1::IdentityRule::default()],
        ..Default::default()
    }
}

async fn put(scene: &mut Scene, settings: v1::IdentityProvider) -> Result<(), ErrorReason> {
    let request = v1::PutIdentityProviderRequest { name: settings.name.clone(), identity_provider: Some(settings) };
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
async fn guard_is_stored_once_and_not_listed() {
    let mut scene = Scene::new();
    for sent in [settings(), with_guard(settings())] {
        put(&mut scene, sent).await.unwrap();
        assert_eq!(scene.table.access.provider(ISSUER, "app").unwrap().2.rules.len(), 2);
        let request = v1::ListIdentityProvidersRequest { parent: DEMO.into() };
        assert_eq!(scene.call(&scene.operator(), request).await.unwrap().identity_providers, [settings()]);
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
