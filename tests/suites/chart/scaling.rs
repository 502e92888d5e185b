//! Checks what the chart renders when the number of hosts changes, and runs the scripts of its hooks.

use std::fs;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use crate::chart::installed::Installed;
use crate::chart::kit::{chart, golden, kit, values};
use crate::chart::manifest::{elements, environment, manifests_of_kind, named, role};

const ROLLBACK_JOBS: [&str; 2] = ["conclave-after-rollback", "conclave-before-rollback"];

/// Returns the sorted names of the Kubernetes Jobs, except the two rollback Jobs that every revision of the Helm
/// release has.
fn jobs(manifests: &[Value]) -> Vec<&str> {
    let names = manifests_of_kind(manifests, "Job").into_iter().filter_map(|job| job["metadata"]["name"].as_str());
    let mut names: Vec<&str> = names.filter(|name| !ROLLBACK_JOBS.contains(name)).collect();
    names.sort_unstable();
    names
}

fn founders(manifests: &[Value]) -> Result<usize> {
    let (host, pod) = role(manifests, "host")?;
    let variable = environment(host, &pod)?.into_iter().find(|(name, _)| name == "CONCLAVE_CLUSTER_INITIAL_HOSTS");
    Ok(variable.context("no initial hosts")?.1.split(',').count())
}

/// Returns the PersistentVolumeClaims that remain in Kubernetes after `count` hosts have run.
fn claims(count: usize) -> Vec<Value> {
    let name = |ordinal| format!("data-conclave-host-{ordinal}");
    let claim = |name| json!({ "apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": { "name": name } });
    (0..count).map(name).map(claim).collect()
}

#[test]
fn changing_the_host_count_runs_helm_hooks_and_restarts_no_pod() -> Result<()> {
    let Some(kit) = kit("changing_the_host_count_runs_helm_hooks_and_restarts_no_pod") else { return Ok(()) };
    let before = ["conclave-before-upgrade"];
    let both = ["conclave-after-upgrade", "conclave-before-upgrade"];
    for (case, from, to, expected) in [
        ("defaults", 3, 3, &[][..]),
        ("defaults", 3, 5, &before),
        ("defaults", 5, 3, &both),
        ("defaults", 1, 3, &before),
        ("defaults", 3, 8, &before),
        ("tls-cert-manager", 3, 4, &before),
    ] {
        let values = values(case);
        let first = kit.manifests(&["--values", &values, "--set", &format!("hosts.count={from}")])?;
        let change = ["--values", &values, "--set", &format!("hosts.count={to}")];
        let second = kit.parse(&Installed::holding(kit, &first)?.upgrade(kit, &change)?)?;
        for (kind, name) in [("StatefulSet", "conclave-host"), ("Deployment", "conclave-gateway")] {
            let (old, new) = (named(&first, kind, name)?, named(&second, kind, name)?);
            ensure!(old["spec"]["template"] == new["spec"]["template"], "{case}, {from} to {to}: {name} restarts");
        }
        ensure!(jobs(&second) == expected, "{case}, {from} to {to}: {:?}", jobs(&second));
        let record = &named(&second, "ConfigMap", "conclave-hosts")?["data"];
        ensure!(record["join"].is_string() == (from == 1), "{case}, {from} to {to}: {record}");
    }
    Ok(())
}

#[test]
fn chart_takes_the_initial_host_count_from_its_record_or_asks_for_it() -> Result<()> {
    let Some(kit) = kit("chart_takes_the_initial_host_count_from_its_record_or_asks_for_it") else { return Ok(()) };
    let first = kit.read(&golden("defaults"))?;
    let statefulset = vec![named(&first, "StatefulSet", "conclave-host")?.clone()];
    let record = vec![named(&first, "ConfigMap", "conclave-hosts")?.clone()];
    let uninstalled = |volumes| [record.clone(), claims(volumes)].concat();
    for (objects, change, expected) in [
        (statefulset.clone(), "hosts.count=5", Err("set hosts.founders")),
        (statefulset, "hosts.count=5,hosts.founders=3", Ok((3, &["conclave-before-upgrade"][..]))),
        (uninstalled(3), "hosts.count=5", Ok((3, &[]))),
        (uninstalled(5), "hosts.count=5", Ok((3, &["conclave-resume-hosts"]))),
        (uninstalled(3), "hosts.count=2", Err("install with hosts.count=3")),
        (uninstalled(0), "hosts.count=1", Ok((1, &[]))),
        (uninstalled(0), "hosts.count=100", Ok((64, &[]))),
        (claims(3), "hosts.count=5", Err("set hosts.founders")),
        (claims(3), "hosts.count=5,hosts.founders=3", Ok((3, &[]))),
    ] {
        // Pass `--take-ownership`, because the existing objects lack the annotations that mark them as part of the Helm
        // release.
        let rendered = Installed::holding(kit, &objects)?.install(kit, &["--take-ownership", "--set", change]);
        match expected {
            Ok((count, names)) => {
                let manifests = kit.parse(&rendered?)?;
                ensure!(founders(&manifests)? == count, "{change}: not {count} founders");
                ensure!(jobs(&manifests) == names, "{change}: {:?}", jobs(&manifests));
            }
            Err(remedy) => {
                let refused = rendered.err().with_context(|| format!("{change} was accepted"))?;
                ensure!(refused.to_string().contains(remedy), "{change}: {refused}");
            }
        }
    }
    Ok(())
}

#[test]
fn helm_hook_pods_pass_the_network_policy_and_match_no_service_or_disruption_budget() -> Result<()> {
    let Some(kit) = kit("helm_hook_pods_pass_the_network_policy_and_match_no_service_or_disruption_budget") else {
        return Ok(());
    };
    let manifests = kit.read(&golden("tls-cert-manager"))?;
    let policy = &named(&manifests, "NetworkPolicy", "conclave-host")?["spec"];
    for name in ROLLBACK_JOBS {
        let pod = &named(&manifests, "Job", name)?["spec"]["template"];
        let selects = |selector: &Value| {
            let is_label = |(key, value): (&String, &Value)| pod["metadata"]["labels"][key] == *value;
            selector.as_object().is_some_and(|labels| labels.iter().all(is_label))
        };
        ensure!(selects(&policy["ingress"][0]["from"][0]["podSelector"]["matchLabels"]), "{name} reaches no host");
        for thing in &manifests {
            let selector = &thing["spec"]["selector"];
            let is_selected = selects(selector) || selects(&selector["matchLabels"]);
            ensure!(!is_selected || thing["kind"] == "PodMonitor", "{} selects {name}", thing["kind"]);
        }
        let secrets: Vec<&Value> = elements(&pod["spec"]["volumes"]).map(|it| &it["secret"]["secretName"]).collect();
        ensure!(secrets == [&json!("conclave-cluster-token"), &json!("conclave-gateway-node-tls")], "{secrets:?}");
    }
    Ok(())
}

/// A shell function that stands in for the `conclave` binary. Its subcommand `status` lists `$MEMBERS` hosts, or fails
/// if that number is 0. Its subcommand `node` prints its arguments, and refuses to drain host 2.
const FAKE_CONCLAVE: &str = r#"conclave() {
    if [ "$1" = status ]; then [ "$MEMBERS" != 0 ] && seq --format 'h-%g.hosts:7100 serving' 0 $((MEMBERS - 1)); return; fi
    shift
    echo "$*"
    case "$*" in drain*h-2*) return 1 ;; esac
}
"#;

#[test]
fn helm_hooks_call_drain_resume_and_remove_only_for_hosts_that_scaling_adds_or_removes() -> Result<()> {
    // Each row has a script, three host counts, the expected `conclave node` calls, and whether the script succeeds.
    // The three counts are the hosts now in the cluster, the hosts in the installed Helm release, and the hosts in the
    // new release.
    for (script, counts, calls, succeeds) in [
        ("before", [3, 3, 3], "", true),
        ("before", [3, 3, 5], "resume --if-known h-3 h-4\n", true),
        ("before", [5, 5, 3], "drain --timeout 1h h-3 h-4\n", true),
        ("before", [4, 3, 3], "drain --timeout 1h h-3\n", true),
        ("before", [4, 4, 2], "drain --timeout 1h h-2 h-3\n", false),
        ("before", [0, 3, 3], "", true),
        ("before", [0, 5, 3], "", false),
        ("after", [5, 3, 3], "remove --timeout 1h h-3 h-4\n", true),
        ("after", [3, 3, 3], "", true),
        ("after", [0, 3, 3], "", true),
        ("resume", [3, 3, 4], "resume --if-known h-3\n", true),
    ] {
        let text = fs::read_to_string(chart().join(format!("scripts/{script}.sh")))?;
        let mut shell = Command::new("sh");
        shell.args(["-euc", &format!("{FAKE_CONCLAVE}{text}")]);
        shell.envs(["MEMBERS", "INSTALLED", "WANTED"].into_iter().zip(counts.map(|count| count.to_string())));
        let output = shell.envs([("STATEFULSET", "h"), ("TIMEOUT", "1h"), ("MUST_ANSWER", "false")]).output()?;
        let as_expected = output.stdout == calls.as_bytes() && output.status.success() == succeeds;
        ensure!(as_expected, "{script} with {counts:?}: {output:?}");
    }
    Ok(())
}

#[test]
fn rollback_resumes_the_last_hosts_if_a_failed_upgrade_left_them_draining() -> Result<()> {
    const FAKE: &str = r#"conclave() { case "$*" in status) ;; "node list") echo "$LIST" ;; *) echo "$*" ;; esac; }"#;
    let Some(kit) = kit("rollback_resumes_the_last_hosts_if_a_failed_upgrade_left_them_draining") else {
        return Ok(());
    };
    let manifests = kit.manifests(&["--set", "hosts.count=5,hosts.scaling.hooksOnEveryUpgrade=true"])?;
    for (job, memberships, calls) in [
        ("conclave-before-rollback", "up up up draining draining", "node resume conclave-host-4 conclave-host-3\n"),
        // No hook drains a host in the middle, so an operator did.
        ("conclave-before-rollback", "up draining up up draining", "node resume conclave-host-4\n"),
        ("conclave-before-rollback", "up up up up lost", ""),
        ("conclave-before-upgrade", "up up up draining draining", ""),
    ] {
        let container = &named(&manifests, "Job", job)?["spec"]["template"]["spec"]["containers"][0];
        let row =
            |(ordinal, membership)| format!("conclave-host-{ordinal}.conclave-hosts:7100  zone  {membership}  id");
        let list: Vec<String> = memberships.split(' ').enumerate().map(row).collect();
        let mut shell = Command::new("sh");
        shell.args(["-euc", &format!("{FAKE}\n{}", container["args"][0].as_str().context("no script")?)]);
        shell.envs(environment(container, job)?).env("INSTALLED", "5").env("LIST", list.join("\n"));
        let output = shell.output()?;
        ensure!(output.status.success() && output.stdout == calls.as_bytes(), "{job} with {memberships}: {output:?}");
    }
    Ok(())
}
