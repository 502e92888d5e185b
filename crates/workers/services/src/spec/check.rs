//! Refuses a spec that could never run, and names the field.

use std::collections::BTreeSet;

use conclave_auth::Role;
use conclave_records::Result;
use conclave_records::fields::{check_size, invalid};
use conclave_records::requests::check_validation;
use conclave_schedules::Timetable;
use conclave_types::{ParticipantName, QueueName};
use http::Uri;
use http::uri::PathAndQuery;

use super::{Container, Endpoint, MAX_PARTS, Port, PullSecret, SCHEDULE_ANNOTATION, Spec, Storage, Token, Variable};

const MAX_NAME_BYTES: usize = 128;
const MAX_URL_BYTES: usize = 2 << 10;
const MAX_VARIABLES: usize = 128;

impl Spec {
    pub(super) fn check(&self) -> Result<()> {
        let name = &self.metadata.name;
        check_size("metadata.name", MAX_NAME_BYTES, name.len())?;
        require(!name.trim().is_empty() && !name.contains(char::is_control), "metadata.name", "must be one line")?;
        require(self.files.is_none(), "files", "is not supported: use container.storage.files")?;
        match (&self.container, &self.external) {
            (Some(container), None) => container.check()?,
            (None, Some(_)) if self.url().is_none() && self.has_only_connectors() => {}
            (None, Some(_)) => check_url("external.url", &self.url().unwrap_or_default())?,
            _ => return Err(invalid("container", "or else external must be set, but not both")),
        }
        check_size("ports", MAX_PARTS, self.ports.iter().flatten().count())?;
        let mut numbers = BTreeSet::new();
        for (index, (number, port)) in self.ports().into_iter().enumerate() {
            port.check(&format!("ports[{index}]"))?;
            require(numbers.insert(number), &format!("ports[{index}].num"), "is used twice")?;
        }
        check_size("tokens", MAX_PARTS, self.tokens().count())?;
        self.check_settings()?;
        self.check_agents()
    }

    /// The model's provider hosts a connector, so it needs no address.
    fn has_only_connectors(&self) -> bool {
        let is_connector = |endpoint: &Endpoint| {
            endpoint.mcp.as_ref().and_then(|mcp| mcp.get("openai_connector_id")).is_some_and(|id| id.is_string())
        };

        self.endpoints().next().is_some()
            && self.endpoints().all(is_connector)
            && !self.has_called_paths()
            && !self.is_published()
    }

    fn check_agents(&self) -> Result<()> {
        for agent in self.agents.iter().flatten() {
            require(agent.email.is_none(), "agents.email", "is not supported: create a mailbox")?;
            require(agent.heartbeat.is_none(), "agents.heartbeat", "is not supported: create a schedule")?;
        }
        let field = SCHEDULE_ANNOTATION;
        let schedules = self.schedules().map_err(|error| {
            invalid(field, &format!("must be JSON with schedule and queue: {:.200}", error.to_string()))
        })?;
        check_size(field, MAX_PARTS, schedules.len())?;
        for schedule in schedules {
            require(schedule.queue.parse::<QueueName>().is_ok(), field, "must name a valid queue")?;
            Timetable::new(&schedule).map_err(|error| invalid(field, &format!("is refused: {}", error.message)))?;
        }
        Ok(())
    }
}

impl Container {
    fn check(&self) -> Result<()> {
        let image = self.image.as_deref().unwrap_or_default();
        let is_image = !image.is_empty() && image.bytes().all(|byte| byte.is_ascii_graphic());
        require(is_image, "container.image", "must name an image, such as python:3.13")?;
        require(self.arguments().is_some(), "container.command", "has a quote that is not closed")?;
        if let Some(key) = &self.api_key {
            require(key.role == "admin", "container.api_key.role", "must be admin")?;
            require(
                key.auto_provision != Some(false),
                "container.api_key.auto_provision",
                "must be true: pass an existing key as a secret",
            )?;
            require(!key.name.contains(char::is_control), "container.api_key.name", "must be one line")?;
        }
        let needs_account = matches!(self.pull_secret, Some(PullSecret::OfAccount { .. }));
        require(!needs_account || self.run_as.is_some(), "container.run_as", "must name the owner of the pull_secret")?;
        check_size("container.secrets", MAX_PARTS, self.secrets.iter().flatten().count())?;
        check_size("container.environment", MAX_VARIABLES, self.environment.iter().flatten().count())?;
        for (index, variable) in self.environment.iter().flatten().enumerate() {
            variable.check(&format!("container.environment[{index}]"))?;
        }
        self.storage.iter().try_for_each(Storage::check)
    }
}

impl Variable {
    fn check(&self, field: &str) -> Result<()> {
        let is_name = !self.name.is_empty() && self.name.bytes().all(|byte| byte.is_ascii_graphic() && byte != b'=');
        require(is_name, &format!("{field}.name"), "must be ASCII without spaces and '='")?;
        let sources = [self.value.is_some(), self.token.is_some(), self.secret.is_some()];
        require(
            sources.iter().filter(|set| **set).count() <= 1,
            field,
            "must have only one of value, token and secret",
        )?;
        self.token.iter().try_for_each(|token| token.check(&format!("{field}.token")))
    }
}

impl Token {
    fn check(&self, field: &str) -> Result<()> {
        self.identity.parse::<ParticipantName>().map_err(|error| invalid(&format!("{field}.identity"), error.rule))?;
        let is_role = self.role.iter().all(|role| role.parse::<Role>().is_ok());
        require(is_role, &format!("{field}.role"), "must be user, agent or tool")
    }
}

impl Storage {
    fn check(&self) -> Result<()> {
        for (name, list) in [("volumes", &self.volumes), ("configs", &self.configs)] {
            let rule = "is not supported: use room, project, images, files or empty_dirs";
            require(list.iter().all(Vec::is_empty), &format!("container.storage.{name}"), rule)?;
        }
        let lists = [
            ("room", &self.room),
            ("project", &self.project),
            ("images", &self.images),
            ("files", &self.files),
            ("empty_dirs", &self.empty_dirs),
        ];
        for (name, list) in lists {
            for (index, mount) in list.iter().flatten().enumerate() {
                let field = |part: &str| format!("container.storage.{name}[{index}].{part}");
                require(mount.path.starts_with('/'), &field("path"), "must start with a slash")?;
                require(mount.text.is_some() == (name == "files"), &field("text"), "must be set for files only")?;
                require(mount.image.is_some() == (name == "images"), &field("image"), "must be set for images only")?;
                let is_allowed = mount.subpath.is_none() || matches!(name, "room" | "project" | "images");
                require(is_allowed, &field("subpath"), "is only for room, project and images")?;
            }
        }
        Ok(())
    }
}

impl Port {
    fn check(&self, field: &str) -> Result<()> {
        let is_number = self.number().is_some_and(|number| number > 0) || self.num.iter().all(|num| num == "*");
        require(is_number, &format!("{field}.num"), "must be 1 to 65535, or \"*\"")?;
        let is_type = matches!(self.r#type.as_deref(), None | Some("http" | "tcp"));
        require(is_type, &format!("{field}.type"), "must be http or tcp")?;
        require(self.host_port.is_none(), &format!("{field}.host_port"), "is not supported: create a route")?;
        self.annotations.iter().try_for_each(check_validation)?;
        self.liveness.iter().try_for_each(|path| check_path(&format!("{field}.liveness"), path))?;
        for (index, endpoint) in self.endpoints.iter().flatten().enumerate() {
            let field = format!("{field}.endpoints[{index}]");
            check_path(&format!("{field}.path"), &endpoint.path)?;
            endpoint.annotations.iter().try_for_each(check_validation)?;
            endpoint.meshagent.iter().try_for_each(|token| token.check(&format!("{field}.meshagent")))?;
        }
        Ok(())
    }
}

pub fn check_url(field: &str, url: &str) -> Result<()> {
    check_size(field, MAX_URL_BYTES, url.len())?;
    let is_url = url.parse::<Uri>().is_ok_and(|url| matches!(url.scheme_str(), Some("http" | "https")));
    require(is_url && !url.contains(['?', '#']), field, "must be an http or https URL without query and fragment")
}

fn check_path(field: &str, path: &str) -> Result<()> {
    require(path.starts_with('/') && path.parse::<PathAndQuery>().is_ok(), field, "must be a path, such as /health")
}

fn require(holds: bool, field: &str, rule: &str) -> Result<()> {
    if holds { Ok(()) } else { Err(invalid(field, rule)) }
}
