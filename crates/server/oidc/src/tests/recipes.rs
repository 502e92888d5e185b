//! Runs the recipes of `docs/identity-providers.md` against mock tokens with each provider's documented claims.

use conclave_auth::Rights;
use conclave_proto::v1::ErrorReason::{self, ScopeMissing, TokenInvalid};
use conclave_proto::v1::{ClaimCondition, IdentityProvider, IdentityRule};
use serde_json::{Value, json};

use super::provider::{NOW_SECONDS, TestProvider, merged};
use crate::check_settings;

const PAGE: &str = include_str!("../../../../../docs/identity-providers.md");

fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

fn list<T>(value: &Value, convert: fn(&Value) -> T) -> Vec<T> {
    value.as_array().into_iter().flatten().map(convert).collect()
}

fn read_recipe(title: &str, keys: &str) -> IdentityProvider {
    let section = PAGE.split_once(&format!("### {title}")).unwrap().1;
    let block = section.split_once("```toml").unwrap().1.split_once("```").unwrap().0;
    let file: Value = toml::from_str(&block.replace("KEY_SET", keys)).unwrap();
    IdentityProvider {
        issuer: text(&file["issuer"]),
        audience: text(&file["audience"]),
        audience_claim: text(&file["audience_claim"]),
        jwks_uri: text(&file["jwks_uri"]),
        jwks: text(&file["jwks"]),
        participant_claim: text(&file["participant_claim"]),
        participant_prefix: text(&file["participant_prefix"]),
        email_verified_claim: text(&file["email_verified_claim"]),

        rules: list(&file["rules"], |rule| IdentityRule {
            conditions: list(&rule["conditions"], |condition| ClaimCondition {
                claim: text(&condition["claim"]),
                value: text(&condition["value"]),
            }),
            room: text(&rule["room"]),
            room_claim: text(&rule["room_claim"]),
            role: text(&rule["role"]),
            scopes: list(&rule["scopes"], text),
        }),
        ..Default::default()
    }
}

/// Asserts that the recipe admits `claims` as `name`, and that each change of the claims has the given result.
async fn check(title: &str, claims: Value, name: &str, changes: &[(Value, Option<ErrorReason>)]) {
    let mut provider = TestProvider::start().await;
    let jwks = json!({"keys": [provider.key.public()]}).to_string();
    let recipe = read_recipe(title, &jwks);
    check_settings(&recipe).unwrap();
    let rights = Rights::from_scopes(&recipe.rules[0].scopes).unwrap();
    // With the keys in the settings, nothing is fetched from the real provider.
    provider.settings = IdentityProvider { jwks, jwks_uri: String::new(), ..recipe };
    let claims = merged(claims, json!({"exp": NOW_SECONDS + 1}));
    let admitted = provider.verify(&provider.key.sign(&claims)).await.unwrap();
    assert_eq!(admitted.participant.as_str(), name);
    assert_eq!(admitted.rights, rights);
    for (change, expected) in changes {
        let token = provider.key.sign(&merged(claims.clone(), change.clone()));
        assert_eq!(provider.refusal(&token).await, *expected, "{change}");
    }
}

#[tokio::test]
async fn cognito_recipe_reads_the_audience_from_client_id() {
    let claims = json!({
        "iss": "https://cognito-idp.eu-west-1.amazonaws.com/POOL_ID",
        "sub": "u1",
        "client_id": "CLIENT_ID",
        "token_use": "access",
        "cognito:groups": ["staff"],
    });
    let changes = [
        (json!({"client_id": "other", "aud": "CLIENT_ID"}), Some(TokenInvalid)),
        (json!({"cognito:groups": null}), Some(ScopeMissing)),
    ];
    check("Amazon Cognito", claims, "u1", &changes).await;
}

#[tokio::test]
async fn clerk_recipe_reads_the_audience_from_azp() {
    let claims = json!({
        "iss": "https://clerk.example.com",
        "sub": "user_1",
        "azp": "https://app.example.com",
        "sid": "sess_1",
    });
    let changes =
        [(json!({"azp": "https://other.example.com"}), Some(TokenInvalid)), (json!({"azp": null}), Some(TokenInvalid))];
    check("Clerk", claims, "user_1", &changes).await;
}

#[tokio::test]
async fn firebase_recipe_needs_a_verified_address() {
    let claims = json!({
        "iss": "https://securetoken.google.com/PROJECT_ID",
        "sub": "u1",
        "aud": "PROJECT_ID",
        "email": "ada@example.com",
        "email_verified": true,
    });
    let changes = [(json!({"email_verified": false}), Some(ScopeMissing))];
    check("Firebase", claims, "u1", &changes).await;
}

#[tokio::test]
async fn github_recipe_admits_one_repository() {
    let claims = json!({
        "iss": "https://token.actions.githubusercontent.com",
        "sub": "repo:acme/shop:ref:refs/heads/main",
        "aud": "conclave",
        "repository_id": "74",
        "ref": "refs/heads/main",
    });
    let changes = [(json!({"repository_id": "75"}), Some(ScopeMissing))];
    check("GitHub Actions", claims, "repo:acme%2Fshop:ref:refs%2Fheads%2Fmain", &changes).await;
}

#[tokio::test]
async fn google_recipe_accepts_both_issuers() {
    let claims = json!({
        "iss": "https://accounts.google.com",
        "sub": "1",
        "aud": "CLIENT_ID.apps.googleusercontent.com",
        "email": "ada@example.com",
        "email_verified": true,
        "hd": "example.com",
    });
    let changes = [
        (json!({"iss": "accounts.google.com"}), None),
        (json!({"iss": "http://accounts.google.com"}), Some(TokenInvalid)),
        (json!({"hd": null}), Some(ScopeMissing)),
    ];
    check("Google", claims, "ada@example.com", &changes).await;
}

#[tokio::test]
async fn kubernetes_recipe_admits_one_namespace() {
    let claims = json!({
        "iss": "https://kubernetes.default.svc.cluster.local",
        "sub": "system:serviceaccount:shop:worker",
        "aud": ["conclave"],
        "kubernetes.io": {"namespace": "shop", "serviceaccount": {"name": "worker"}},
    });
    let changes = [(json!({"kubernetes.io": {"namespace": "other"}}), Some(ScopeMissing))];
    check("Kubernetes", claims, "system:serviceaccount:shop:worker", &changes).await;
}

#[tokio::test]
async fn entra_recipe_proves_the_address_with_xms_edov() {
    let claims = json!({
        "iss": "https://login.microsoftonline.com/TENANT_ID/v2.0",
        "sub": "u1",
        "aud": "CLIENT_ID",
        "email": "ada@example.com",
        "xms_edov": true,
        "roles": ["staff"],
    });
    let changes = [
        (json!({"xms_edov": false, "email_verified": true}), Some(TokenInvalid)),
        (json!({"xms_edov": null}), Some(TokenInvalid)),
    ];
    check("Microsoft Entra ID", claims, "ada@example.com", &changes).await;
}

#[tokio::test]
async fn supabase_recipe_refuses_anonymous_users() {
    let claims = json!({
        "iss": "https://PROJECT_REF.supabase.co/auth/v1",
        "sub": "u1",
        "aud": "authenticated",
        "role": "authenticated",
        "email": "ada@example.com",
        "is_anonymous": false,
    });
    let changes = [(json!({"is_anonymous": true}), Some(ScopeMissing))];
    check("Supabase", claims, "u1", &changes).await;
}
