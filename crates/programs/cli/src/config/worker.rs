//! Configuration of the `worker` role.

use std::ops::RangeInclusive;
use std::time::Duration;

use conclave_objects::StoreUrl;
use conclave_telemetry::LogFormat;

use super::{Address, ConfigError, EdgesConfig, GivenToken, Layers, NodeTlsConfig, options, parse, token};
use crate::flags::WorkerFlags;

const HOUR_MS: u64 = 60 * 60 * 1_000;
const LEASE_RANGE_MS: RangeInclusive<u64> = 1_000..=10 * 60 * 1_000;
const QUIET_RANGE_MS: RangeInclusive<u64> = 1_000..=24 * HOUR_MS;
const WEBHOOK_TIMEOUT_RANGE_MS: RangeInclusive<u64> = 1_000..=2 * 60 * 1_000;
const WEBHOOK_PAUSE_RANGE_MS: RangeInclusive<u64> = 1..=24 * HOUR_MS;
const GRACE_RANGE_MS: RangeInclusive<u64> = 0..=720 * HOUR_MS;

/// Configuration of `conclave worker`. [`options`] describes each setting.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WorkerConfig {
    pub hosts: Vec<Address>,
    pub token: GivenToken,
    pub node_tls: Option<NodeTlsConfig>,
    pub probe_listen: Option<Address>,
    pub object_store: Option<StoreUrl>,
    pub edges: EdgesConfig,
    pub jobs: JobsConfig,
    pub log: String,
    pub log_format: LogFormat,
}

/// The settings of the work itself, which `conclave dev` has too.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct JobsConfig {
    pub lease: Duration,
    pub run_quiet: Duration,
    pub webhooks: conclave_webhooks::Options,
    pub object_grace: Duration,
}

/// Loads the configuration of `conclave worker`.
pub fn load_worker(flags: &WorkerFlags, environment: &[(String, String)]) -> Result<WorkerConfig, ConfigError> {
    let layers = Layers::gather(flags.config.as_deref(), environment, flags.given())?;
    let hosts = match layers.optional(&options::GATEWAY_HOSTS, parse::addresses)? {
        Some(of_gateway) => layers.optional(&options::WORKER_HOSTS, parse::addresses)?.unwrap_or(of_gateway),
        None => layers.required(&options::WORKER_HOSTS, parse::addresses)?,
    };
    Ok(WorkerConfig {
        hosts,
        token: token(&layers)?,
        node_tls: NodeTlsConfig::from_layers(&layers)?,
        probe_listen: layers.optional(&options::WORKER_PROBE_LISTEN, parse::address)?,
        object_store: layers.optional(&options::CLUSTER_OBJECT_STORE, str::parse)?,
        edges: EdgesConfig::from_layers(&layers)?,
        jobs: JobsConfig::from_layers(&layers)?,
        log: layers.required(&options::WORKER_LOG, parse::log_filter)?,
        log_format: layers.required(&options::WORKER_LOG_FORMAT, parse::log_format)?,
    })
}

impl JobsConfig {
    pub(super) fn from_layers(layers: &Layers) -> Result<JobsConfig, ConfigError> {
        Ok(JobsConfig {
            lease: layers.required(&options::WORKER_LEASE, |text| parse::duration(text, LEASE_RANGE_MS))?,
            run_quiet: layers.required(&options::WORKER_RUN_QUIET, |text| parse::duration(text, QUIET_RANGE_MS))?,
            webhooks: conclave_webhooks::Options {
                timeout: layers.required(&options::WORKER_WEBHOOK_TIMEOUT, |text| {
                    parse::duration(text, WEBHOOK_TIMEOUT_RANGE_MS)
                })?,
                retries: layers.required(&options::WORKER_WEBHOOK_RETRIES, |text| {
                    text.split(',').map(|pause| parse::duration(pause.trim(), WEBHOOK_PAUSE_RANGE_MS)).collect()
                })?,
            },
            object_grace: layers
                .required(&options::WORKER_OBJECT_GRACE, |text| parse::duration(text, GRACE_RANGE_MS))?,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn load(variables: &[(&str, &str)]) -> Result<WorkerConfig, String> {
        let flags = WorkerFlags::default().with(&options::CLUSTER_TOKEN, "change-me-everywhere");
        let variables: Vec<_> =
            variables.iter().map(|(name, value)| (format!("CONCLAVE_{name}"), value.to_string())).collect();
        load_worker(&flags, &variables).map_err(|error| error.to_string())
    }

    #[test]
    fn worker_takes_the_hosts_of_the_gateway_unless_it_has_its_own() {
        let both = [("GATEWAY_HOSTS", "a:1"), ("WORKER_HOSTS", "b:1")];
        assert_eq!([1, 2].map(|given| load(&both[..given]).unwrap().hosts[0].to_string()), ["a:1", "b:1"]);
        assert!(load(&[]).unwrap_err().contains("CONCLAVE_WORKER_HOSTS"));
    }

    #[test]
    fn bad_worker_setting_is_named_with_its_range() {
        let error = load(&[("WORKER_HOSTS", "a:1"), ("WORKER_LEASE", "5ms")]).unwrap_err();
        assert!(error.contains("worker.lease") && error.contains("from 1s to 10m"), "{error}");
    }
}
