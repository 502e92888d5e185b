//! Reads the state of a container from its pod.

use std::time::Duration;

use kube::api::ObjectMeta;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::labels::{self, IDENTITY, Identity};
use crate::port::OUT_OF_MEMORY;
use crate::{BackendError, Container, State};

/// The exit code of a container that was killed.
const KILLED: i32 = 137;
/// The words for an image that is missing or denied. After other failures, a later pull of the kubelet may succeed.
const LASTING_PULL_FAILURES: [&str; 11] = [
    "not found",
    "manifest unknown",
    "name unknown",
    "no such host",
    "no match for platform",
    "access denied",
    "denied: ",
    "unauthorized",
    "403 forbidden",
    "authentication required",
    "no basic auth credentials",
];

/// Spec and status are plain JSON: few of their fields matter here, and the code for all of them is large.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Pod {
    pub metadata: ObjectMeta,
    pub spec: Value,
    #[serde(skip_serializing)]
    pub status: Value,
}

impl Pod {
    pub fn container(&self) -> Result<Container, BackendError> {
        let identity = self.metadata.annotations.as_ref().and_then(|all| all.get(IDENTITY));
        let time = self.metadata.creation_timestamp.as_ref().map_or(std::time::UNIX_EPOCH, |time| time.0.into());
        let found =
            identity.and_then(|text| Identity::decode(text, self.state(), time)).ok_or(BackendError::NotFound)?;
        Ok(if self.has_ended() {
            Container { exit_reason: self.exit_reason(), lost_files: self.lost_files(), ..found }
        } else {
            found
        })
    }

    pub fn grace_period(&self) -> Duration {
        Duration::from_secs(self.spec["terminationGracePeriodSeconds"].as_u64().unwrap_or(0))
    }

    /// Returns the names of the sidecars that keep folders in step.
    pub fn followers(&self) -> Vec<String> {
        self.follower_statuses().filter_map(|status| status["name"].as_str().map(String::from)).collect()
    }

    /// A container counts as running until its sidecars have saved its files.
    pub fn state(&self) -> State {
        let main = self.main_state();
        if self.has_ended() {
            let time = main["terminated"]["finishedAt"].as_str().or(self.status["startTime"].as_str());
            State::Exited { code: self.exit_code(), time: labels::time(time) }
        } else if main["running"].is_object() || main["terminated"].is_object() {
            State::Running
        } else {
            State::Created
        }
    }

    pub fn has_ended(&self) -> bool {
        matches!(self.status["phase"].as_str(), Some("Succeeded" | "Failed"))
    }

    pub fn exit_code(&self) -> i32 {
        self.main_state()["terminated"]["exitCode"].as_i64().map_or(KILLED, |code| code as i32)
    }

    pub fn address(&self) -> Option<&str> {
        self.status["podIP"].as_str().filter(|_| self.state() == State::Running)
    }

    pub fn start_failure(&self) -> Option<BackendError> {
        self.list("initContainerStatuses").chain(self.list("containerStatuses")).find_map(|container| {
            let state = container["state"].as_object()?.values().next()?;
            let reason = state["message"].as_str().unwrap_or_default().trim().to_owned();
            match state["reason"].as_str()? {
                "ErrImagePull" | "ImagePullBackOff" if !is_lasting(&reason) => None,
                "ErrImagePull" | "ImagePullBackOff" | "ErrImageNeverPull" | "InvalidImageName" => {
                    Some(BackendError::NoImage { image: container["image"].as_str()?.to_owned(), reason })
                }
                "StartError" | "CreateContainerError" | "RunContainerError" => Some(BackendError::Failed(reason)),
                "Error" | "OOMKilled" if container["name"].as_str()?.starts_with("fill-") => {
                    Some(BackendError::Failed(format!("cannot copy the room's files: {reason}")))
                }
                "Error" | "OOMKilled" if container["name"].as_str()?.starts_with("copy-") => Some(
                    BackendError::Failed(format!("cannot mount the image {}: {reason}", container["image"].as_str()?)),
                ),
                _ => None,
            }
        })
    }

    /// Returns the words of Kubernetes for why the pod does not run.
    pub fn obstacles(&self) -> String {
        let statuses = self.list("initContainerStatuses").chain(self.list("containerStatuses"));
        let reports = statuses.map(|status| &status["state"]["waiting"]).chain(self.list("conditions"));
        reports.filter_map(|report| report["message"].as_str()).collect::<Vec<_>>().join("; ")
    }

    fn exit_reason(&self) -> Option<String> {
        let is_disruption =
            |condition: &&Value| condition["type"] == "DisruptionTarget" && condition["status"] == "True";
        // The deadline is the way in which Conclave itself stops a pod.
        let by_node =
            Some(&self.status).filter(|status| status["reason"].is_string() && status["reason"] != "DeadlineExceeded");
        match by_node.or_else(|| self.list("conditions").find(is_disruption)) {
            Some(report) => {
                let [reason, message] =
                    ["reason", "message"].map(|field| report[field].as_str().unwrap_or_default().trim());
                Some(format!("Kubernetes has ended the pod ({reason}): {message}"))
            }
            None => (self.main_state()["terminated"]["reason"] == "OOMKilled").then(|| OUT_OF_MEMORY.into()),
        }
    }

    fn lost_files(&self) -> Option<String> {
        let end =
            self.follower_statuses().map(|status| &status["state"]["terminated"]).find(|end| end["exitCode"] != 0)?;
        let last_words = end["message"].as_str().and_then(|log| log.lines().next_back());
        Some(last_words.unwrap_or("the sidecar was killed").to_owned())
    }

    fn follower_statuses(&self) -> impl Iterator<Item = &Value> {
        self.list("initContainerStatuses")
            .filter(|status| status["name"].as_str().is_some_and(|name| name.starts_with("follow-")))
    }

    fn main_state(&self) -> &Value {
        let main = self.list("containerStatuses").find(|container| container["name"] == super::MAIN);
        main.map_or(&Value::Null, |container| &container["state"])
    }

    fn list(&self, field: &'static str) -> impl Iterator<Item = &Value> {
        self.status[field].as_array().into_iter().flatten()
    }
}

fn is_lasting(pull_failure: &str) -> bool {
    let text = pull_failure.to_lowercase();
    LASTING_PULL_FAILURES.iter().any(|words| text.contains(words))
}

impl k8s_openapi::Resource for Pod {
    const API_VERSION: &str = "v1";
    const GROUP: &str = "";
    const KIND: &str = "Pod";
    const VERSION: &str = "v1";
    const URL_PATH_SEGMENT: &str = "pods";
    type Scope = k8s_openapi::NamespaceResourceScope;
}

impl k8s_openapi::Metadata for Pod {
    type Ty = ObjectMeta;

    fn metadata(&self) -> &ObjectMeta {
        &self.metadata
    }

    fn metadata_mut(&mut self) -> &mut ObjectMeta {
        &mut self.metadata
    }
}

impl kube::api::Log for Pod {}

impl kube::api::Execute for Pod {}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_a_missing_or_denied_image_ends_a_start() {
        let ends_start = |message: &str| {
            let state = json!({"waiting": {"reason": "ErrImagePull", "message": message}});
            Pod { status: json!({"containerStatuses": [{"image": "a", "state": state}]}), ..Pod::default() }
                .start_failure()
                .is_some()
        };
        let messages = ["pull QPS exceeded", "503 Service Unavailable", "a:1: not found", "401 Unauthorized"];
        assert_eq!(messages.map(ends_start), [false, false, true, true]);
    }

    #[test]
    fn eviction_and_the_failure_of_a_sidecar_are_explained() {
        let pod = |reason: &str, code: i32| {
            let sidecar =
                json!({"name": "follow-a", "state": {"terminated": {"exitCode": code, "message": "a\nfull\n"}}});
            Pod {
                status: json!({"reason": reason, "message": "no disk", "initContainerStatuses": [sidecar]}),
                ..Pod::default()
            }
        };
        assert!(pod("Evicted", 0).exit_reason().unwrap().ends_with("(Evicted): no disk"));
        assert_eq!(pod("DeadlineExceeded", 0).exit_reason(), None);
        assert_eq!([0, 1].map(|code| pod("", code).lost_files()), [None, Some("full".into())]);
    }
}
