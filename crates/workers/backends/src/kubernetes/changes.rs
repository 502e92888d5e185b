//! Wakes the tasks that wait for pods. One watch serves them all.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use kube::Api;
use kube::api::{ListParams, WatchEvent, WatchParams};
use parking_lot::Mutex;
use tokio::sync::watch::{Receiver, Sender};
use tokio::time::{sleep, timeout};
use tokio_util::task::AbortOnDropHandle;

use super::call;
use super::pod::Pod;
use crate::BackendError;

/// Kubernetes sends a bookmark each minute, so a longer silence means a dead connection.
const MAX_SILENCE: Duration = Duration::from_secs(90);
const RETRY_PAUSE: Duration = Duration::from_secs(2);

/// By the name of the pod.
type Waiters = Arc<Mutex<HashMap<String, Sender<()>>>>;

pub struct Changes {
    waiters: Waiters,
    _task: AbortOnDropHandle<()>,
}

impl Changes {
    pub fn start(pods: Api<Pod>, selector: String) -> Changes {
        let waiters = Waiters::default();
        Changes { _task: AbortOnDropHandle::new(tokio::spawn(follow(pods, selector, waiters.clone()))), waiters }
    }

    /// Returns a receiver that changes whenever the pod may have.
    pub fn of(&self, name: String) -> Receiver<()> {
        self.waiters.lock().entry(name).or_default().subscribe()
    }
}

async fn follow(pods: Api<Pod>, selector: String, waiters: Waiters) {
    loop {
        if let Err(error) = Box::pin(watch(&pods, &selector, &waiters)).await {
            tracing::debug!(%error, "watch of pods has failed");
            wake_all(&waiters);
        }
        sleep(RETRY_PAUSE).await;
    }
}

async fn watch(pods: &Api<Pod>, selector: &str, waiters: &Waiters) -> Result<(), BackendError> {
    let version = call(pods.list(&ListParams::default().limit(1))).await?.metadata.resource_version.unwrap_or_default();
    let request = WatchParams::default().labels(selector);
    let mut events = call(pods.watch(&request, &version)).await?.boxed();
    wake_all(waiters);
    while let Ok(Some(Ok(event))) = timeout(MAX_SILENCE, events.next()).await {
        if let WatchEvent::Added(pod) | WatchEvent::Modified(pod) | WatchEvent::Deleted(pod) = event
            && let Some(waiter) = waiters.lock().get(&pod.metadata.name.unwrap_or_default())
        {
            waiter.send_replace(());
        }
    }
    Ok(())
}

fn wake_all(waiters: &Waiters) {
    waiters.lock().retain(|_, waiter| waiter.send(()).is_ok());
}
