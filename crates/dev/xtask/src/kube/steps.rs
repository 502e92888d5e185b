//! The steps of `cargo xtask kube`. Each step expects the state that the previous step leaves.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use anyhow::{Context, Result, bail, ensure};

use super::cluster::{Cluster, quoted};
use super::health::{self, SHARDS, eventually};
use super::page::Page;
use super::upgrade;
use crate::checkout;
use crate::setup::Purpose;
use crate::shipped::Programs;

/// The image tag that `docs/kubernetes.md` uses for the released version.
pub const OLD_TAG: &str = crate::released::VERSION;
/// The image tag that `docs/kubernetes.md` uses for the current version.
pub const NEW_TAG: &str = env!("CARGO_PKG_VERSION");
/// Values that are added to each `helm install`, so that the steps are quick on a small machine.
const QUICK_VALUES: &str = "hosts.minReadySeconds=2,hosts.resources.requests.cpu=50m,\
    hosts.resources.requests.memory=128Mi,gateways.resources.requests.cpu=50m,gateways.drainSeconds=1";
pub const KUBECTL: &str = "kubectl --namespace rooms";
const UPGRADE: &str = "helm upgrade conclave helm/conclave --namespace rooms --reset-then-reuse-values";
pub const HOST_PODS: &str = "pods --selector app.kubernetes.io/component=host";
const ZONE_LABEL: &str = "topology.kubernetes.io/zone";

#[derive(Debug)]
pub struct Step {
    pub name: &'static str,
    action: fn(&Trial) -> Result<()>,
    /// Number of hosts after the step. `None` if no Helm release is installed then.
    hosts: Option<usize>,
}

pub static STEPS: [Step; 21] = [
    Step { name: "image", action: load_image, hosts: None },
    Step { name: "install-released", action: upgrade::install_released_version, hosts: Some(3) },
    Step { name: "upgrade-one-host", action: upgrade::upgrade_one_host, hosts: Some(3) },
    Step { name: "restart-old-pods", action: upgrade::restart_old_pods, hosts: Some(3) },
    Step { name: "rollback", action: upgrade::roll_back, hosts: Some(3) },
    Step { name: "upgrade", action: upgrade::upgrade_everything, hosts: Some(3) },
    Step { name: "install", action: |trial| trial.install_from(&checkout::root()?, NEW_TAG), hosts: Some(3) },
    Step { name: "test", action: |trial| trial.run_documented_code_block("test"), hosts: Some(3) },
    Step { name: "containers", action: run_containers, hosts: Some(3) },
    Step { name: "scale-up", action: scale_up, hosts: Some(5) },
    Step { name: "zones", action: spread_over_zones, hosts: Some(5) },
    Step { name: "scale-down", action: scale_down, hosts: Some(3) },
    Step { name: "scale-rollback", action: roll_back_helm_release_twice, hosts: Some(3) },
    Step { name: "kubectl-scale", action: scale_with_kubectl, hosts: Some(3) },
    Step { name: "scale-refused", action: expect_unsafe_scaling_is_refused, hosts: Some(3) },
    Step { name: "lose-node", action: check_recovery_from_node_loss, hosts: Some(3) },
    Step { name: "lose-volume", action: check_recovery_from_lost_volume, hosts: Some(3) },
    Step { name: "reinstall", action: |trial| trial.run_documented_code_block("reinstall"), hosts: Some(4) },
    Step { name: "restore", action: super::restore::delete_namespace_and_restore, hosts: Some(3) },
    Step { name: "remove", action: remove, hosts: None },
    Step { name: "monitored", action: super::monitored::install_and_cause_faults, hosts: None },
];

impl Step {
    pub fn named(name: &str) -> Result<&'static Step> {
        STEPS.iter().find(|step| step.name == name).with_context(|| {
            let names: Vec<&str> = STEPS.iter().map(|step| step.name).collect();
            format!("--steps: there is no step `{name}`; the steps are {}", names.join(", "))
        })
    }

    /// Runs the step. If the step names a number of hosts, then checks that all shards are fully replicated and that no
    /// earlier message is lost.
    pub fn run(&self, trial: &Trial) -> Result<()> {
        (self.action)(trial)?;
        let Some(hosts) = self.hosts else { return Ok(()) };
        health::wait_until_fully_replicated(trial.cluster, hosts)?;
        health::check_messages_and_post_another(trial.cluster)
    }
}

/// The cluster under test and the commands to run in it.
pub struct Trial<'a> {
    pub cluster: &'a Cluster,
    pub page: &'a Page,
}

impl Trial<'_> {
    /// Prints and returns the command block `name` from `docs/kubernetes.md`. The example names of the registry and of
    /// a node are replaced with real ones.
    pub fn print_documented_code_block(&self, name: &str) -> Result<String> {
        let commands = self.page.block(name)?.replace("registry.example/", "localhost/");
        let commands = commands.replace("worker-3", &self.last_kubernetes_node_name()?);
        for line in commands.lines() {
            println!("$ {line}");
        }
        Ok(commands)
    }

    fn run_documented_code_block(&self, name: &str) -> Result<()> {
        self.cluster.run(&with_installation_values(&self.print_documented_code_block(name)?, NEW_TAG))
    }

    /// Installs the chart of `checkout` with the image `tag`, and creates the test rooms. First removes any earlier
    /// installation, which may have stopped at any step.
    pub fn install_from(&self, checkout: &Path, tag: &str) -> Result<()> {
        self.cluster.run(
            "kubectl taint nodes --all node.kubernetes.io/out-of-service- 2>/dev/null || true
            helm uninstall conclave --namespace rooms --ignore-not-found
            kubectl delete namespace rooms --ignore-not-found
            kubectl create namespace rooms
            kubectl label namespace rooms pod-security.kubernetes.io/enforce=restricted",
        )?;
        let commands = with_installation_values(&self.print_documented_code_block("install")?, tag);
        self.cluster.run(&format!("cd {}\n{commands}", quoted(&checkout.to_string_lossy())))?;
        health::create_rooms(self.cluster)
    }

    /// Runs a `kubectl get`, and returns one line with the given JSON paths for each object.
    pub fn list(&self, objects: &str, paths: &str) -> Result<Vec<String>> {
        let get = format!(r#"{KUBECTL} get {objects} --output 'jsonpath={{range .items[*]}}{paths}{{"\n"}}{{end}}'"#);
        Ok(self.cluster.output(&get)?.lines().map(str::to_owned).collect())
    }

    fn last_kubernetes_node_name(&self) -> Result<String> {
        self.list("nodes", "{.metadata.name}")?.pop().context("the cluster has no nodes")
    }

    /// Runs `change`, and fails if it restarts a gateway or one of the first three hosts.
    fn check_change_restarts_no_pod(&self, change: impl FnOnce() -> Result<()>) -> Result<()> {
        let selector = "pods --selector 'app.kubernetes.io/component in (host,gateway),\
            apps.kubernetes.io/pod-index notin (3,4)'";
        let paths = "{.metadata.name} {.status.containerStatuses[0].containerID}";
        let before = self.list(selector, paths)?;
        change()?;
        let after = self.list(selector, paths)?;
        ensure!(after.iter().all(|container| before.contains(container)), "pods restarted: {before:?}, {after:?}");
        Ok(())
    }
}

/// Returns `commands`, preceded by a shell function that adds the test's values to each `helm install`.
pub fn with_installation_values(commands: &str, tag: &str) -> String {
    let values = format!("--set image.tag={tag},config.cluster.shards={SHARDS},{QUICK_VALUES}");
    let helm = format!(r#"helm() {{ [ "$1" != install ] || set -- "$@" {values}; command helm "$@"; }}"#);
    format!("{helm}\n{commands}")
}

fn load_image(trial: &Trial) -> Result<()> {
    let cargo = crate::prepared(Purpose::Build)?;
    let programs = Programs { conclave: cargo.named_or_shipped_binary()?, tables: cargo.named_or_shipped_engine()? };
    trial.cluster.load_image(&cargo, &checkout::root()?, &programs, NEW_TAG)
}

fn run_containers(trial: &Trial) -> Result<()> {
    let drain = super::cluster::quoted(&trial.print_documented_code_block("drain")?);
    let run = |part| format!("DRAIN={drain} tests/containers/kubernetes/{part}.sh localhost/conclave:{NEW_TAG}");
    ["limits", "services"].into_iter().try_for_each(|part| trial.cluster.run(&run(part)))
}

fn scale_up(trial: &Trial) -> Result<()> {
    trial.check_change_restarts_no_pod(|| trial.run_documented_code_block("add-hosts"))
}

fn scale_down(trial: &Trial) -> Result<()> {
    trial.check_change_restarts_no_pod(|| trial.run_documented_code_block("remove-hosts"))
}

/// Gives each host's pod the zone label of its Kubernetes node, which Kubernetes 1.35 does by itself. Then checks the
/// number of replicas in each zone.
fn spread_over_zones(trial: &Trial) -> Result<()> {
    let label = format!("{{.metadata.labels.{}}}", ZONE_LABEL.replace('.', "\\."));
    for line in trial.list(HOST_PODS, &format!("{{.metadata.name}} {{.spec.nodeName}} {label}"))? {
        // Skip a pod that already has the zone label. For such a pod, the output line has the zone as a third word and
        // does not match this pattern.
        let [pod, node] = line.split_whitespace().collect::<Vec<_>>()[..] else { continue };
        let zone = trial.cluster.output(&format!("kubectl get node {node} --output 'jsonpath={label}'"))?;
        // A container reads the zone label only when it starts, so restart the container with `kill 1`. Deleting the
        // pod instead would lose the label.
        trial.cluster.run(&format!("{KUBECTL} label pod {pod} {ZONE_LABEL}={zone}"))?;
        trial.cluster.run(&format!("{KUBECTL} exec {pod} -- sh -c 'kill 1'"))?;
        eventually(|| {
            let hosts = health::status(trial.cluster, "")?;
            let host = hosts.iter().find(|host| host["host"].as_str().is_some_and(|name| name.starts_with(pod)));
            ensure!(host.is_some_and(|host| host["zone"] == zone.as_str()), "{pod} is not in {zone}: {host:?}");
            Ok(())
        })?;
    }
    eventually(|| {
        let mut replicas = BTreeMap::<String, u64>::new();
        for host in health::status(trial.cluster, "")? {
            *replicas.entry(host["zone"].to_string()).or_default() += host["replicas"].as_u64().unwrap_or_default();
        }
        ensure!(replicas.values().eq(&[SHARDS; 3]), "each of three zones needs {SHARDS} replicas: {replicas:?}");
        Ok(())
    })?;
    trial.run_documented_code_block("zones")
}

/// Runs `helm rollback` twice: first to five hosts, where the re-added hosts reuse their old volumes, and then to three
/// hosts again.
fn roll_back_helm_release_twice(trial: &Trial) -> Result<()> {
    trial.check_change_restarts_no_pod(|| {
        trial.cluster.run("helm rollback conclave --namespace rooms")?;
        health::wait_until_fully_replicated(trial.cluster, 5)?;
        health::check_messages_and_post_another(trial.cluster)?;
        trial.cluster.run("helm rollback conclave --namespace rooms")
    })
}

/// Adds a fourth host, stops it without a drain, brings it back, and then removes it with a drain.
fn scale_with_kubectl(trial: &Trial) -> Result<()> {
    trial.run_documented_code_block("kubectl-add-host")?;
    health::wait_until_fully_replicated(trial.cluster, 4)?;
    health::check_messages_and_post_another(trial.cluster)?;

    trial.cluster.run(&format!("{KUBECTL} scale statefulset conclave-host --replicas=3"))?;
    eventually(|| {
        let pods = trial.list(HOST_PODS, "{.metadata.name}")?;
        ensure!(pods.len() == 3, "the fourth host has not stopped: {pods:?}");
        Ok(())
    })?;
    // Check that the shards that had a replica on the stopped host still serve requests with their two other replicas.
    health::check_messages_and_post_another(trial.cluster)?;
    trial.cluster.run(&format!("{KUBECTL} scale statefulset conclave-host --replicas=4"))?;
    health::wait_until_fully_replicated(trial.cluster, 4)?;

    trial.run_documented_code_block("kubectl-remove-host")
}

fn expect_unsafe_scaling_is_refused(trial: &Trial) -> Result<()> {
    let expect_refusal = |command: &str, reason: &str| match trial.cluster.output(command) {
        Ok(_) => bail!("`{command}` was accepted"),
        Err(error) if format!("{error:#}").contains(reason) => Ok(()),
        Err(error) => Err(error.context(format!("`{command}` was refused without the reason `{reason}`"))),
    };
    let too_few = format!("{UPGRADE} --set hosts.count=2 || {{ {KUBECTL} logs job/conclave-before-upgrade; false; }}");
    expect_refusal(&too_few, "too few hosts")?;
    trial.run_documented_code_block("refuse-kubectl-scale")?;
    // Kubernetes takes a moment to enforce a new policy, so the first attempts to scale down may be accepted. Use a dry
    // run, so that such an attempt stops no host.
    let scale = format!("{KUBECTL} scale statefulset conclave-host --replicas=2 --dry-run=server");
    eventually(|| expect_refusal(&scale, "must be drained"))
}

fn check_recovery_from_node_loss(trial: &Trial) -> Result<()> {
    let node = trial.last_kubernetes_node_name()?;
    let nodes = trial.list(HOST_PODS, "{.spec.nodeName}")?;
    ensure!(nodes.iter().filter(|name| **name == node).count() == 1, "{node} must run one host, but not in {nodes:?}");
    trial.cluster.stop_node(&node)?;
    trial.cluster.run(&format!("kubectl wait node/{node} --for=condition=Ready=Unknown --timeout=5m"))?;
    // One of the three hosts is down. The other two must still serve all rooms.
    health::check_messages_and_post_another(trial.cluster)?;
    trial.run_documented_code_block("lose-node")?;
    eventually(|| {
        ensure!(!trial.list(HOST_PODS, "{.spec.nodeName}")?.contains(&node), "a host is still on {node}");
        Ok(())
    })?;
    // Both other nodes have a host, so the third waits for its node.
    trial.cluster.start_nodes()?;
    trial.run_documented_code_block("node-returns")?;
    health::wait_until_fully_replicated(trial.cluster, 3)?;
    let nodes = BTreeSet::from_iter(trial.list(HOST_PODS, "{.spec.nodeName}")?);
    ensure!(nodes.len() == 3, "the hosts share the nodes {nodes:?}");
    Ok(())
}

fn check_recovery_from_lost_volume(trial: &Trial) -> Result<()> {
    let store = || -> Result<u64> {
        let hosts = health::status(trial.cluster, "")?;
        let host = hosts.iter().find(|host| host["host"] == "conclave-host-1.conclave-hosts:7100");
        host.and_then(|host| host["store"].as_u64()).context("conclave-host-1 does not answer")
    };
    let before = store()?;
    trial.run_documented_code_block("lose-volume")?;
    eventually(|| {
        ensure!(store()? > before, "conclave-host-1 has no new store");
        Ok(())
    })
}

fn remove(trial: &Trial) -> Result<()> {
    trial.run_documented_code_block("remove")?;
    eventually(|| {
        let objects = "all,pvc,secrets,configmaps,validatingadmissionpolicies";
        let left =
            trial.list(&format!("{objects} --selector app.kubernetes.io/instance=conclave"), "{.metadata.name}")?;
        ensure!(left.is_empty(), "objects are left: {left:?}");
        Ok(())
    })
}
