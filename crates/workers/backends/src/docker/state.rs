//! Reads the state of containers from the engine.

use std::time::{Duration, SystemTime};

use serde_json::{Value, json};

use super::{Docker, PAUSE};
use crate::labels::{self, IDENTITY, Identity};
use crate::port::OUT_OF_MEMORY;
use crate::{Backend, BackendError, Container, Labels, State};

const MAX_CACHED_CONTAINERS: usize = 10_000;
const UNKNOWN_CODE: i32 = -1;

impl Docker {
    pub(super) async fn details(&self, id: &str) -> Result<Value, BackendError> {
        self.engine.get(&format!("/containers/{}/json", self.name(id)?)).await
    }

    pub(super) async fn read_list(&self, labels: &Labels) -> Result<Vec<Container>, BackendError> {
        let mut containers = Vec::new();
        for summary in self.summaries(labels).await?.as_array().map_or(&[][..], Vec::as_slice) {
            let Some(container) = self.of_summary(summary, labels) else { continue };
            if container.state == State::Running {
                // The containers of an earlier process must reach the gateway again.
                if let Some(machine) = address(summary, "Gateway").and_then(|text| text.parse().ok()) {
                    self.start_relay(machine)?;
                }
                containers.push(container);
                continue;
            }
            match self.inspect_cached(summary["Id"].to_string(), &container.id).await {
                Err(BackendError::NotFound) => {}
                Err(BackendError::Failed(reason)) => {
                    containers.push(Container { exit_reason: Some(reason), ..container })
                }
                found => containers.push(found?),
            }
        }
        containers.sort_by(|a, b| a.id.cmp(&b.id));
        Ok(containers)
    }

    async fn summaries(&self, labels: &Labels) -> Result<Value, BackendError> {
        let filters = json!({"label": labels::selector(&self.options.cluster, labels)}).to_string();
        let filters: String = form_urlencoded::byte_serialize(filters.as_bytes()).collect();
        // Podman fails the whole list if one container is removed meanwhile.
        for _ in 0..4 {
            match self.engine.get(&format!("/containers/json?all=true&filters={filters}")).await {
                Err(BackendError::NotFound) => tokio::time::sleep(PAUSE).await,
                listed => return listed,
            }
        }
        Err(BackendError::Unavailable("its list keeps changing".into()))
    }

    /// Containers inherit the labels of their images, so only the name and the identity are trusted.
    fn of_summary(&self, summary: &Value, labels: &Labels) -> Option<Container> {
        let time = SystemTime::UNIX_EPOCH + Duration::from_secs(summary["Created"].as_u64().unwrap_or(0));
        let state = state_of(&summary["State"], UNKNOWN_CODE, time);
        let found = Identity::decode(summary["Labels"][IDENTITY].as_str()?, state, time)?;
        let has_name = summary["Names"].as_array()?.contains(&format!("/{}", self.name(&found.id).ok()?).into());
        let has_labels = labels.iter().all(|(key, value)| found.labels.get(key) == Some(value));
        (has_name && has_labels).then(|| Container { image_id: summary["ImageID"].as_str().map(image_id), ..found })
    }

    async fn inspect_cached(&self, engine_id: String, id: &str) -> Result<Container, BackendError> {
        if let Some(container) = self.ended.lock().get(&engine_id) {
            return Ok(container.clone());
        }
        let container = self.inspect(id).await?;
        if matches!(container.state, State::Exited { .. }) {
            let mut ended = self.ended.lock();
            if ended.len() >= MAX_CACHED_CONTAINERS {
                ended.clear();
            }
            ended.insert(engine_id, container.clone());
        }
        Ok(container)
    }
}

pub fn of_details(details: &Value) -> Option<Container> {
    let status = &details["State"];
    let code = status["ExitCode"].as_i64().map_or(UNKNOWN_CODE, |code| code as i32);
    let has_started = labels::time(status["StartedAt"].as_str()) > SystemTime::UNIX_EPOCH;
    let state = match state_of(&status["Status"], code, labels::time(status["FinishedAt"].as_str())) {
        // A start first creates and removes containers with the same id, to read images. Their end is not the program's.
        State::Exited { .. } if !has_started => State::Created,
        state => state,
    };
    let identity = details["Config"]["Labels"][IDENTITY].as_str()?;
    Some(Container {
        image_id: details["Image"].as_str().map(image_id),
        exit_reason: (status["OOMKilled"] == true && code != 0).then(|| OUT_OF_MEMORY.into()),
        ..Identity::decode(identity, state, labels::time(details["Created"].as_str()))?
    })
}

/// Returns a field of the container's only network.
pub fn address<'a>(container: &'a Value, field: &str) -> Option<&'a str> {
    container["NetworkSettings"]["Networks"].as_object()?.values().next()?[field].as_str()
}

/// Podman writes the algorithm only in some answers.
pub fn image_id(text: &str) -> String {
    text.trim_start_matches("sha256:").to_owned()
}

fn state_of(word: &Value, code: i32, time: SystemTime) -> State {
    match word.as_str().unwrap_or_default() {
        "created" | "configured" | "initialized" => State::Created,
        "exited" | "stopped" | "dead" | "removing" => State::Exited { code, time },
        _ => State::Running,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(mut status: Value, start_time: &str) -> Container {
        status["StartedAt"] = start_time.into();
        let labels = json!({IDENTITY: r#"{"id": "a", "project": "p", "labels": {}, "image": "app"}"#});
        of_details(&json!({"State": status, "Config": {"Labels": labels}})).unwrap()
    }

    #[test]
    fn container_that_is_being_removed_has_exited_only_if_it_had_started() {
        let state = |start_time| read(json!({"Status": "removing", "ExitCode": 0}), start_time).state;
        assert_eq!(state("0001-01-01T00:00:00Z"), State::Created);
        assert!(matches!(state("2030-01-31T09:00:00Z"), State::Exited { code: 0, .. }));
    }

    #[test]
    fn container_with_a_health_that_only_podman_knows_is_read() {
        let status = json!({"Status": "stopped", "ExitCode": 137, "OOMKilled": true, "Health": {"Status": "stopped"}});
        let container = read(status, "2030-01-31T09:00:00.123456789+01:00");
        assert!(matches!(container.state, State::Exited { code: 137, .. }));
        assert_eq!(container.exit_reason.as_deref(), Some(OUT_OF_MEMORY));
    }
}
