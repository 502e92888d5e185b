//! Lets the pods of a group reach each other, and find those with a host name.
//!
//! A group has a network policy and a headless service. Each pod with a host name owns both, so Kubernetes deletes them
//! with the last of these pods.

use kube::Resource;
use kube::api::{Api, ApiResource, DynamicObject, GroupVersionKind, Patch};
use serde_json::json;

use super::pod::Pod;
use super::{Kubernetes, call};
use crate::BackendError;
use crate::labels::GROUP;

impl Kubernetes {
    /// A pod that needs no neighbours must also run under a Role that lacks these rights.
    pub(super) async fn join_group(&self, pod: &Pod) -> Result<(), BackendError> {
        let Some(group) = pod.spec["subdomain"].as_str() else { return Ok(()) };
        let members = json!({"matchLabels": {GROUP: group}});
        let peers = json!([{"podSelector": members}]);
        let policy = json!({"podSelector": members, "ingress": [{"from": peers}], "egress": [{"to": peers}]});
        let service = json!({"clusterIP": "None", "selector": {GROUP: group}});
        for (api_group, kind, spec) in [("networking.k8s.io", "NetworkPolicy", policy), ("", "Service", service)] {
            let resource = ApiResource::from_gvk(&GroupVersionKind::gvk(api_group, "v1", kind));
            let mut object = DynamicObject::new(group, &resource).data(json!({"spec": spec}));
            object.metadata.owner_references = Some(pod.owner_ref(&()).into_iter().collect());
            let api = Api::namespaced_with(self.client.clone(), &self.options.namespace, &resource);
            match own(&api, group, &object).await {
                Err(BackendError::Failed(reason)) => {
                    tracing::warn!(reason, "containers of a room cannot find each other")
                }
                owned => owned?,
            }
        }
        Ok(())
    }
}

/// Creates the object, or adds its owner to those of the existing one.
async fn own(api: &Api<DynamicObject>, name: &str, object: &DynamicObject) -> Result<(), BackendError> {
    let owners = Patch::Strategic(json!({"metadata": {"ownerReferences": object.metadata.owner_references}}));
    for _ in 0..3 {
        let stored = match call(api.patch(name, &Default::default(), &owners)).await {
            Err(BackendError::NotFound) => call(api.create(&Default::default(), object)).await,
            patched => patched,
        };
        if !matches!(stored, Err(BackendError::Exists)) {
            return stored.map(drop);
        }
    }
    Err(BackendError::Unavailable("the objects of the room keep changing".into()))
}
