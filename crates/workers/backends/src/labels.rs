//! Names and labels by which a back end finds its containers again.

use std::time::{Duration, SystemTime};

use serde::{Deserialize, Serialize};

use crate::{BackendError, Container, ContainerSpec, Labels, State, Stop};

/// Key of the Docker label, or Kubernetes annotation, that holds an [`Identity`].
pub const IDENTITY: &str = "conclave-identity";

/// Key of the label that holds the [`group`].
pub const GROUP: &str = "conclave-group";

/// The exact texts of a spec. Selectable labels cannot hold them, because Kubernetes allows only short words there.
#[derive(Serialize, Deserialize)]
pub struct Identity {
    id: String,
    project: String,
    labels: Labels,
    image: String,
    stop_time: Option<Duration>,
}

impl Identity {
    pub fn encode(spec: &ContainerSpec) -> String {
        let ContainerSpec { id, project, labels, image, .. } = spec;
        let identity = Self {
            id: id.clone(),
            project: project.clone(),
            labels: labels.clone(),
            image: image.clone(),
            stop_time: spec.stop_time,
        };
        serde_json::to_string(&identity).unwrap_or_default()
    }

    pub fn decode(text: &str, state: State, create_time: SystemTime) -> Option<Container> {
        let Self { id, project, labels, image, stop_time } = serde_json::from_str(text).ok()?;
        Some(Container {
            id,
            project,
            labels,
            image,
            state,
            create_time,
            stop_time: stop_time.unwrap_or(Stop::GRACE),
            image_id: None,
            exit_reason: None,
            lost_files: None,
        })
    }
}

/// Returns the engine's name for a container.
pub fn name(cluster: &str, id: &str) -> Result<String, BackendError> {
    is_id(id).then(|| format!("{id}-{}", &digest(cluster)[..8])).ok_or(BackendError::NotFound)
}

pub fn is_id(id: &str) -> bool {
    id.len() <= 48 && is_word(id)
}

/// Returns the DNS label of a container's group.
pub fn group(cluster: &str, spec: &ContainerSpec) -> String {
    format!("room-{}", digest(&format!("{cluster}\0{}\0{}", spec.project, spec.group)))
}

/// Returns the engine's labels for a new container.
pub fn of(cluster: &str, spec: &ContainerSpec) -> Labels {
    let mut labels = selectable(cluster, &spec.labels);
    labels.insert("conclave-project".into(), word(&spec.project));
    labels.insert(GROUP.into(), group(cluster, spec));
    labels
}

/// Returns the terms `key=value` that select the cluster's containers with these labels.
pub fn selector(cluster: &str, labels: &Labels) -> Vec<String> {
    selectable(cluster, labels).iter().map(|(key, value)| format!("{key}={value}")).collect()
}

/// Reads a time of RFC 3339, as both engines write it.
pub fn time(text: Option<&str>) -> SystemTime {
    let time = text.and_then(|text| text.parse::<k8s_openapi::jiff::Timestamp>().ok());
    time.map_or(SystemTime::UNIX_EPOCH, SystemTime::from).max(SystemTime::UNIX_EPOCH)
}

/// Returns 128 bits of a hash, as hexadecimal digits.
pub fn digest(text: &str) -> String {
    hex::encode(&ring::digest::digest(&ring::digest::SHA256, text.as_bytes()).as_ref()[..16])
}

fn selectable(cluster: &str, labels: &Labels) -> Labels {
    let own = labels.iter().map(|(key, value)| (format!("conclave/{}", word(key)), word(value)));
    own.chain([("conclave-cluster".into(), word(cluster))]).collect()
}

/// Keeps a text readable if a label can hold it. The dot tells a hash from any such text.
fn word(text: &str) -> String {
    if is_word(text) { text.to_owned() } else { format!("hash.{}", digest(text)) }
}

pub fn is_word(text: &str) -> bool {
    (1..=63).contains(&text.len())
        && text.trim_matches('-') == text
        && text.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-'))
}
