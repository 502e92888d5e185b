//! Lends a pod the operator's login for the image of its sidecars.

use k8s_openapi::api::core::v1::{Secret, ServiceAccount};
use kube::Api;
use serde_json::{Map, Value, json};

use super::{Kubernetes, call};
use crate::BackendError;
use crate::error::or_gone;
use crate::reference::Reference;

pub const LOGINS_KEY: &str = ".dockerconfigjson";

#[derive(Default)]
pub struct PullSecrets {
    /// A pod's logins serve all its containers, so this one is limited to the sidecar's repository.
    pub logins: Map<String, Value>,
    /// The pull secrets of the namespace's default account, which only pods without their own get by themselves.
    pub inherited: Vec<Value>,
}

impl Kubernetes {
    pub(super) async fn sidecar_pull_secrets(&self) -> Result<PullSecrets, BackendError> {
        let secrets = Api::<Secret>::default_namespaced(self.client.clone());
        for name in &self.options.sidecar_pull_secrets {
            let image = Reference::parse(&self.options.sidecar_image)?;
            let found = or_gone(call(secrets.get(name)).await)?.and_then(|secret| login_for(&image, &secret));
            let Some(login) = found else { continue };
            let accounts = Api::<ServiceAccount>::namespaced(self.client.clone(), &self.options.namespace);
            let inherited =
                or_gone(call(accounts.get("default")).await)?.and_then(|account| account.image_pull_secrets);
            let inherited = inherited.into_iter().flatten().map(|secret| json!({"name": secret.name})).collect();
            return Ok(PullSecrets { logins: Map::from_iter([(image.repository(), login)]), inherited });
        }
        Ok(PullSecrets::default())
    }
}

fn login_for(image: &Reference, secret: &Secret) -> Option<Value> {
    let config: Value = serde_json::from_slice(&secret.data.as_ref()?.get(LOGINS_KEY)?.0).ok()?;
    config["auths"].as_object()?.iter().find(|(registry, _)| image.is_at(registry)).map(|(_, login)| login.clone())
}
