//! Tests the rules for keys that keys make. The test cluster checks random chains against a model.

use conclave_types::limits::MAX_API_KEYS;
use v1::CreateApiKeyRequest as New;

use super::*;

const DAY_MS: u64 = 86_400_000;

/// A key's resource name and its secret.
type Key = (String, String);

fn lasting(ms: u64) -> New {
    New { ttl: Some(duration_of_ms(ms)), ..Default::default() }
}

impl Scene {
    async fn key_by(&mut self, maker: &Key, mut request: New) -> Result<Key, ErrorReason> {
        if request.parent.is_empty() {
            request.parent = DEMO.into();
        }
        let created = self.call(&maker.1, request).await?;
        Ok((created.api_key.unwrap().name, created.key))
    }

    async fn rotate(&mut self, caller: &str, key: &Key) -> Result<Key, ErrorReason> {
        let rotated = self.call(caller, v1::RotateApiKeyRequest { name: key.0.clone(), ..Default::default() }).await?;
        Ok((rotated.api_key.unwrap().name, rotated.key))
    }

    /// Returns the successor.
    async fn revoke(&mut self, key: &Key, keep_made: bool) -> String {
        self.call(&self.operator(), v1::RevokeApiKeyRequest { name: key.0.clone(), keep_made }).await.unwrap().successor
    }

    async fn works(&self, key: &Key) -> bool {
        self.verify(&key.1).await.is_ok()
    }

    async fn made_by(&mut self, key: &Key) -> Vec<(String, bool)> {
        let maker = key.0.strip_prefix("projects/demo/").unwrap().into();
        let request = v1::ListMadeRequest { parent: DEMO.into(), maker, ..Default::default() };
        self.call(&self.operator(), request)
            .await
            .unwrap()
            .made
            .into_iter()
            .map(|made| (made.name, made.ended))
            .collect()
    }

    fn count_revocations(&self) -> usize {
        self.table.access.of(&"demo".parse().unwrap()).revocations.iter().count()
    }
}

#[tokio::test]
async fn key_that_expires_makes_none_that_ends_later() {
    for level in [FeatureLevel(4), FeatureLevel::LATEST] {
        let mut scene = Scene::new();
        scene.table.feature_level = level;
        let short = scene.key(lasting(5_000)).await;
        scene.now = scene.now.plus_ms(1_000);
        for request in [New::default(), lasting(4_001)] {
            assert_eq!(scene.key_by(&short, request).await, Err(ErrorReason::FieldInvalid));
        }
        assert_eq!(scene.rotate(&short.1, &short).await, Err(ErrorReason::FieldInvalid));
        scene.key_by(&short, lasting(4_000)).await.unwrap();
        let error =
            scene.verify(&short.1).await.unwrap().check_may_make_key_until(&scene.table, "ttl", None).unwrap_err();
        assert!(
            error.message.contains("2023-11-14T22:13:25Z") && error.message.contains("shorter lifetime"),
            "{error}"
        );

        // The end of an overlap is no expiry.
        let old = scene.key(New::default()).await;
        scene.rotate(&old.1, &old).await.unwrap();
        scene.key_by(&old, New::default()).await.unwrap();
    }
}

#[tokio::test]
async fn rotation_passes_on_what_a_key_made() {
    let mut scene = Scene::new();
    let old = scene.key(New::default()).await;
    let made = scene.key_by(&old, New::default()).await.unwrap();
    let new = scene.rotate(&old.1, &old).await.unwrap();
    assert_eq!(scene.revoke(&old, false).await, new.0);
    assert_eq!(scene.made_by(&new).await, [(made.0.clone(), false)]);
    assert_eq!(scene.revoke(&new, false).await, "");
    assert_eq!(scene.made_by(&old).await, [(made.0.clone(), true)]);
    assert!(!scene.works(&made).await);
}

#[tokio::test]
async fn revoked_keys_free_the_places_of_the_keys_that_they_made() {
    let mut scene = Scene::new();
    let maker = scene.key(New::default()).await;
    for _ in 1..MAX_API_KEYS {
        scene.key_by(&maker, New::default()).await.unwrap();
    }
    scene.revoke(&maker, false).await;
    for _ in 0..3 {
        scene.key(New::default()).await;
    }
}

#[tokio::test]
async fn chain_is_bounded_unless_its_keys_were_handed_over() {
    let mut scene = Scene::new();
    let mut key = scene.key(New::default()).await;
    for _ in 0..40 {
        let next = scene.key_by(&key, New::default()).await.unwrap();
        scene.revoke(&std::mem::replace(&mut key, next), true).await;
    }
    for _ in 0..16 {
        key = scene.key_by(&key, New::default()).await.unwrap();
    }
    assert_eq!(scene.key_by(&key, New::default()).await, Err(ErrorReason::ConditionFailed));
}

#[tokio::test]
async fn operator_key_takes_along_only_operator_keys_and_its_stand_ins() {
    let mut scene = Scene::new();
    let shop = "projects/shop";
    scene.call(&scene.operator(), v1::CreateProjectRequest { name: shop.into() }).await.unwrap();
    let operator = scene.key(New { operator: true, ..lasting(3 * DAY_MS) }).await;
    let in_shop = |days| New { parent: shop.into(), ..lasting(days * DAY_MS) };
    let of_project = scene.key_by(&operator, in_shop(1)).await.unwrap();
    let of_operator = scene.key_by(&operator, New { operator: true, ..in_shop(1) }).await.unwrap();
    let stand_in = scene.key_by(&operator, New { stand_in: true, ..in_shop(7) }).await.unwrap();
    assert_eq!(scene.key_by(&of_project, New { stand_in: true, ..in_shop(1) }).await, Err(ErrorReason::FieldInvalid));
    assert!(scene.works(&of_operator).await && scene.works(&stand_in).await);

    scene.revoke(&operator, true).await;
    assert!(scene.works(&of_operator).await && !scene.works(&stand_in).await);
    scene.revoke(&operator, false).await;
    assert!(scene.works(&of_project).await && !scene.works(&of_operator).await);
    assert_eq!(scene.made_by(&operator).await, [(of_operator.0.clone(), true)]);
    // This drops the record of the revocation.
    scene.call(&scene.operator(), v1::DeleteProjectRequest { name: DEMO.into() }).await.unwrap();
    assert!(!scene.works(&of_operator).await && !scene.works(&stand_in).await);
}

#[tokio::test]
async fn credential_that_can_make_nothing_leaves_no_lasting_record() {
    for (scope, records) in [("sync", 0), ("keys", 2), ("mesh", 2), ("manage=webhooks", 2)] {
        let mut scene = Scene::new();
        let (parent, scopes) = (DEMO.to_owned(), vec![scope.to_owned()]);
        let narrow = scene.key(New { scopes: scopes.clone(), ..Default::default() }).await;
        scene.revoke(&narrow, false).await;
        let create =
            v1::CreateTokenRequest { parent: parent.clone(), participant: "ada".into(), scopes, ..Default::default() };
        let token = scene.call(&scene.operator(), create).await.unwrap().token;
        scene.call(&scene.operator(), v1::RevokeTokenRequest { parent, token, ..Default::default() }).await.unwrap();
        scene.now = scene.now.plus_ms(2 * DAY_MS);
        scene.key(New::default()).await;
        assert_eq!(scene.count_revocations(), records, "{scope}");
    }
}

#[tokio::test]
async fn below_level_5_no_maker_is_stored() {
    let mut scene = Scene::new();
    scene.table.feature_level = FeatureLevel(4);
    let maker = scene.key(New::default()).await;
    let made = scene.key_by(&maker, New::default()).await.unwrap();
    let rotated = scene.rotate(&maker.1, &made).await.unwrap();
    scene.revoke(&maker, false).await;
    assert_eq!(scene.count_revocations(), 0);
    for key in scene.table.access.of(&"demo".parse().unwrap()).keys.values() {
        assert!(key.lineage.is_empty() && key.rotation == 0 && crate::makers::of_key(key).next().is_none(), "{key:?}");
    }
    scene.table.feature_level = FeatureLevel::LATEST;
    scene.revoke(&maker, false).await;
    assert!(scene.works(&rotated).await);
}

#[tokio::test]
async fn list_refuses_what_is_no_maker() {
    let mut scene = Scene::new();
    for maker in ["", "ada", "participants/", "tokens/12", "keys/1", "rooms/lab", "apiKeys/a/b"] {
        let request = v1::ListMadeRequest { parent: DEMO.into(), maker: maker.into(), ..Default::default() };
        assert_eq!(scene.call(&scene.operator(), request).await.err(), Some(ErrorReason::FieldInvalid), "{maker}");
    }
}
