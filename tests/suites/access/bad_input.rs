//! Sends ProjectService requests with one mistake each, and checks that the error names the field.

use anyhow::{Result, ensure};
use conclave_client::ClientError;
use conclave_proto::methods::Call;
use conclave_proto::v1::ErrorReason::{FieldInvalid, KeyNotFound, NameInvalid, ProjectNotFound, TooLarge};
use conclave_proto::v1::*;
use conclave_tests::claims::within;

use crate::access::fixture::{Fixture, PROJECT, seconds, strings};
use crate::access::signer::Signer;

const DAY_SECONDS: i64 = 86_400;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn invalid_project_request_names_the_field_and_changes_nothing() -> Result<()> {
    within(async {
        let fixture = Fixture::start(1).await?;
        let key = format!("{PROJECT}/apiKeys/{}", Signer::from_key(&fixture.key)?.key_id);
        let provider = fixture.provider()?;
        let tables = [names(&provider), missing(&provider), keys(&key), tokens(), revocations(), providers(&provider)];
        let operator = fixture.raw().await?.with_token(&fixture.operator_token)?;
        let before = fixture.cluster.table().await?;
        let mut failures = Vec::new();
        for (index, case) in tables.into_iter().flatten().enumerate() {
            let method = format!("ProjectService/{}", case.method);
            let error = operator.call(&method, vec![case.request.into()]).await.err().map(ClientError::from);
            let is_expected = error.as_ref().is_some_and(|error| {
                let names_field =
                    case.field.is_none_or(|field| error.metadata.get("field").is_some_and(|named| named == field));
                error.reason == Some(case.reason) && names_field
            });
            if !is_expected {
                failures
                    .push(format!("{index}, {method}: expected {:?} of {:?}, got {error:?}", case.reason, case.field));
            }
        }
        ensure!(failures.is_empty(), "{}", failures.join("\n"));
        let after = fixture.cluster.table().await?;
        ensure!(after.projects == before.projects, "a refused request changed the projects");
        let client = fixture.user(&fixture.key).await?;
        let keys = client.list_api_keys(request!(ListApiKeysRequest { parent: PROJECT })).await?.api_keys;
        ensure!(keys.len() == 1 && keys[0].end_time.is_none(), "a refused request changed the keys: {keys:?}");
        fixture.finish()
    })
    .await
}

struct Case {
    method: &'static str,
    request: Vec<u8>,
    reason: ErrorReason,
    /// The expected metadata `field`; `None` for an error that concerns no field.
    field: Option<&'static str>,
}

fn case<R: Call>(request: R, reason: ErrorReason, field: impl Into<Option<&'static str>>) -> Case {
    Case { method: R::METHOD.name, request: request.encode_to_vec(), reason, field: field.into() }
}

/// Returns one request of each method that has the field `parent`. All other fields are valid.
fn requests_with_parent_field(parent: &str, reason: ErrorReason, field: Option<&'static str>) -> Vec<Case> {
    vec![
        case(request!(CreateApiKeyRequest { parent: parent }), reason, field),
        case(request!(ListApiKeysRequest { parent: parent }), reason, field),
        case(request!(CreateTokenRequest { parent: parent, participant: "ada" }), reason, field),
        case(request!(RevokeTokenRequest { parent: parent, token_id: "ab".repeat(16) }), reason, field),
        case(request!(RestoreTokenRequest { parent: parent, token_id: "ab".repeat(16) }), reason, field),
        case(request!(RevokeParticipantRequest { parent: parent, participant: "ada" }), reason, field),
        case(request!(RestoreParticipantRequest { parent: parent, participant: "ada" }), reason, field),
        case(request!(ListRevocationsRequest { parent: parent }), reason, field),
        case(request!(ListIdentityProvidersRequest { parent: parent }), reason, field),
    ]
}

fn put_provider(name: &str, provider: &IdentityProvider) -> PutIdentityProviderRequest {
    request!(PutIdentityProviderRequest { name: name, identity_provider: provider.clone() })
}

fn names(provider: &IdentityProvider) -> Vec<Case> {
    let mut cases = Vec::new();
    let too_long = format!("projects/{}", "a".repeat(300));
    for name in ["", "acme", "rooms/acme", "projects/", "projects/A B", "projects/acme/more", &too_long] {
        cases.push(case(request!(CreateProjectRequest { name: name }), NameInvalid, "name"));
        cases.extend(requests_with_parent_field(name, NameInvalid, Some("parent")));
    }
    for name in ["", PROJECT, "projects/acme/apiKeys/", "projects/acme/keys/a", "projects/A B/apiKeys/a"] {
        cases.push(case(request!(RotateApiKeyRequest { name: name }), NameInvalid, "name"));
        cases.push(case(request!(RevokeApiKeyRequest { name: name }), NameInvalid, "name"));
    }
    for id in ["", "Office", "a/b", &"a".repeat(64)] {
        let name = &format!("{PROJECT}/identityProviders/{id}");
        cases.push(case(put_provider(name, provider), NameInvalid, "name"));
        cases.push(case(request!(DeleteIdentityProviderRequest { name: name }), NameInvalid, "name"));
    }
    cases
}

fn missing(provider: &IdentityProvider) -> Vec<Case> {
    let provider_name = "projects/missing/identityProviders/office";
    let key = &format!("{PROJECT}/apiKeys/00000000-0000-4000-8000-000000000000");
    let mut cases = requests_with_parent_field("projects/missing", ProjectNotFound, None);
    cases.extend([
        case(put_provider(provider_name, provider), ProjectNotFound, None),
        case(request!(DeleteIdentityProviderRequest { name: provider_name }), ProjectNotFound, None),
        case(request!(RotateApiKeyRequest { name: key }), KeyNotFound, None),
        case(request!(RevokeApiKeyRequest { name: key }), KeyNotFound, None),
    ]);
    cases
}

fn keys(key: &str) -> Vec<Case> {
    let mut cases = vec![
        case(
            request!(CreateApiKeyRequest { parent: PROJECT, display_name: "a".repeat(129) }),
            TooLarge,
            "display_name",
        ),
        case(request!(CreateApiKeyRequest { parent: PROJECT, format: ApiKeyFormat::BuiltIn }), FieldInvalid, "format"),
        case(request!(CreateApiKeyRequest { parent: PROJECT, display_name: "a\nb" }), FieldInvalid, "display_name"),
        case(request!(CreateApiKeyRequest { parent: PROJECT, format: 99 }), FieldInvalid, "format"),
    ];
    for time in [-1, 0, 3_700 * DAY_SECONDS, i64::MAX].map(seconds) {
        cases.push(case(request!(CreateApiKeyRequest { parent: PROJECT, ttl: time }), FieldInvalid, "ttl"));
    }
    for time in [-1, 367 * DAY_SECONDS, i64::MAX].map(seconds) {
        cases.push(case(request!(RotateApiKeyRequest { name: key, overlap: time }), FieldInvalid, "overlap"));
    }
    cases
}

fn tokens() -> Vec<Case> {
    let valid = || request!(CreateTokenRequest { parent: PROJECT, participant: "ada" });
    let with_scopes = |scopes| CreateTokenRequest { scopes, ..valid() };
    let mut cases = vec![
        case(CreateTokenRequest { room: "rooms/a".into(), ..valid() }, NameInvalid, "room"),
        case(CreateTokenRequest { role: "king".into(), ..valid() }, FieldInvalid, "role"),
        case(with_scopes(strings(&["sync"; 65])), TooLarge, "scopes"),
        case(with_scopes(vec![format!("sync={}", "a".repeat(4 << 10))]), TooLarge, "scopes"),
    ];
    for scope in ["", "project", "operator", "queues.send="] {
        cases.push(case(with_scopes(strings(&[scope])), FieldInvalid, "scopes"));
    }
    for time in [-1, 367 * DAY_SECONDS, i64::MAX].map(seconds) {
        cases.push(case(CreateTokenRequest { ttl: Some(time), ..valid() }, FieldInvalid, "ttl"));
    }
    for name in ["", "a/b", "a\nb", &"a".repeat(129)] {
        cases.extend([
            case(request!(CreateTokenRequest { parent: PROJECT, participant: name }), NameInvalid, "participant"),
            case(request!(RevokeParticipantRequest { parent: PROJECT, participant: name }), NameInvalid, "participant"),
            case(
                request!(RestoreParticipantRequest { parent: PROJECT, participant: name }),
                NameInvalid,
                "participant",
            ),
        ]);
    }
    cases
}

fn revocations() -> Vec<Case> {
    let id = &"ab".repeat(16);
    let before_1970 = prost_types::Timestamp { seconds: -1, nanos: 0 };
    let with_invalid_time = request!(RevokeTokenRequest { parent: PROJECT, token_id: id, expire_time: before_1970 });
    vec![
        case(request!(RevokeTokenRequest { parent: PROJECT }), FieldInvalid, "token"),
        case(request!(RevokeTokenRequest { parent: PROJECT, token: "not a token" }), FieldInvalid, "token"),
        case(request!(RevokeTokenRequest { parent: PROJECT, token: "a.b.c", token_id: id }), FieldInvalid, "token"),
        case(request!(RevokeTokenRequest { parent: PROJECT, token_id: "abcd" }), FieldInvalid, "token_id"),
        case(request!(RevokeTokenRequest { parent: PROJECT, token_id: "z".repeat(32) }), FieldInvalid, "token_id"),
        case(with_invalid_time, FieldInvalid, "expire_time"),
    ]
}

fn providers(valid: &IdentityProvider) -> Vec<Case> {
    let name = &format!("{PROJECT}/identityProviders/office");
    let changed = |reason, field: &'static str, change: fn(&mut IdentityProvider)| {
        let mut provider = valid.clone();
        change(&mut provider);
        case(put_provider(name, &provider), reason, field)
    };
    vec![
        case(request!(PutIdentityProviderRequest { name: name }), FieldInvalid, "identity_provider"),
        changed(FieldInvalid, "identity_provider.issuer", |settings| settings.issuer = "not a URL".into()),
        changed(FieldInvalid, "identity_provider.audience", |settings| settings.audience.clear()),
        changed(FieldInvalid, "identity_provider.jwks_uri", |settings| settings.jwks_uri = "not a URL".into()),
        changed(TooLarge, "identity_provider.participant_claim", |settings| {
            settings.participant_claim = "a".repeat(513)
        }),
        changed(FieldInvalid, "identity_provider.participant_prefix", |settings| {
            settings.participant_prefix = "a/".into()
        }),
        changed(FieldInvalid, "identity_provider.rules", |settings| settings.rules.clear()),
        changed(TooLarge, "identity_provider.rules", |settings| settings.rules.resize(65, IdentityRule::default())),
        changed(FieldInvalid, "identity_provider.rules[0].room", |settings| settings.rules[0].room = "A B".into()),
        changed(FieldInvalid, "identity_provider.rules[0].room_claim", |settings| {
            settings.rules[0].room_claim = "\n".into()
        }),
        changed(FieldInvalid, "identity_provider.rules[0].role", |settings| settings.rules[0].role = "king".into()),
        changed(FieldInvalid, "identity_provider.rules[0].scopes", |settings| {
            settings.rules[0].scopes = strings(&["everything"])
        }),
        changed(FieldInvalid, "identity_provider.rules[0].conditions", |settings| {
            settings.rules[0].scopes = strings(&["operator"])
        }),
        changed(FieldInvalid, "identity_provider.rules[0].conditions[0].claim", |settings| {
            settings.rules[0].conditions.push(request!(ClaimCondition { value: "a" }));
        }),
        changed(FieldInvalid, "identity_provider.rules[0].conditions[0].value", |settings| {
            settings.rules[0].conditions.push(request!(ClaimCondition { claim: "a" }));
        }),
    ]
}
