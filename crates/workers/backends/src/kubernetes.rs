//! The back end for clusters: each container is a pod in a namespace for tenants.
//!
//! The chart supplies that namespace, its network policy and the rights of the worker.

mod changes;
mod exec;
mod group;
mod images;
mod manifest;
mod pod;
mod pull_secrets;

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use futures::{AsyncReadExt, StreamExt, stream};
use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use kube::api::{DeleteParams, ListParams, LogParams, Patch, PatchParams, PostParams};
use kube::{Api, Resource};
use serde_json::{Value, json};
use tokio::time::timeout;

use self::changes::Changes;
use self::manifest::MAIN;
use self::pod::Pod;
use crate::error::or_gone;
use crate::{
    Backend, BackendError, Chunks, Connection, Container, ContainerSpec, Exec, KubernetesOptions, Labels, Logs,
    Process, State, Stop, labels, streams,
};

const CALL_TIMEOUT: Duration = Duration::from_secs(30);
/// Covers scheduling, pulling the image and copying room files.
const START_TIMEOUT: Duration = Duration::from_secs(600);
/// A pod that needs this much more than its grace period is on a node that does not answer.
const END_TIMEOUT: Duration = Duration::from_secs(30);
const PAGE_SIZE: u32 = 500;

/// Returns the back end for the cluster in which this process runs.
pub fn kubernetes(options: KubernetesOptions) -> Result<Arc<dyn Backend>, BackendError> {
    let config = kube::Config::incluster().map_err(|error| {
        BackendError::Failed(format!("the Kubernetes back end needs a pod with a service account token: {error}"))
    })?;
    let client = kube::Client::try_from(config).map_err(failure)?;
    let pods = Api::namespaced(client.clone(), &options.namespace);
    let changes = Changes::start(pods.clone(), labels::selector(&options.cluster, &Labels::new()).join(","));
    Ok(Arc::new(Kubernetes {
        pods,
        secrets: Api::namespaced(client.clone(), &options.namespace),
        client,
        changes,
        options,
    }))
}

struct Kubernetes {
    options: KubernetesOptions,
    pods: Api<Pod>,
    secrets: Api<Secret>,
    client: kube::Client,
    changes: Changes,
}

#[async_trait]
impl Backend for Kubernetes {
    fn has_sidecars(&self) -> bool {
        true
    }

    async fn run(&self, spec: ContainerSpec) -> Result<Container, BackendError> {
        crate::validation::check(&spec)?;
        let (mut pod, mut secret) = manifest::of(&self.options, &spec, Box::pin(self.sidecar_pull_secrets()).await?)?;
        let pod = match call(self.pods.create(&PostParams::default(), &pod)).await {
            Err(BackendError::Failed(reason)) if reason.contains("security context constraint") => {
                manifest::leave_user_to_openshift(&mut pod);
                call(self.pods.create(&PostParams::default(), &pod)).await?
            }
            created => created?,
        };
        // Kubernetes deletes the secret with its owner. The pod waits at a scheduling gate until the secret exists.
        secret.metadata.owner_references = Some(pod.owner_ref(&()).into_iter().collect());
        let started = Box::pin(self.start(&spec, &pod, &secret)).await;
        if started.as_ref().is_err_and(|error| *error != BackendError::NotFound) {
            self.remove(&spec.id).await?;
        }
        started
    }

    async fn announce(&self, id: &str) -> Result<(), BackendError> {
        if self.pod(id).await?.spec["readinessGates"].is_null() {
            return Ok(());
        }
        let fields = json!({ "status": { "conditions": [{ "type": manifest::ANNOUNCED, "status": "True" }] } });
        call(self.pods.patch_status(&self.name(id)?, &PatchParams::default(), &Patch::Strategic(fields)))
            .await
            .map(drop)
    }

    async fn list(&self, labels: &Labels) -> Result<Vec<Container>, BackendError> {
        let selector = labels::selector(&self.options.cluster, labels).join(",");
        let mut request = ListParams::default().labels(&selector).limit(PAGE_SIZE);
        let mut containers = Vec::new();
        loop {
            let page = call(self.pods.list(&request)).await?;
            containers.extend(page.items.iter().filter_map(|pod| pod.container().ok()));
            request.continue_token = page.metadata.continue_.filter(|token| !token.is_empty());
            if request.continue_token.is_none() {
                containers.sort_by(|a, b| a.id.cmp(&b.id));
                return Ok(containers);
            }
        }
    }

    async fn inspect(&self, id: &str) -> Result<Container, BackendError> {
        self.pod(id).await?.container()
    }

    async fn wait(&self, id: &str) -> Result<i32, BackendError> {
        Ok(self.until(id, &Pod::has_ended).await?.exit_code())
    }

    async fn logs(&self, id: &str, logs: Logs) -> Result<Chunks, BackendError> {
        let tail_lines = logs.tail.map(i64::from);
        let request = LogParams { container: Some(MAIN.into()), follow: logs.follow, tail_lines, ..Default::default() };
        let reader = Box::pin(call(self.pods.log_stream(&self.name(id)?, &request)).await?);
        let chunks =
            stream::try_unfold((reader, vec![0; streams::CHUNK_BYTES]), |(mut reader, mut buffer)| async move {
                let length =
                    reader.read(&mut buffer).await.map_err(|error| BackendError::Unavailable(error.to_string()))?;
                Ok((length > 0).then(|| (bytes::Bytes::copy_from_slice(&buffer[..length]), (reader, buffer))))
            });
        Ok(chunks.boxed())
    }

    async fn exec(&self, id: &str, exec: Exec) -> Result<Process, BackendError> {
        if self.pod(id).await?.state() != State::Running {
            return Err(BackendError::NotRunning);
        }
        exec::start_marked(&self.pods, &self.name(id)?, exec).await
    }

    async fn stop(&self, id: &str, _: Stop) -> Result<(), BackendError> {
        let pod = self.pod(id).await?;
        match pod.state() {
            State::Exited { .. } => Ok(()),
            State::Created => self.remove(id).await,
            State::Running => {
                // Unlike deletion, a deadline in the past keeps the pod and its log.
                self.change(id, json!({ "spec": { "activeDeadlineSeconds": 1 } })).await?;
                match timeout(pod.grace_period() + END_TIMEOUT, self.wait(id)).await {
                    Ok(ended) => ended.map(drop),
                    Err(_) => {
                        self.remove(id).await?;
                        Err(BackendError::Failed(
                            "the pod's node does not answer, so its last files may be lost".into(),
                        ))
                    }
                }
            }
        }
    }

    async fn remove(&self, id: &str) -> Result<(), BackendError> {
        or_gone(Box::pin(self.delete(id)).await).map(drop)
    }

    async fn connect(&self, id: &str, port: u16) -> Result<Box<dyn Connection>, BackendError> {
        streams::connect(self.pod(id).await?.address(), port).await
    }

    async fn sync_sidecars(&self, id: &str) -> Result<(), BackendError> {
        for sidecar in self.pod(id).await?.followers() {
            let catch_up = Exec::of(&manifest::CATCH_UP);
            exec::start(&self.pods, &self.name(id)?, &sidecar, catch_up).await?.finish().await?;
        }
        Ok(())
    }

    async fn remove_project(&self, project: &str) -> Result<(), BackendError> {
        for container in self.list(&Labels::new()).await? {
            if container.project == project {
                self.remove(&container.id).await?;
            }
        }
        Ok(())
    }
}

impl Kubernetes {
    fn name(&self, id: &str) -> Result<String, BackendError> {
        labels::name(&self.options.cluster, id)
    }

    async fn pod(&self, id: &str) -> Result<Pod, BackendError> {
        call(self.pods.get(&self.name(id)?)).await
    }

    async fn change(&self, id: &str, fields: Value) -> Result<Pod, BackendError> {
        call(self.pods.patch(&self.name(id)?, &PatchParams::default(), &Patch::Merge(fields))).await
    }

    async fn start(&self, spec: &ContainerSpec, pod: &Pod, secret: &Secret) -> Result<Container, BackendError> {
        let secret = call(self.secrets.create(&PostParams::default(), secret)).await?;
        Box::pin(self.join_group(pod)).await?;
        // `kubectl drain` refuses a pod without a controller. Deleting either object deletes the other.
        let controller = secret.owner_ref(&()).map(|owner| OwnerReference { controller: Some(true), ..owner });
        let fields = json!({ "metadata": { "ownerReferences": [controller] }, "spec": { "schedulingGates": null } });
        self.change(&spec.id, fields).await?;
        let is_decided = |pod: &Pod| pod.state() != State::Created || pod.start_failure().is_some();
        let Ok(pod) = timeout(START_TIMEOUT, self.until(&spec.id, &is_decided)).await else {
            let obstacles = self.pod(&spec.id).await?.obstacles();
            return Err(BackendError::Failed(format!("the pod did not start within {START_TIMEOUT:?}: {obstacles}")));
        };
        let pod = pod?;
        // Kubernetes may have been deleting the group's objects after their last earlier owner.
        Box::pin(self.join_group(&pod)).await?;
        pod.start_failure().map_or_else(|| pod.container(), Err)
    }

    async fn delete(&self, id: &str) -> Result<(), BackendError> {
        let name = self.name(id)?;
        let Some(deleted) = call(self.pods.delete(&name, &DeleteParams::default())).await?.left() else {
            return Ok(());
        };
        let is_successor = |pod: &Pod| pod.metadata.uid != deleted.metadata.uid;
        match timeout(END_TIMEOUT, self.until(id, &is_successor)).await {
            Ok(gone) => gone.map(drop),
            Err(_) => call(self.pods.delete(&name, &DeleteParams::default().grace_period(0))).await.map(drop),
        }
    }

    /// Waits until the pod meets a condition. Fails with `NotFound` once it is gone.
    async fn until(&self, id: &str, condition: &(dyn Fn(&Pod) -> bool + Sync)) -> Result<Pod, BackendError> {
        let mut changes = self.changes.of(self.name(id)?);
        loop {
            let pod = self.pod(id).await?;
            if condition(&pod) {
                return Ok(pod);
            }
            let _ = changes.changed().await;
        }
    }
}

fn call<T>(request: impl Future<Output = kube::Result<T>>) -> impl Future<Output = Result<T, BackendError>> {
    let answer = timeout(CALL_TIMEOUT, Box::pin(request));
    async { answer.await.map_err(|_| BackendError::Unavailable("Kubernetes does not answer".into()))?.map_err(failure) }
}

fn failure(error: kube::Error) -> BackendError {
    match error {
        kube::Error::Api(status) => match status.code {
            404 => BackendError::NotFound,
            409 if status.reason == "AlreadyExists" => BackendError::Exists,
            409 | 429 | 500.. => BackendError::Unavailable(status.message),
            _ => BackendError::Failed(status.message),
        },
        error => BackendError::unavailable(&error),
    }
}
