//! Tests the quota with which new projects start.

use super::*;

const NEW: &str = "projects/-";

fn put(subject: &str, connections: u64) -> v1::PutQuotaRequest {
    let quota = v1::Quota { subject: subject.into(), connections: Some(connections), ..Default::default() };
    v1::PutQuotaRequest { parent: NEW.into(), quota: Some(quota), etag: String::new() }
}

fn delete() -> v1::DeleteQuotaRequest {
    v1::DeleteQuotaRequest { parent: NEW.into(), subject: "project".into(), etag: String::new() }
}

impl Scene {
    async fn quotas_of(&mut self, parent: &str) -> Vec<(String, Option<u64>)> {
        let listed = self.call(&self.operator(), v1::ListQuotasRequest { parent: parent.into() }).await.unwrap();
        listed.quotas.into_iter().map(|quota| (quota.subject, quota.connections)).collect()
    }

    async fn quotas_after_creating(&mut self, name: &str) -> Vec<(String, Option<u64>)> {
        self.call(&self.operator(), v1::CreateProjectRequest { name: name.into() }).await.unwrap();
        self.quotas_of(name).await
    }
}

#[tokio::test]
async fn project_keeps_the_starting_quota_of_the_time_of_its_creation() {
    let (mut scene, limit) = (Scene::new(), |value| vec![("project".to_owned(), Some(value))]);
    assert_eq!(scene.quotas_of(NEW).await, []);
    assert_eq!(scene.quotas_after_creating("projects/early").await, []);

    scene.call(&scene.operator(), put("project", 5)).await.unwrap();
    assert_eq!(scene.quotas_of(NEW).await, limit(5));
    assert_eq!(scene.quotas_after_creating("projects/new").await, limit(5));
    assert_eq!(scene.quotas_after_creating("projects/early").await, [], "it exists already");
    assert_eq!(scene.quotas_after_creating("projects/system").await, []);

    scene.call(&scene.operator(), put("project", 7)).await.unwrap();
    assert_eq!(scene.quotas_after_creating("projects/newer").await, limit(7));
    scene.call(&scene.operator(), delete()).await.unwrap();
    assert_eq!(scene.quotas_of(NEW).await, []);
    assert_eq!(scene.quotas_after_creating("projects/late").await, []);
    assert_eq!(scene.quotas_of("projects/new").await, limit(5));
}

#[tokio::test]
async fn starting_quota_needs_an_operator_the_subject_project_and_level_5() {
    let mut scene = Scene::new();
    let (_, tenant) = scene.key(v1::CreateApiKeyRequest::default()).await;
    let refusals = [
        scene.call(&tenant, put("project", 5)).await.err(),
        scene.call(&tenant, delete()).await.err(),
        scene.call(&tenant, v1::ListQuotasRequest { parent: NEW.into() }).await.err(),
    ];
    assert_eq!(refusals, [Some(ErrorReason::ScopeMissing); 3]);
    for request in [put("rooms/*", 5), v1::PutQuotaRequest { parent: DEMO.into(), ..put("new-projects", 5) }] {
        assert_eq!(scene.call(&scene.operator(), request).await.err(), Some(ErrorReason::FieldInvalid));
    }
    scene.table.feature_level = FeatureLevel(4);
    assert_eq!(scene.call(&scene.operator(), put("project", 5)).await.err(), Some(ErrorReason::NotYetAvailable));
}
