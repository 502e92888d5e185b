//! Checks the rights and the network policy that the chart adds when rooms run containers.

use anyhow::{Result, ensure};
use serde_json::json;

use crate::chart::kit::{kit, values};
use crate::chart::manifest::{elements, manifests_of_kind, named, pods};

const TENANTS: &str = "rooms-conclave-containers";

#[test]
fn only_gateways_and_workers_get_rights_and_only_over_tenants_pods() -> Result<()> {
    let Some(kit) = kit("only_gateways_and_workers_get_rights_and_only_over_tenants_pods") else { return Ok(()) };
    let manifests = kit.manifests(&["--values", &values("containers")])?;
    let labels = &named(&manifests, "Namespace", TENANTS)?["metadata"]["labels"];
    ensure!(labels["pod-security.kubernetes.io/enforce"] == "restricted");
    ensure!(manifests_of_kind(&manifests, "ClusterRoleBinding").is_empty());
    for kind in ["Role", "RoleBinding", "NetworkPolicy"] {
        ensure!(named(&manifests, kind, "conclave-containers")?["metadata"]["namespace"] == TENANTS, "{kind}");
    }
    for pod in pods(&manifests) {
        let has_backend = matches!(pod["containers"][0]["name"].as_str(), Some("gateway" | "worker"));
        ensure!(pod["automountServiceAccountToken"] == has_backend, "{pod}");
        ensure!((pod["serviceAccountName"] == "conclave-containers") == has_backend, "{pod}");
    }

    let policy = &named(&manifests, "NetworkPolicy", "conclave-containers")?["spec"];
    ensure!(policy["podSelector"] == json!({}) && policy["policyTypes"] == json!(["Ingress", "Egress"]), "{policy}");
    let openshift_dns = &policy["egress"][1];
    ensure!(openshift_dns["ports"][0]["port"] == 5353 && openshift_dns["to"].to_string().contains("openshift-dns"));
    for peer in elements(&policy["egress"]).filter(|rule| *rule != openshift_dns).flat_map(|rule| elements(&rule["to"]))
    {
        let is_gateway = peer["podSelector"]["matchLabels"]["app.kubernetes.io/component"] == "gateway";
        ensure!(is_gateway || elements(&peer["ipBlock"]["except"]).any(|range| range == "10.0.0.0/8"), "{peer}");
    }
    Ok(())
}
