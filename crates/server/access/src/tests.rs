//! Tests verification and management together, on a cluster table in memory.

mod etags;
mod makers;
mod providers;
mod quotas;

use std::sync::Arc;

use conclave_cluster::{
    Applied, Bootstrap, ClusterTable, ClusterToken, MetaCommand, Node, NodeState, PlannedGroup, Replica, Secret,
    TokenKey,
};
use conclave_proto::methods::{Call, Kind, METHODS};
use conclave_proto::status::ApiError;
use conclave_proto::time::duration_of_ms;
use conclave_proto::v1::{self, ApiKeyFormat, ErrorReason};
use conclave_types::{ClusterUuid, FeatureLevel, NodeUuid, ReplicaId, Timestamp};
use jsonwebtoken::{EncodingKey, Header};
use prost::Message;
use serde_json::json;

use crate::manage::{Context, plan};
use crate::{Identity, Verified, Verifier};

const DEMO: &str = "projects/demo";

pub(crate) struct Scene {
    table: ClusterTable,
    cluster_token: ClusterToken,
    verifier: Verifier,
    now: Timestamp,
}

impl Scene {
    pub fn new() -> Scene {
        let (node, project) = (NodeUuid([1; 16]), "demo".parse::<conclave_types::ProjectId>().unwrap());
        let bootstrap = Bootstrap {
            cluster: ClusterUuid([2; 16]),
            replication: 1,
            secret: Secret::new([3; 32]),
            nodes: vec![Node { node, address: "host:1".into(), zone: String::new(), state: NodeState::Up, store: 1 }],
            meta_replicas: vec![Replica { replica: ReplicaId(1), node, store: 1 }],
            grouped_shards: None,
            groups: vec![PlannedGroup { nodes: vec![node], preferred_leader: 0 }],
            project: project.clone(),
            token_key: Some(TokenKey {
                kid: "first".parse().unwrap(),
                project,
                secret: Secret::new([4; 32]),
                is_encrypted: false,
            }),
        };
        let founded = conclave_cluster::apply::apply(None, &MetaCommand::Bootstrap(bootstrap.into()));
        let Ok(Applied::Changed(table)) = founded else { panic!("{founded:?}") };
        let cluster_token: ClusterToken = "the token of this test".parse().unwrap();
        Scene {
            table: ClusterTable { feature_level: FeatureLevel::LATEST, ..table },
            verifier: Verifier::new(cluster_token.clone(), None),
            cluster_token,
            now: Timestamp(1_700_000_000_000),
        }
    }

    pub fn operator(&self) -> String {
        crate::operator_token(&self.table, &self.cluster_token, self.now)
    }

    pub async fn verify(&self, credential: &str) -> Result<Arc<Identity>, ApiError> {
        match self.verifier.verify(credential, &self.table, self.now).await? {
            Verified::Caller(identity) => Ok(identity),
            other => panic!("{other:?}"),
        }
    }

    async fn refusal(&self, credential: &str) -> Option<ErrorReason> {
        self.verify(credential).await.err().map(|error| error.reason)
    }

    async fn call<R: Call>(&mut self, credential: &str, request: R) -> Result<R::Response, ErrorReason> {
        let caller = self.verify(credential).await.map_err(|error| error.reason)?;
        let ctx = Context { table: &self.table, cluster_token: &self.cluster_token, caller: &caller, now: self.now };
        let plan = plan(&ctx, &R::METHOD, &request.encode_to_vec()).map_err(|error| error.reason)?;
        if let Some(command) = &plan.command
            && let Applied::Changed(table) = conclave_cluster::apply::apply(Some(&self.table), command).unwrap()
        {
            self.table = table;
        }
        Ok(R::Response::decode(&plan.response[..]).unwrap())
    }

    /// Creates an API key in the project `demo`. Returns its resource name, and the secret text that a caller
    /// authenticates with.
    async fn key(&mut self, request: v1::CreateApiKeyRequest) -> (String, String) {
        let request = v1::CreateApiKeyRequest { parent: DEMO.into(), ..request };
        let created = self.call(&self.operator(), request).await.unwrap();
        (created.api_key.unwrap().name, created.key)
    }

    async fn token(&mut self, signer: &str, participant: &str) -> String {
        let (parent, participant) = (DEMO.into(), participant.into());
        let request =
            v1::CreateTokenRequest { parent, participant, scopes: vec!["admin".into()], ..Default::default() };
        self.call(signer, request).await.unwrap().token
    }
}

#[tokio::test]
async fn token_of_a_container_is_refused_without_a_tether() {
    let scene = Scene::new();
    let key = crate::signing_key(&scene.table, &scene.cluster_token, "demo", "operator").unwrap();
    let sub = conclave_auth::api_key::project_uuid(&key.project).to_string();
    for (role, api) in [("agent", json!({"messaging": {}})), ("tool", json!({"rooms": {}, "files": {}}))] {
        let grants = [("room", json!("lab")), ("role", json!(role)), ("api", api)];
        let grants = grants.map(|(name, scope)| json!({"name": name, "scope": scope}));
        let mut claims = json!({"name": "a", "sub": sub, "version": "0.56.0", "exp": 1_800_000_000, "grants": grants});
        let error = scene.verify(&key.sign(&claims)).await.unwrap_err();
        assert!(error.reason == ErrorReason::TokenInvalid && error.message.contains("pause and resume"), "{error}");
        claims["conclave_tether"] = json!({"room": {"room": "lab", "uid": "1"}});
        assert_eq!(scene.verify(&key.sign(&claims)).await.unwrap().bounds.tethers.len(), 1);
        // Release 0.4.0 made up this tether for such a token.
        let earlier = json!({"room": "lab", "identity": "a", "issued_ms": 0, "api": ""});
        claims["conclave_tether"] = json!({"earlier_service": earlier});
        assert_eq!(scene.refusal(&key.sign(&claims)).await, Some(ErrorReason::TokenInvalid));
    }
}

#[tokio::test]
async fn native_keys_of_every_age_read_sections_strictly() {
    use conclave_proto::internal::v1::ApiKeyRecord;
    use conclave_proto::internal::v1::change_access::Change;

    let mut scene = Scene::new();
    let record = ApiKeyRecord { kid: "a".repeat(32), strict_sections: false, ..Default::default() };
    let change = conclave_cluster::access::ChangeAccess {
        project: "demo".parse().unwrap(),
        now: scene.now,
        change: Change::CreateKey(record.clone()),
    };
    let applied = conclave_cluster::apply::apply(Some(&scene.table), &MetaCommand::ChangeAccess(change.into()));
    let Ok(Applied::Changed(table)) = applied else { panic!("{applied:?}") };
    scene.table = table;
    for kid in [&record.kid, "first", "operator"] {
        let key = crate::signing_key(&scene.table, &scene.cluster_token, "demo", kid).unwrap();
        let grants = json!([{"name": "api", "scope": {"queues": {"send": []}, "rooms": {"read": true}}}]);
        let token = key.sign(&json!({"name": "ada", "sub": "demo", "exp": 1_800_000_000, "grants": grants}));
        assert_eq!(scene.verify(&token).await.unwrap().claims.rights.to_scopes(), ["rooms.read"], "{kid}");
    }
}

#[tokio::test]
async fn cached_credential_is_refused_in_another_cluster() {
    let mut scene = Scene::new();
    let operator = scene.operator();
    assert_eq!(scene.refusal(&operator).await, None);
    scene.table.cluster = ClusterUuid([7; 16]);
    scene.table.secret = Secret::new([7; 32]);
    assert_eq!(scene.refusal(&operator).await, Some(ErrorReason::TokenInvalid));
}

#[tokio::test]
async fn cluster_table_holds_no_api_key_secret_and_the_key_fails_with_another_cluster_token() {
    let mut scene = Scene::new();
    let (_, key) = scene.key(Default::default()).await;
    assert_eq!(scene.refusal(&key).await, None);
    let (stored, secret) = (scene.table.encode(), &key[key.len() - 16..]);
    for form in [secret.as_bytes(), &hex::decode(secret).unwrap()] {
        assert!(!stored.windows(form.len()).any(|part| part == form));
    }
    scene.verifier = Verifier::new("the token of another cluster".parse().unwrap(), None);
    assert_eq!(scene.refusal(&key).await, Some(ErrorReason::TokenInvalid));
}

#[tokio::test]
async fn each_kind_of_revocation_rejects_a_cached_token_but_not_an_unrelated_token() {
    for what in ["key", "token", "participant"] {
        let mut scene = Scene::new();
        let ((name, key), (_, other_key)) = (scene.key(Default::default()).await, scene.key(Default::default()).await);
        let (token, bystander) = (scene.token(&key, "eve").await, scene.token(&other_key, "ada").await);
        assert_eq!(scene.refusal(&token).await, None);
        let credential = name.replace("projects/demo/", "");
        let parent = DEMO.to_owned();
        match what {
            "key" => scene.call(&other_key, v1::RevokeApiKeyRequest { name, keep_made: false }).await.map(drop),
            "token" => {
                let request = v1::RevokeTokenRequest { parent, token: token.clone(), ..Default::default() };
                scene.call(&key, request).await.map(drop)
            }
            _ => scene
                .call(&key, v1::RevokeParticipantRequest { parent, participant: "eve".into(), keep_made: false })
                .await
                .map(drop),
        }
        .unwrap();
        let expected = ApiError::token_revoked(what).with("project", "demo").with("participant", "eve");
        assert_eq!(scene.verify(&token).await.unwrap_err(), expected.with("credential", credential));
        assert_eq!(scene.refusal(&bystander).await, None, "{what}");
    }
}

#[tokio::test]
async fn rotated_key_and_its_cached_token_are_refused_once_the_overlap_period_ends() {
    let mut scene = Scene::new();
    let (name, old) = scene.key(Default::default()).await;
    let token = scene.token(&old, "ada").await;
    let new = scene
        .call(&old, v1::RotateApiKeyRequest { name, overlap: Some(duration_of_ms(10)), ..Default::default() })
        .await
        .unwrap()
        .key;
    for (later_ms, expected) in [(9, None), (1, Some(ErrorReason::TokenRevoked))] {
        scene.now = scene.now.plus_ms(later_ms);
        assert_eq!([scene.refusal(&old).await, scene.refusal(&token).await], [expected; 2]);
        assert_eq!(scene.refusal(&new).await, None);
    }
}

#[tokio::test]
async fn revoking_the_built_in_key_ends_its_tokens_and_none_that_an_operator_creates() {
    let mut scene = Scene::new();
    let operator = scene.operator();
    let built_in = crate::signing_key(&scene.table, &scene.cluster_token, "demo", "first").unwrap();
    let old = built_in.sign(&json!({"name": "ada", "sub": "demo", "exp": 1_800_000_000, "grants": []}));
    let new = scene.token(&operator, "ada").await;
    assert_eq!(scene.refusal(&old).await, None);
    scene
        .call(&operator, v1::RevokeApiKeyRequest { name: format!("{DEMO}/apiKeys/first"), keep_made: false })
        .await
        .unwrap();
    assert_eq!([scene.refusal(&old).await, scene.refusal(&new).await], [Some(ErrorReason::TokenInvalid), None]);
}

#[tokio::test]
async fn project_key_cannot_act_as_operator_and_admin_token_cannot_create_an_api_key() {
    let mut scene = Scene::new();
    let as_operator = v1::CreateApiKeyRequest { parent: DEMO.into(), operator: true, ..Default::default() };
    let ((name, operator), (_, key)) = (scene.key(as_operator.clone()).await, scene.key(Default::default()).await);
    let token = scene.token(&operator, "ada").await;
    let refusals = [
        scene.call(&key, as_operator).await.err(),
        scene
            .call(&key, v1::RotateApiKeyRequest { name: name.clone(), overlap: None, ..Default::default() })
            .await
            .err(),
        scene.call(&key, v1::RevokeApiKeyRequest { name, keep_made: false }).await.err(),
        scene.call(&key, v1::ListApiKeysRequest { parent: "projects/other".into() }).await.err(),
        scene.call(&key, v1::ListProjectsRequest {}).await.err(),
        scene.call(&token, v1::CreateApiKeyRequest { parent: DEMO.into(), ..Default::default() }).await.err(),
    ];
    assert_eq!(refusals, [Some(ErrorReason::ScopeMissing); 6]);
    assert_eq!(scene.call(&operator, v1::ListProjectsRequest {}).await.unwrap().projects.len(), 1);
}

#[tokio::test]
async fn operator_key_cannot_create_a_token_that_would_stay_valid_after_the_key_is_revoked() {
    let mut scene = Scene::new();
    let (_, operator) = scene.key(v1::CreateApiKeyRequest { operator: true, ..Default::default() }).await;
    scene.call(&operator, v1::CreateProjectRequest { name: "projects/other".into() }).await.unwrap();
    let request =
        v1::CreateTokenRequest { parent: "projects/other".into(), participant: "ada".into(), ..Default::default() };
    assert_eq!(scene.call(&operator, request).await.err(), Some(ErrorReason::ScopeMissing));
}

#[tokio::test]
async fn token_is_refused_without_expiry_unless_signed_by_a_meshagent_key_or_if_a_scope_is_a_list() {
    for (format, without_expiry) in
        [(ApiKeyFormat::Meshagent, None), (ApiKeyFormat::Conclave, Some(ErrorReason::TokenInvalid))]
    {
        let mut scene = Scene::new();
        let (_, key) = scene.key(v1::CreateApiKeyRequest { format: format.into(), ..Default::default() }).await;
        let parts = conclave_auth::api_key::split(&key).unwrap();
        let sub = conclave_auth::api_key::project_uuid(&"demo".parse().unwrap()).to_string();
        let sign = |exp: Option<u64>, admin| {
            let grants = json!([{"name": "api", "scope": {"admin": admin}}]);
            let claims = json!({"name": "ada", "sub": sub, "kid": parts.kid, "exp": exp, "grants": grants});
            jsonwebtoken::encode(
                &Header::default(),
                &claims,
                &EncodingKey::from_secret(parts.secret.as_bytes()).unwrap(),
            )
            .unwrap()
        };
        assert_eq!(scene.refusal(&sign(Some(scene.now.0), json!({}))).await, None);
        assert_eq!(scene.refusal(&sign(None, json!({}))).await, without_expiry);
        assert_eq!(scene.refusal(&sign(Some(scene.now.0), json!([]))).await, Some(ErrorReason::TokenInvalid));
    }
}

#[tokio::test]
async fn only_project_methods_are_handled_here_and_only_they_and_usage_accept_an_operator_token() {
    let mut scene = Scene::new();
    let (_, key) = scene.key(v1::CreateApiKeyRequest::default()).await;
    let operator = scene.verify(&scene.operator()).await.unwrap();
    let manager = scene.verify(&key).await.unwrap();
    for method in METHODS {
        let serves_operators = [".UsageService/", ".ModelService/", ".ClusterService/"]
            .iter()
            .any(|service| method.path.contains(service));
        // Scopes are checked first, and each admits one of the two.
        let is_handled = [&operator, &manager].into_iter().all(|caller| {
            let ctx = Context { table: &scene.table, cluster_token: &scene.cluster_token, caller, now: scene.now };
            plan(&ctx, method, &[]).err().is_none_or(|error| error.reason != ErrorReason::Unimplemented)
        });
        assert_eq!(
            [is_handled, operator.check_may_call(method).is_ok()],
            [method.kind == Kind::Project, method.kind == Kind::Project || serves_operators],
            "{}",
            method.name
        );
    }
}
