//! `conclave doctor`: checks this machine and the configuration that a node would start with.
//!
//! Each check has two parts: minimal code that takes a measurement, and a pure function that evaluates the measurement.
//! Tests can therefore cover every failure by passing in a made-up measurement.
//!
//! The command changes nothing on the machine. The disk check writes to an unnamed temporary file, which disappears
//! when the process exits. The check of the object store deletes the one object that it writes,
//! and the check of engines its temporary files.
//! The check of containers leaves an empty image in the engine.
//!
//! Start reading at [`Finding`], then read the checks: [`machine`], [`disk`], [`folder`], [`port`],
//! [`certificates`], [`engine`] and [`peers()`].

mod certificates;
mod clusters;
mod containers;
mod disk;
mod engine;
mod finding;
mod folder;
mod machine;
mod peers;
mod port;
mod stores;

use std::path::Path;
use std::time::SystemTime;

use anyhow::{Result, ensure};
use clap::{Args, Subcommand};
use conclave_cluster::{ClusterToken, MetaClient, Origin, arrival};
use conclave_network::Network;
use conclave_tls::NodeTls;

use crate::config::{self, Address, ConfigError};
use crate::flags::{GatewayFlags, HostFlags, Output, TableServerFlags};
use crate::origin;
use crate::verbs::print;
use finding::{Finding, Verdict};
use peers::Need;

#[derive(Debug, Clone, Args)]
pub struct DoctorArgs {
    /// Output format of the findings
    #[arg(long, global = true, value_enum, default_value_t = Output::Table)]
    pub output: Output,
    #[command(subcommand)]
    pub role: DoctorRole,
}

#[derive(Debug, Clone, Subcommand)]
pub enum DoctorRole {
    /// Check the machine and configuration for `conclave host`; takes the same flags
    Host(Box<HostFlags>),
    /// Check the machine and configuration for `conclave gateway`; takes the same flags
    Gateway(Box<GatewayFlags>),
    /// Check the machine and configuration for `conclave tables`; takes the same flags
    Tables(Box<TableServerFlags>),
}

/// Runs `conclave doctor`. Fails if any check finds a problem; warnings do not fail the command.
pub async fn run(arguments: DoctorArgs) -> Result<()> {
    let environment = config::process_environment();
    let findings = match &arguments.role {
        DoctorRole::Host(flags) => host(flags, &environment).await,
        DoctorRole::Gateway(flags) => gateway(flags, &environment).await,
        DoctorRole::Tables(flags) => Box::pin(tables(flags, &environment)).await,
    };
    let findings = findings.unwrap_or_else(|error| misconfigured(&error));
    print::text(&finding::rendered(arguments.output, &findings)?)?;
    let problems = findings.iter().filter(|finding| finding.verdict == Verdict::Problem).count();
    ensure!(problems == 0, "{problems} of {} checks found a problem", findings.len());
    Ok(())
}

async fn host(flags: &HostFlags, environment: &[(String, String)]) -> Result<Vec<Finding>, ConfigError> {
    let config = &config::load_host(flags, environment)?;
    let token = &config.cluster.token;
    let own = config.own_address();
    let tls = config.node_tls.as_ref().map(|tls| tls.load_for_host(&own.to_string())).transpose()?;
    let network = tls.as_ref().map(NodeTls::network).unwrap_or_default();
    let mut findings = vec![loaded(), machine::processor()];
    findings.extend(machine::memory());
    findings.push(machine::check_own_open_file_limit());
    findings
        .push(port::evaluate(&config.listen, &port::read(&config.listen, port::is_host(&config.listen, token)).await));
    findings.extend(tls.iter().flat_map(|tls| certificates::evaluate(&tls.status(), SystemTime::now())));
    let client = MetaClient::over(network.clone(), token.clone());
    let is_new = arrival::is_new(&config.data, token);
    let cluster = if is_new { origin::find_cluster(config, &client).await } else { None };
    let folder = folder::look(config, cluster.as_ref());
    findings.push(folder.finding);
    findings.extend(check_data_disk(&config.data, config.cluster.disk_reserve_bytes).await);
    // Check that the address is free, but only for a new data folder. With a used folder, this host may already be
    // running, and the check would find the host itself at the address.
    if !folder.is_used
        && let Some(advertise) = &config.advertise
        && let Err(error) = arrival::check_address_is_free(&client, &advertise.to_string()).await
    {
        findings.push(Finding::problem("address", error.to_string(), "the host does not start"));
    }
    let mut others = config.bootstrap.other_hosts(&own.to_string());
    if let (true, Some(Origin::Founder { hosts, position })) = (others.is_empty(), &folder.origin) {
        others.clone_from(hosts);
        others.retain(|host| Some(host) != hosts.get(*position));
    }
    // A joining host depends on the configured hosts only at its first start, when it must reach at least one of them.
    // At later starts, it remembers the addresses of the other hosts.
    let must_join = !folder.is_used && folder.origin == Some(Origin::Joined);
    let need = if must_join { Need::AtLeastOneHost } else { Need::NoHosts };
    findings.extend(peers(&network, &others, token, need).await);
    Ok(findings)
}

async fn gateway(flags: &GatewayFlags, environment: &[(String, String)]) -> Result<Vec<Finding>, ConfigError> {
    let config = config::load_gateway(flags, environment)?;
    let client_tls = config.tls.as_ref().map(|tls| tls.load()).transpose()?;
    let node_tls = config.node_tls.as_ref().map(|tls| tls.load_for_gateway_or_operator()).transpose()?;
    let network = node_tls.as_ref().map(NodeTls::network).unwrap_or_default();
    let mut findings = vec![loaded(), machine::check_own_open_file_limit()];
    findings.push(port::evaluate(&config.listen, &port::read(&config.listen, port::is_gateway(&config.listen)).await));
    let statuses = [client_tls.map(|tls| tls.status()), node_tls.map(|tls| tls.status())];
    findings.extend(statuses.iter().flatten().flat_map(|status| certificates::evaluate(status, SystemTime::now())));
    let hosts: Vec<String> = config.hosts.iter().map(Address::to_string).collect();
    let token = config.token.preferred();
    findings.extend(peers(&network, &hosts, token, Need::AtLeastOneHost).await);
    findings.extend(Box::pin(containers::check(&config)).await);
    findings.extend(Box::pin(stores::check(&config, token)).await);
    Ok(findings)
}

async fn tables(flags: &TableServerFlags, environment: &[(String, String)]) -> Result<Vec<Finding>, ConfigError> {
    let (config, engines) = config::load_table_server(flags, environment)?;
    let tls = config.node_tls.as_ref().map(|tls| tls.load_for_gateway_or_operator()).transpose()?;
    let network = tls.as_ref().map(NodeTls::network).unwrap_or_default();
    let mut findings = vec![loaded(), machine::check_own_open_file_limit()];
    findings.extend(engine::check(&engines));
    findings.extend(tls.iter().flat_map(|tls| certificates::evaluate(&tls.status(), SystemTime::now())));
    let hosts: Vec<String> = config.hosts.iter().map(Address::to_string).collect();
    let token = config.token.preferred();
    findings.extend(peers(&network, &hosts, token, Need::AtLeastOneHost).await);
    Ok(findings)
}

/// Returns the findings to report when the configuration fails to load. They are the load error, and the results of the
/// two checks that need no configuration: CPU and open-file limit.
fn misconfigured(error: &ConfigError) -> Vec<Finding> {
    let remedy = "correct it; deploy/conclave.toml lists every option";
    vec![
        Finding::problem("configuration", error.to_string(), remedy),
        machine::processor(),
        machine::check_own_open_file_limit(),
    ]
}

fn loaded() -> Finding {
    Finding::ok("configuration", "is complete and valid")
}

async fn check_data_disk(data: &Path, reserve_bytes: Option<u64>) -> Vec<Finding> {
    let folder = disk::existing(data).to_owned();
    // Use a blocking thread, because measuring the disk waits for several dozen syncs.
    let readings =
        tokio::task::spawn_blocking(move || (disk::space(&folder), disk::measure_median_sync_time(&folder))).await;
    match readings {
        Ok((space, sync)) => {
            vec![disk::check_free_disk_space(&space, reserve_bytes), disk::check_disk_sync_time(&sync)]
        }
        Err(error) => vec![Finding::problem("disk", format!("cannot be looked at: {error}"), "report this as a bug")],
    }
}

async fn peers(network: &Network, addresses: &[String], token: &ClusterToken, need: Need) -> Vec<Finding> {
    let greeted = peers::probe_hosts(network, addresses, token).await;
    let mut findings = peers::evaluate(&greeted, need);
    findings.extend(clusters::check(MetaClient::over(network.clone(), token.clone()), &greeted).await);
    findings.extend(peers::check_clocks(&greeted));
    findings
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;
    use crate::flags::{Cli, Command};

    #[test]
    fn doctor_host_command_accepts_the_flags_of_the_host_command() {
        let line = "conclave doctor host --data here --output json";
        let Command::Doctor(arguments) = Cli::try_parse_from(line.split(' ')).unwrap().command else {
            panic!("another command")
        };
        assert_eq!(arguments.output, Output::Json);
        assert!(matches!(arguments.role, DoctorRole::Host(flags) if flags.sets(&config::options::HOST_DATA)));
    }

    #[test]
    fn invalid_configuration_is_reported_as_a_problem_with_a_fix() {
        let environment = [("CONCLAVE_HOST_LISTN".to_owned(), "127.0.0.1:1".to_owned())];
        let error = config::load_host(&HostFlags::default(), &environment).unwrap_err();
        let found = &misconfigured(&error)[0];
        assert_eq!((found.check, found.verdict), ("configuration", Verdict::Problem));
        assert!(found.found.contains("the nearest is CONCLAVE_HOST_LISTEN"), "{found:?}");
    }
}
