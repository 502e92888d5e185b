//! The back end for clusters: each container is a pod in a namespace for tenants.
//!
//! The chart supplies that namespace, its network policy and the rights of the worker.

mod exec;
mod images;
mod manifest;
mod pod;

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use futures::{AsyncReadExt, StreamExt, stream};
use k8s_openapi::api::core::v1::Secret;
use kube::api::{DeleteParams, ListParams, LogParams, Patch, PatchParams, PostParams, WatchEvent, WatchParams};
use kube::{Api, Resource};
use serde_json::{Value, json};
use tokio::time::timeout;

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
/// A pod that takes longer to end is on a node that does not answer.
const END_TIMEOUT: Duration = Duration::from_secs(30);
const PAGE_SIZE: u32 = 500;

/// Returns the back end for the cluster in which this process runs.
pub fn kubernetes(options: KubernetesOptions) -> Result<Arc<dyn Backend>, BackendError> {
    let config = kube::Config::incluster().map_err(|error| {
        BackendError::Failed(format!("the Kubernetes back end needs a pod with a service account token: {error}"))
    })?;
    let client = kube::Client::try_from(config).map_err(failure)?;
    let pods = Api::namespaced(client.clone(), &options.namespace);
    Ok(Arc::new(Kubernetes { pods, secrets: Api::namespaced(client, &options.namespace), options }))
}

struct Kubernetes {
    options: KubernetesOptions,
    pods: Api<Pod>,
    secrets: Api<Secret>,
}

#[async_trait]
impl Backend for Kubernetes {
    fn has_sidecars(&self) -> bool {
        true
    }

    async fn run(&self, spec: ContainerSpec) -> Result<Container, BackendError> {
        crate::validation::check(&spec)?;
        let (pod, mut secret) = manifest::of(&self.options, &spec)?;
        let pod = call(self.pods.create(&PostParams::default(), &pod)).await?;
        // Kubernetes deletes the secret with its owner. The pod waits at a scheduling gate until the secret exists.
        secret.metadata.owner_references = Some(pod.owner_ref(&()).into_iter().collect());
        let started = Box::pin(self.start(&spec, &secret)).await;
        if started.as_ref().is_err_and(|error| *error != BackendError::NotFound) {
            self.remove(&spec.id).await?;
        }
        started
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
        exec::start(&self.pods, &self.name(id)?, exec).await
    }

    async fn stop(&self, id: &str, _: Stop) -> Result<(), BackendError> {
        match self.pod(id).await?.state() {
            State::Exited { .. } => Ok(()),
            State::Created => self.remove(id).await,
            State::Running => {
                // Unlike deletion, a deadline in the past keeps the pod and its log.
                self.change_spec(id, json!({ "activeDeadlineSeconds": 1 })).await?;
                match timeout(END_TIMEOUT, self.wait(id)).await {
                    Ok(ended) => ended.map(drop),
                    Err(_) => self.remove(id).await,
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

    async fn change_spec(&self, id: &str, spec: Value) -> Result<Pod, BackendError> {
        call(self.pods.patch(&self.name(id)?, &PatchParams::default(), &Patch::Merge(json!({ "spec": spec })))).await
    }

    async fn start(&self, spec: &ContainerSpec, secret: &Secret) -> Result<Container, BackendError> {
        call(self.secrets.create(&PostParams::default(), secret)).await?;
        self.change_spec(&spec.id, json!({ "schedulingGates": null })).await?;
        let is_decided = |pod: &Pod| pod.state() != State::Created || pod.start_failure().is_some();
        let Ok(pod) = timeout(START_TIMEOUT, self.until(&spec.id, &is_decided)).await else {
            let obstacles = self.pod(&spec.id).await?.obstacles();
            return Err(BackendError::Failed(format!("the pod did not start within {START_TIMEOUT:?}: {obstacles}")));
        };
        let pod = pod?;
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
        let request = WatchParams::default().fields(&format!("metadata.name={}", self.name(id)?)).disable_bookmarks();
        loop {
            let pod = self.pod(id).await?;
            if condition(&pod) {
                return Ok(pod);
            }
            let version = pod.metadata.resource_version.unwrap_or_default();
            let mut changes = call(self.pods.watch(&request, &version)).await?.boxed();
            // The version of a pod that has long been unchanged is too old to watch from, so that pod is polled.
            if let Ok(None | Some(Err(_) | Ok(WatchEvent::Error(_)))) = timeout(CALL_TIMEOUT, changes.next()).await {
                tokio::time::sleep(Duration::from_secs(1)).await;
            }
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
