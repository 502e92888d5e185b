//! Configuration of `conclave dev`. The configuration comes only from flags, not from a file or the environment,
//! because a local cluster shares no settings with other nodes. Only the settings of model providers, LiveKit and
//! the mail relay are also read from variables.

use std::path::PathBuf;

use conclave_objects::StoreUrl;
use conclave_types::ProjectId;

use super::error::{ConfigError, Source};
use super::mail::MailConfig;
use super::models::ModelsConfig;
use super::{Address, EdgesConfig, JobsConfig, Layers, options, parse};
use crate::flags::DevFlags;

/// Data folder used when `--data` is not given.
const DEFAULT_DATA: &str = "conclave-data";

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DevConfig {
    /// True if the demo's programs run.
    pub demo: bool,
    /// Number of hosts: 1 or 3.
    pub hosts: u16,
    pub data: DevDataLocation,
    /// Number of shards of a new cluster.
    pub shards: u16,
    /// Listen address of the gateway; always loopback.
    pub listen: Address,
    /// True if all connections use TLS, with certificates that the cluster creates.
    pub tls: bool,
    pub project: ProjectId,
    pub edges: EdgesConfig,
    pub jobs: JobsConfig,
    pub tables: conclave_table_server::Options,
    pub object_store: Option<StoreUrl>,
    /// Log filter in `tracing` syntax.
    pub log: String,
}

/// Location of a development cluster's data.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DevDataLocation {
    Folder(PathBuf),
    /// A temporary folder that is removed on exit.
    Ephemeral,
}

/// Validates the flags of `conclave dev`.
pub fn load_dev(flags: &DevFlags) -> Result<DevConfig, ConfigError> {
    let data = match (&flags.data, flags.ephemeral) {
        (None, true) => DevDataLocation::Ephemeral,
        (Some(folder), false) => DevDataLocation::Folder(folder.clone()),
        (None, false) => DevDataLocation::Folder(PathBuf::from(DEFAULT_DATA)),
        (Some(_), true) => {
            return Err(ConfigError::Conflict {
                problem: "--data and --ephemeral are both given".to_owned(),
                remedy: "keep one of them".to_owned(),
            });
        }
    };
    let project = value("project", &flags.project, parse::project)?;
    let mesh_claim_ttl = value("mesh-claim-ttl", &flags.mesh_claim_ttl, parse::mesh_claim_ttl)?;
    let jobs = Layers::gather(None, &[], [flags.jobs.given(), flags.engines.given()].concat())?;
    let models = ModelsConfig::for_dev(&flags.models, super::process_environment())?;
    let mail = MailConfig::for_dev(&flags.mail, super::process_environment())?;
    let route_domains = value("route-domains", &flags.route_domains, str::parse)?;
    let outgoing = value("outgoing-allow", &flags.outgoing_allow, super::edges::address_rule)?;
    Ok(DevConfig {
        hosts: value("hosts", &flags.hosts, hosts)?,
        shards: value("shards", &flags.shards, parse::shards)?,
        listen: value("listen", &flags.listen, if flags.tls { localhost } else { loopback })?,
        tls: flags.tls,
        demo: flags.demo,
        jobs: JobsConfig::from_layers(&jobs)?,
        tables: super::table_server::from_layers(&jobs)?,
        object_store: jobs.optional(&options::CLUSTER_OBJECT_STORE, str::parse)?,
        edges: EdgesConfig {
            containers: super::containers::for_dev(flags, &outgoing)?,
            ..EdgesConfig::for_dev(project.clone(), mesh_claim_ttl, models, mail, route_domains, outgoing)
        },
        project,
        log: value("log", &flags.log, parse::log_filter)?,
        data,
    })
}

fn value<T>(flag: &str, text: &str, parse: fn(&str) -> Result<T, parse::Rule>) -> Result<T, ConfigError> {
    parse(text).map_err(|rule| ConfigError::InvalidValue {
        field: format!("dev.{flag}"),
        value: format!("{text:?}"),
        place: Source::Flag { flag: format!("--{flag}") },
        rule,
    })
}

fn hosts(text: &str) -> Result<u16, parse::Rule> {
    text.parse().ok().filter(|hosts| [1, 3].contains(hosts)).ok_or_else(|| "1 or 3".to_owned())
}

fn localhost(text: &str) -> Result<Address, parse::Rule> {
    let rule = "on localhost, 127.0.0.1 or [::1], the only names in the certificate of --tls";
    Some(loopback(text)?).filter(Address::is_localhost).ok_or_else(|| rule.to_owned())
}

pub(super) fn loopback(text: &str) -> Result<Address, parse::Rule> {
    let address = parse::address(text)?;
    if address.is_loopback() {
        return Ok(address);
    }
    Err("a loopback address; `conclave host` and `conclave gateway` serve other machines".to_owned())
}
