//! Tests the changes that require an etag.

use super::*;

const REFUSED: Option<ErrorReason> = Some(ErrorReason::EtagMismatch);

fn put(connections: u64, etag: &str) -> v1::PutQuotaRequest {
    let quota = v1::Quota { subject: "rooms/*".into(), connections: Some(connections), ..Default::default() };
    v1::PutQuotaRequest { parent: DEMO.into(), quota: Some(quota), etag: etag.into() }
}

#[tokio::test]
async fn quota_is_changed_and_deleted_only_with_its_present_etag() {
    let mut scene = Scene::new();
    let operator = scene.operator();
    let first = scene.call(&operator, put(1, "-")).await.unwrap().quota.unwrap().etag;
    assert_eq!(scene.call(&operator, put(2, "-")).await.err(), REFUSED);
    let second = scene.call(&operator, put(2, &first)).await.unwrap().quota.unwrap();
    assert_eq!(scene.call(&operator, put(3, &first)).await.err(), REFUSED);

    let delete = |etag| v1::DeleteQuotaRequest { parent: DEMO.into(), subject: "rooms/*".into(), etag };
    assert_eq!(scene.call(&operator, delete(first)).await.err(), REFUSED);
    let listed = scene.call(&operator, v1::ListQuotasRequest { parent: DEMO.into() }).await.unwrap().quotas;
    assert_eq!(listed, std::slice::from_ref(&second));
    scene.call(&operator, delete(second.etag.clone())).await.unwrap();
    assert_eq!(scene.call(&operator, put(4, &second.etag)).await.err(), REFUSED);

    scene.table.feature_level = FeatureLevel(4);
    assert_eq!(scene.call(&operator, put(1, "-")).await.err(), Some(ErrorReason::NotYetAvailable));
}

#[tokio::test]
async fn outdated_etag_changes_no_provider_and_no_settings_of_a_project() {
    let mut scene = Scene::new();
    let operator = scene.operator();
    let update = |bytes, etag: &str| v1::UpdateProjectRequest {
        name: DEMO.into(),
        settings: Some(v1::ProjectSettings { trash_max_bytes: Some(bytes), ..Default::default() }),
        update_mask: None,
        etag: etag.into(),
    };
    let etag = scene.call(&operator, update(1, "")).await.unwrap().project.unwrap().etag;
    scene.call(&operator, update(2, &etag)).await.unwrap();
    assert_eq!(scene.call(&operator, update(3, &etag)).await.err(), REFUSED);

    let name = format!("{DEMO}/identityProviders/login");
    let put = |audience: &str, etag: &str| {
        let rules = vec![v1::IdentityRule { scopes: vec!["state".into()], ..Default::default() }];
        let (issuer, audience) = ("https://id.test".into(), audience.into());
        let identity_provider = Some(v1::IdentityProvider { issuer, audience, rules, ..Default::default() });
        v1::PutIdentityProviderRequest { name: name.clone(), identity_provider, etag: etag.into() }
    };
    let etag = scene.call(&operator, put("a", "-")).await.unwrap().identity_provider.unwrap().etag;
    scene.call(&operator, put("b", &etag)).await.unwrap();
    assert_eq!(scene.call(&operator, put("c", &etag)).await.err(), REFUSED);
    assert_eq!(scene.call(&operator, v1::DeleteIdentityProviderRequest { name, etag }).await.err(), REFUSED);
}
