//! Checks the certificates, keys, ports and variables that the chart renders for TLS.

use std::fs;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use crate::chart::kit::{GENERATED, golden, kit, output, values};
use crate::chart::manifest::{containers, elements, environment, named, pods, role, write_secret};

#[test]
fn generated_certificates_are_valid_only_for_their_own_names() -> Result<()> {
    let Some(kit) = kit("generated_certificates_are_valid_only_for_their_own_names") else { return Ok(()) };
    let manifests = kit.manifests(&["--values", &values(GENERATED)])?;
    let folder = tempfile::tempdir()?;
    for owner in ["host-0", "host-2", "gateway-node", "gateway"] {
        let secret = named(&manifests, "Secret", &format!("conclave-{owner}-generated-tls"))?;
        write_secret(secret, &folder.path().join(owner))?;
    }
    // Each row names a Secret whose certificate is checked, and a Secret whose `ca.crt` verifies that certificate. The
    // arguments for openssl and the expected result follow.
    for (owner, verifier, check, is_valid) in [
        ("host-0", "gateway-node", "-purpose sslserver -verify_hostname conclave-host-0.conclave-hosts", true),
        ("host-2", "host-0", "-purpose sslserver -verify_hostname conclave-host-2.conclave-hosts", true),
        ("host-0", "host-2", "-purpose sslclient -verify_hostname conclave-host-0.conclave-hosts", true),
        ("host-0", "host-2", "-verify_hostname conclave-host-2.conclave-hosts", false),
        ("gateway-node", "host-0", "-purpose sslclient", true),
        ("gateway-node", "host-0", "-verify_hostname conclave-host-0.conclave-hosts", false),
        ("gateway", "gateway", "-purpose sslserver -verify_hostname conclave-gateway.rooms", true),
        ("gateway", "gateway", "-purpose sslserver -verify_hostname rooms.example.org", true),
        ("gateway", "gateway", "-purpose sslserver -verify_ip 127.0.0.1", true),
        ("gateway", "host-0", "-purpose sslclient", false),
    ] {
        let mut command = Command::new("openssl");
        command.arg("verify").arg("-CAfile").arg(folder.path().join(verifier).join("ca.crt"));
        let result = output(command.args(check.split(' ')).arg(folder.path().join(owner).join("tls.crt")));
        ensure!(result.is_ok() == is_valid, "{owner} with the CA of {verifier} and {check}: {result:?}");
    }
    Ok(())
}

#[test]
fn host_certificates_name_the_hosts_address_and_the_gateways_node_certificate_has_no_dns_name() -> Result<()> {
    let Some(kit) = kit("host_certificates_name_the_hosts_address_and_the_gateways_node_certificate_has_no_dns_name")
    else {
        return Ok(());
    };
    let manifests = kit.read(&golden("tls-cert-manager"))?;
    let (host, _) = role(&manifests, "host")?;
    for pod in ["conclave-host-0", "conclave-host-1", "conclave-host-2"] {
        let address = variable(host, pod, "CONCLAVE_HOST_ADVERTISE")?.context("no advertised address")?;
        let request = &named(&manifests, "Certificate", &format!("{pod}-tls"))?["spec"];
        ensure!(request["dnsNames"] == json!([address.trim_end_matches(":7100")]), "{request}");
        ensure!(request["usages"] == json!(["digital signature", "server auth", "client auth"]), "{request}");
    }
    let request = &named(&manifests, "Certificate", "conclave-gateway-node-tls")?["spec"];
    ensure!(request["dnsNames"].is_null(), "{request}");
    ensure!(request["usages"] == json!(["digital signature", "client auth"]), "{request}");
    Ok(())
}

#[test]
fn only_the_sidecar_mounts_the_keys_of_all_hosts() -> Result<()> {
    let Some(kit) = kit("only_the_sidecar_mounts_the_keys_of_all_hosts") else { return Ok(()) };
    let manifests = kit.read(&golden("tls-secrets"))?;
    let mut readers = Vec::new();
    for pod in pods(&manifests) {
        for volume in elements(&pod["volumes"]).filter(|volume| volume.to_string().contains("second-host")) {
            let mounts_it =
                |container: &&Value| elements(&container["volumeMounts"]).any(|mount| mount["name"] == volume["name"]);
            readers.extend(containers(pod).into_iter().filter(mounts_it).map(|container| container["name"].clone()));
        }
    }
    ensure!(readers == [json!("copy-certificate")], "{readers:?}");
    ensure!(!fs::read_to_string(golden("tls-secrets"))?.contains("subPath"), "a subPath mount is never updated");
    Ok(())
}

#[test]
fn insecure_option_is_set_only_for_processes_that_accept_or_open_plain_text_connections() -> Result<()> {
    let Some(kit) = kit("insecure_option_is_set_only_for_processes_that_accept_or_open_plain_text_connections") else {
        return Ok(());
    };
    for (case, change, expected) in [
        ("tls-secrets", "tls.nodes.mode=accept,tls.clients.acceptPlain=false", [true, true]),
        ("tls-secrets", "tls.nodes.mode=prefer,tls.clients.acceptPlain=false", [true, false]),
        ("tls-secrets", "tls.nodes.mode=require,tls.clients.acceptPlain=false", [false, false]),
        ("tls-secrets", "tls.nodes.mode=require,tls.clients.acceptPlain=true", [false, true]),
        ("defaults", "tls.nodes.source=auto", [false, true]),
        ("defaults", "tls.clients.source=secrets,tls.clients.secret=a", [false, false]),
        ("small", "tls.clients.source=secrets,tls.clients.secret=a", [true, true]),
        ("defaults", "tls.nodes.source=certManager,tls.nodes.issuerRef.name=a", [false, true]),
    ] {
        let manifests = kit.manifests(&["--values", &values(case), "--set", change])?;
        for (name, is_expected) in ["host", "gateway"].into_iter().zip(expected) {
            let (container, pod) = role(&manifests, name)?;
            let insecure = variable(container, &pod, &format!("CONCLAVE_{}_INSECURE", name.to_uppercase()))?;
            ensure!(insecure.is_some() == is_expected, "{change}: the {name} has insecure = {insecure:?}");
        }
    }
    Ok(())
}

#[test]
fn probes_and_metric_scrapes_use_the_probe_port_if_the_main_ports_require_tls() -> Result<()> {
    let Some(kit) = kit("probes_and_metric_scrapes_use_the_probe_port_if_the_main_ports_require_tls") else {
        return Ok(());
    };
    let manifests = kit.read(&golden("tls-cert-manager"))?;
    let scrapes = &named(&manifests, "PodMonitor", "conclave")?["spec"]["podMetricsEndpoints"];
    for name in ["host", "gateway"] {
        let (container, pod) = role(&manifests, name)?;
        let listen = variable(container, &pod, &format!("CONCLAVE_{}_PROBE_LISTEN", name.to_uppercase()))?;
        let is_listening = |port: &&Value| listen == Some(format!("[::]:{}", port["containerPort"]));
        let port = elements(&container["ports"]).find(is_listening).context("the probe port is not declared")?;
        for probe in ["startupProbe", "readinessProbe", "livenessProbe"].map(|probe| &container[probe]) {
            let uses_it = probe["httpGet"]["port"] == port["name"] || probe["grpc"]["port"] == port["containerPort"];
            ensure!(uses_it, "{name}: {probe}");
        }
        ensure!(elements(scrapes).any(|scrape| scrape["port"] == port["name"]), "{name}: {scrapes}");
    }
    let rules = &named(&manifests, "NetworkPolicy", "conclave-host")?["spec"]["ingress"];
    let for_prometheus = elements(rules).filter(|rule| rule["from"].to_string().contains("monitoring"));
    ensure!(for_prometheus.map(|rule| &rule["ports"]).eq([&json!([{ "port": "host-probes" }])]), "{rules}");
    let ports = &named(&manifests, "Service", "conclave-gateway")?["spec"]["ports"];
    ensure!(elements(ports).all(|port| port["appProtocol"] == "https"), "{ports}");
    Ok(())
}

#[test]
fn every_pod_takes_the_nodes_ca_only_from_the_ca_bundle() -> Result<()> {
    let Some(kit) = kit("every_pod_takes_the_nodes_ca_only_from_the_ca_bundle") else { return Ok(()) };
    for kind in ["configMap", "secret"] {
        let change = format!("tls.nodes.caBundle.{kind}=trust,tls.nodes.caBundle.key=all.pem");
        let manifests = kit.manifests(&["--values", &values("tls-cert-manager"), "--set", &change])?;
        for pod in pods(&manifests) {
            let sources = elements(&pod["volumes"]).flat_map(|volume| elements(&volume["projected"]["sources"]));
            let (bundles, certificates): (Vec<_>, Vec<_>) = sources.partition(|it| it.to_string().contains("ca.crt"));
            let beside = |source: &&Value| {
                let path = source["secret"]["items"][0]["path"].as_str().unwrap_or_default();
                json!({ "key": "all.pem", "path": path.replace("tls.crt", "ca.crt") })
            };
            ensure!(bundles.len() == 1 && bundles[0][kind]["name"] == "trust", "{bundles:?}");
            ensure!(bundles[0][kind]["items"] == certificates.iter().map(beside).collect::<Value>(), "{bundles:?}");
        }
    }
    for (case, remedy) in [("defaults", "set the source"), ("tls-secrets", "either configMap or secret")] {
        let refused = kit.render(&["--values", &values(case), "--set", "tls.nodes.caBundle.secret=trust"]);
        ensure!(refused.is_err_and(|error| error.to_string().contains(remedy)), "{case} lacks the remedy {remedy:?}");
    }
    Ok(())
}

/// Returns the value of a container's environment variable in a pod named `pod`.
fn variable(container: &Value, pod: &str, name: &str) -> Result<Option<String>> {
    Ok(environment(container, pod)?.into_iter().find(|(found, _)| found == name).map(|(_, value)| value))
}
