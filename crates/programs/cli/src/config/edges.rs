//! Configuration of the edges, which serve other protocols on the gateway's port.

use std::time::Duration;

use conclave_edge::Limits;
use conclave_edge::outgoing::AddressRule;
use conclave_types::ProjectId;

use super::mail::MailConfig;
use super::models::ModelsConfig;
use super::parse::{self, Rule};
use super::{ConfigError, Layers, options};

const MAX_MIRROR_MIB: u32 = 1 << 20;
const TOOL_TIMEOUT_RANGE_MS: std::ops::RangeInclusive<u64> = 1_000..=24 * 60 * 60 * 1_000;
const MAX_ROOMS_PER_MINUTE: u32 = 1_000_000;

/// The settings of all edges. [`options`] describes each.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EdgesConfig {
    pub outgoing: AddressRule,
    pub mirror_bytes: usize,
    pub backup_repository: Option<String>,
    pub backup_key_file: Option<std::path::PathBuf>,
    pub mesh_claim_ttl: Duration,
    pub meshagent_tool_timeout: Duration,
    pub mail: Box<MailConfig>,
    pub containers: Option<Box<conclave_containers::Options>>,
    pub route_domains: conclave_routes::Domains,
    pub route_login_url: Option<String>,
    pub models: Box<ModelsConfig>,
    pub parc_project: ProjectId,
    pub parc_anyone_creates: bool,
    pub parc_anyone_reads: bool,
    pub parc_rooms_per_minute: u32,
}

impl EdgesConfig {
    pub fn defaults() -> Result<EdgesConfig, ConfigError> {
        EdgesConfig::from_layers(&Layers::gather(None, &[], Vec::new())?)
    }

    pub(super) fn from_layers(layers: &Layers) -> Result<EdgesConfig, ConfigError> {
        let mirror_mib = layers.required(&options::GATEWAY_MIRROR_MIB, |text| up_to(MAX_MIRROR_MIB, text))?;
        let rooms_per_minute = |text: &str| up_to(MAX_ROOMS_PER_MINUTE, text);
        let tool_timeout = |text: &str| parse::duration(text, TOOL_TIMEOUT_RANGE_MS);
        let outgoing = layers.optional(&options::GATEWAY_OUTGOING_ALLOW, address_rule)?.unwrap_or_default();
        Ok(EdgesConfig {
            outgoing: outgoing.clone(),
            mirror_bytes: (mirror_mib as usize).saturating_mul(1 << 20),
            backup_repository: layers.optional(&options::GATEWAY_BACKUP_REPOSITORY, repository)?,
            backup_key_file: layers.optional(&options::GATEWAY_BACKUP_KEY_FILE, |text| Ok(text.into()))?,
            mesh_claim_ttl: layers.required(&options::GATEWAY_MESH_CLAIM_TTL, parse::mesh_claim_ttl)?,
            meshagent_tool_timeout: layers.required(&options::GATEWAY_MESHAGENT_TOOL_TIMEOUT, tool_timeout)?,
            mail: Box::new(MailConfig::from_layers(layers)?),
            containers: super::containers::from_layers(layers, &outgoing)?,
            route_domains: layers.optional(&options::GATEWAY_ROUTE_DOMAINS, str::parse)?.unwrap_or_default(),
            route_login_url: layers.optional(&options::GATEWAY_ROUTE_LOGIN_URL, super::containers::url)?,
            models: Box::new(ModelsConfig::from_layers(layers)?),
            parc_project: layers.required(&options::GATEWAY_PARC_PROJECT, parse::project)?,
            parc_anyone_creates: layers.required(&options::GATEWAY_PARC_ANYONE_CREATES, parse::boolean)?,
            parc_anyone_reads: layers.required(&options::GATEWAY_PARC_ANYONE_READS, parse::boolean)?,
            parc_rooms_per_minute: layers.required(&options::GATEWAY_PARC_ROOMS_PER_MINUTE, rooms_per_minute)?,
        })
    }

    /// Returns the settings of `conclave dev`, which serves only its own machine.
    pub(super) fn for_dev(
        project: ProjectId,
        mesh_claim_ttl: Duration,
        models: ModelsConfig,
        mail: MailConfig,
        route_domains: conclave_routes::Domains,
        outgoing: AddressRule,
    ) -> EdgesConfig {
        EdgesConfig {
            outgoing,
            mirror_bytes: Limits::default().mirror_bytes,
            backup_repository: None,
            backup_key_file: None,
            mesh_claim_ttl,
            meshagent_tool_timeout: conclave_meshagent::Options::default().tool_timeout,
            mail: Box::new(mail),
            containers: None,
            route_domains,
            route_login_url: None,
            models: Box::new(models),
            parc_project: project,
            parc_anyone_creates: true,
            parc_anyone_reads: true,
            parc_rooms_per_minute: MAX_ROOMS_PER_MINUTE,
        }
    }
}

fn repository(text: &str) -> Result<String, Rule> {
    let location = text.parse::<conclave_backup::Location>();
    location.map(|_| text.to_owned()).map_err(|_| "a folder, or s3://BUCKET[/PREFIX]".to_owned())
}

fn up_to(most: u32, text: &str) -> Result<u32, Rule> {
    text.parse().ok().filter(|number| (1..=most).contains(number)).ok_or_else(|| format!("a number from 1 to {most}"))
}

pub(super) fn address_rule(text: &str) -> Result<AddressRule, Rule> {
    let ranges: Vec<&str> = text.split(',').map(str::trim).filter(|range| !range.is_empty()).collect();
    AddressRule::allowing(&ranges).map_err(|error| format!("a list of ranges; {error}"))
}
