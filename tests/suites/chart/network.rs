//! Checks the optional network policies: who reaches the gateways, and where hosts and gateways may connect.

use anyhow::{Result, ensure};
use serde_json::{Value, json};

use crate::chart::kit::{golden, kit, values};
use crate::chart::manifest::{elements, manifests_of_kind, named};

/// Returns a NetworkPolicy peer that selects all pods of the Helm release `conclave`. `name` is the chart's name, which
/// the pods have as a label.
fn helm_release_pod_selector(name: &str) -> Value {
    let labels = json!({ "app.kubernetes.io/name": name, "app.kubernetes.io/instance": "conclave" });
    json!({ "podSelector": { "matchLabels": labels } })
}

fn namespace(name: &str) -> Value {
    json!({ "namespaceSelector": { "matchLabels": { "kubernetes.io/metadata.name": name } } })
}

#[test]
fn default_values_create_only_the_policies_of_hosts_and_workers() -> Result<()> {
    let Some(kit) = kit("default_values_create_only_the_policies_of_hosts_and_workers") else { return Ok(()) };
    let manifests = kit.read(&golden("defaults"))?;
    let policies = manifests_of_kind(&manifests, "NetworkPolicy");
    let workers = named(&manifests, "NetworkPolicy", "conclave-workers")?;
    ensure!(policies == [named(&manifests, "NetworkPolicy", "conclave-host")?, workers], "{policies:?}");
    ensure!(workers["spec"]["policyTypes"] == json!(["Ingress"]) && workers["spec"]["ingress"].is_null(), "{workers}");
    Ok(())
}

#[test]
fn only_metrics_scrapers_reach_workers_and_table_servers() -> Result<()> {
    let Some(kit) = kit("only_metrics_scrapers_reach_workers_and_table_servers") else { return Ok(()) };
    let manifests = kit.read(&golden("everything"))?;
    let policy = &named(&manifests, "NetworkPolicy", "conclave-rooms-workers")?["spec"];
    ensure!(policy["podSelector"]["matchExpressions"][0]["values"] == json!(["worker", "tables"]), "{policy}");
    let expected = json!([{ "ports": [{ "port": "worker-probes" }], "from": [namespace("monitoring")] }]);
    ensure!(policy["ingress"] == expected, "{policy}");
    Ok(())
}

#[test]
fn gateway_network_policy_admits_the_test_pod_configured_peers_and_metrics_scrapers() -> Result<()> {
    let Some(kit) = kit("gateway_network_policy_admits_the_test_pod_configured_peers_and_metrics_scrapers") else {
        return Ok(());
    };
    let manifests = kit.read(&golden("everything"))?;
    let policy = &named(&manifests, "NetworkPolicy", "conclave-rooms-gateway")?["spec"];
    let gateways = &named(&manifests, "Deployment", "conclave-rooms-gateway")?["spec"]["selector"];
    ensure!(policy["podSelector"] == *gateways, "{policy}");
    let expected = json!([
        { "ports": [{ "port": "clients" }], "from": [helm_release_pod_selector("rooms"), namespace("edge")] },
        { "ports": [{ "port": "smtp" }] },
        { "ports": [{ "port": "clients" }], "from": [namespace("monitoring")] },
    ]);
    ensure!(policy["ingress"] == expected, "{policy}");
    let labels = &named(&manifests, "Pod", "conclave-rooms-test")?["metadata"]["labels"];
    ensure!(labels["app.kubernetes.io/name"] == "rooms" && labels["app.kubernetes.io/instance"] == "conclave");
    Ok(())
}

#[test]
fn gateway_network_policy_with_tls_lets_scrapers_reach_only_ports_that_serve_metrics() -> Result<()> {
    let Some(kit) = kit("gateway_network_policy_with_tls_lets_scrapers_reach_only_ports_that_serve_metrics") else {
        return Ok(());
    };
    for (change, ports) in [
        ("tls.clients.acceptPlain=false", json!([{ "port": "gateway-probes" }])),
        ("tls.clients.acceptPlain=true", json!([{ "port": "clients" }, { "port": "gateway-probes" }])),
        ("config.gateway.metrics=false", Value::Null),
    ] {
        let changes = format!("networkPolicy.gateways.enabled=true,{change}");
        let manifests = kit.manifests(&["--values", &values("tls-cert-manager"), "--set", &changes])?;
        let rules = &named(&manifests, "NetworkPolicy", "conclave-gateway")?["spec"]["ingress"];
        ensure!(rules[0]["from"] == json!([helm_release_pod_selector("conclave")]), "{change}: {rules}");
        ensure!(rules[1]["ports"] == ports, "{change}: {rules}");
    }
    Ok(())
}

#[test]
fn egress_policy_applies_to_hosts_and_gateways_but_not_to_helm_hook_pods() -> Result<()> {
    let Some(kit) = kit("egress_policy_applies_to_hosts_and_gateways_but_not_to_helm_hook_pods") else { return Ok(()) };
    let manifests = kit.read(&golden("everything"))?;
    let policy = &named(&manifests, "NetworkPolicy", "conclave-rooms-egress")?["spec"];
    let dns = json!([{ "port": 53, "protocol": "UDP" }, { "port": 53, "protocol": "TCP" }]);
    let openshift_dns = json!([{ "port": 5353, "protocol": "UDP" }, { "port": 5353, "protocol": "TCP" }]);
    let expected = json!([
        { "ports": dns, "to": [namespace("kube-system")] },
        { "ports": openshift_dns, "to": [namespace("kube-system")] },
        { "ports": [{ "port": 7100 }, { "port": 7080 }], "to": [helm_release_pod_selector("rooms")] },
        { "ports": [{ "port": 443 }], "to": [{ "ipBlock": { "cidr": "192.0.2.0/24" } }] },
    ]);
    ensure!(policy["policyTypes"] == json!(["Egress"]) && policy["egress"] == expected, "{policy}");

    let components = &policy["podSelector"]["matchExpressions"][0]["values"];
    for (kind, is_limited) in [("StatefulSet", true), ("Deployment", true), ("Job", false), ("Pod", false)] {
        for object in manifests_of_kind(&manifests, kind) {
            let pod = object.pointer("/spec/template").unwrap_or(object);
            let component = &pod["metadata"]["labels"]["app.kubernetes.io/component"];
            ensure!(elements(components).any(|listed| listed == component) == is_limited, "{kind}: {component}");
        }
    }

    let manifests = kit.manifests(&["--set", "networkPolicy.egress.enabled=true"])?;
    let rules = &named(&manifests, "NetworkPolicy", "conclave-egress")?["spec"]["egress"];
    ensure!(rules[0] == json!({ "ports": dns }) && elements(rules).count() == 3, "{rules}");
    ensure!(rules[1] == json!({ "ports": openshift_dns, "to": [namespace("openshift-dns")] }), "{rules}");
    Ok(())
}
