//! The steps that install the released chart and image, and upgrade them to the current ones while 400 clients write.

use std::path::PathBuf;

use anyhow::{Context, Result, ensure};

use super::cluster::quoted;
use super::health::{self, eventually};
use super::steps::{HOST_PODS, KUBECTL, NEW_TAG, OLD_TAG, Trial};
use crate::cargo::SUITES;
use crate::packages::EDITORS;
use crate::quick_build::Packages;
use crate::setup::Purpose;
use crate::{prepared_quick_build, released};

const GATEWAY_PODS: &str = "pods --selector app.kubernetes.io/component=gateway";
/// The roles that run as Deployments.
const ROLES: [&str; 3] = ["tables", "worker", "gateway"];
/// The program of the package `conclave-tests` that runs a command while clients write.
const CLIENTS_PROGRAM: &str = "with-many-clients";

pub fn install_released_version(trial: &Trial) -> Result<()> {
    let build = prepared_quick_build(Purpose::Build)?;
    let programs = released::quick_programs(&build)?;
    let checkout = released::checkout(&build.cargo)?;
    trial.cluster.load_image(&build.cargo, &checkout, &programs, OLD_TAG)?;
    trial.install_from(&checkout, OLD_TAG)
}

pub fn upgrade_one_host(trial: &Trial) -> Result<()> {
    run_while_clients_write(trial, "upgrade-one-host")?;
    wait_for_image_tags(trial, [OLD_TAG, OLD_TAG, NEW_TAG], OLD_TAG)
}

/// Restarts one pod of each role that still runs the released image, as the drain of a node would. The pods must accept
/// the settings that the current chart has written.
pub fn restart_old_pods(trial: &Trial) -> Result<()> {
    for role in ["host"].into_iter().chain(ROLES) {
        let pods = format!("pods --selector app.kubernetes.io/component={role}");
        let names = trial.list(&pods, "{.metadata.name}")?;
        let first = names.first().with_context(|| format!("no pod has the role {role}"))?;
        trial.cluster.run(&format!("{KUBECTL} delete pod {first}"))?;
        eventually(|| {
            ensure!(trial.list(&pods, "{.metadata.name}")?.len() == names.len(), "{first} has no successor");
            trial.cluster.output(&format!("{KUBECTL} wait --for=condition=Ready --timeout=10s {pods}"))
        })?;
    }
    wait_for_image_tags(trial, [OLD_TAG, OLD_TAG, NEW_TAG], OLD_TAG)
}

pub fn roll_back(trial: &Trial) -> Result<()> {
    run_while_clients_write(trial, "rollback")?;
    wait_for_image_tags(trial, [OLD_TAG; 3], OLD_TAG)
}

pub fn upgrade_everything(trial: &Trial) -> Result<()> {
    upgrade_one_host(trial)?;
    health::check_messages_and_post_another(trial.cluster)?;
    run_while_clients_write(trial, "finish-upgrade")?;
    wait_for_image_tags(trial, [NEW_TAG; 3], NEW_TAG)
}

/// Runs the command block `name` from `docs/kubernetes.md` while clients write. Fails if a call fails, a write is lost,
/// or a client reconnects more than once for each gateway.
fn run_while_clients_write(trial: &Trial, name: &str) -> Result<()> {
    let (program, editors) = build_clients()?;
    let gateways = trial.list(GATEWAY_PODS, "{.metadata.name}")?;
    let mut commands = trial.print_documented_code_block(name)?;
    // An old gateway keeps its clients for a while after the rollout is complete.
    commands.push_str(&format!(
        "
        {KUBECTL} rollout status deployment/conclave-gateway
        for pod in $({KUBECTL} get {GATEWAY_PODS} --output 'jsonpath={{.items[?(@.metadata.deletionTimestamp)].metadata.name}}')
        do {KUBECTL} wait --for=delete --timeout=5m pod/$pod; done"
    ));
    trial.cluster.run(&format!(
        "CONCLAVE_TOKEN=$({KUBECTL} exec conclave-host-0 -- conclave token create --name writer)
        address=$({KUBECTL} get service conclave-gateway --output jsonpath={{.spec.clusterIP}}):7080
        export CONCLAVE_TOKEN {variable}={editors}
        {program} $address {max_reconnects} bash -euo pipefail -c {commands}",
        variable = EDITORS.variable,
        editors = quoted(&editors.to_string_lossy()),
        program = quoted(&program.to_string_lossy()),
        max_reconnects = gateways.len(),
        commands = quoted(&commands),
    ))
}

/// Returns the path of [`CLIENTS_PROGRAM`], and the folder with the npm packages of its editors.
fn build_clients() -> Result<(PathBuf, PathBuf)> {
    let build = prepared_quick_build(Purpose::Build)?;
    let command = build.test_command(&Packages::one(SUITES), &["--bin", CLIENTS_PROGRAM]);
    let cargo = &build.cargo;
    Ok((cargo.build_and_locate_binary(command, CLIENTS_PROGRAM)?, EDITORS.installed(cargo.root(), &cargo.tools())?))
}

/// Waits until the pods of the three hosts, in order, and the Deployments of the other roles have these image tags.
fn wait_for_image_tags(trial: &Trial, hosts: [&str; 3], others: &str) -> Result<()> {
    let tags = hosts.into_iter().chain([others; ROLES.len()]);
    let expected: Vec<String> = tags.map(|tag| format!("localhost/conclave:{tag}")).collect();
    let deployments = format!("deployments --selector 'app.kubernetes.io/component in ({})'", ROLES.join(","));
    eventually(|| {
        let mut images = trial.list(HOST_PODS, "{.spec.containers[0].image}")?;
        images.extend(trial.list(&deployments, "{.spec.template.spec.containers[0].image}")?);
        ensure!(images == expected, "the images are {images:?}, not {expected:?}");
        Ok(())
    })
}
