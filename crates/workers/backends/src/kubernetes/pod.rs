//! Reads the state of a container from its pod.

use kube::api::ObjectMeta;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::labels::{self, IDENTITY, Identity};
use crate::{BackendError, Container, State};

/// The exit code of a container that was killed.
const KILLED: i32 = 137;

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
        identity.and_then(|text| Identity::decode(text, self.state(), time)).ok_or(BackendError::NotFound)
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
                "ErrImagePull" | "ImagePullBackOff" | "ErrImageNeverPull" | "InvalidImageName" => {
                    Some(BackendError::NoImage { image: container["image"].as_str()?.to_owned(), reason })
                }
                "StartError" | "CreateContainerError" | "RunContainerError" => Some(BackendError::Failed(reason)),
                "Error" | "OOMKilled" if container["name"].as_str()?.starts_with("fill-") => {
                    Some(BackendError::Failed(format!("cannot copy the room's files: {reason}")))
                }
                _ => None,
            }
        })
    }

    /// Returns the words of Kubernetes for why the pod does not run.
    pub fn obstacles(&self) -> String {
        self.list("conditions").filter_map(|condition| condition["message"].as_str()).collect::<Vec<_>>().join("; ")
    }

    fn main_state(&self) -> &Value {
        let main = self.list("containerStatuses").find(|container| container["name"] == super::MAIN);
        main.map_or(&Value::Null, |container| &container["state"])
    }

    fn list(&self, field: &'static str) -> impl Iterator<Item = &Value> {
        self.status[field].as_array().into_iter().flatten()
    }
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
