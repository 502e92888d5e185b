//! Checks that the Helm chart refuses invalid values, and checks the notes that Helm prints after an installation.

use anyhow::{Context, Result, ensure};

use crate::chart::kit::{kit, values};

const BACKUPS: &str = "backup.schedule=@daily,backup.url=s3://backups";

#[test]
fn invalid_chart_values_are_refused_with_their_path() -> Result<()> {
    let Some(kit) = kit("invalid_chart_values_are_refused_with_their_path") else { return Ok(()) };
    for (value, path) in [
        ("hosts.count=0", "/hosts/count"),
        ("hosts.count=\"three\"", "/hosts/count"),
        ("hosts.count=2.5", "/hosts/count"),
        ("hosts.count=101", "/hosts/count"),
        ("backup.caBundle={\"configMap\":\"a\",\"secret\":\"b\"}", "/backup/caBundle"),
        ("hosts.founders=65", "/hosts/founders"),
        ("hosts.scaling.timeout=\"long\"", "/hosts/scaling/timeout"),
        ("config.cluster.replace_after=30", "/config/cluster/replace_after"),
        ("config.cluster.balance_leaders_after=true", "/config/cluster/balance_leaders_after"),
        ("config.cluster.copy_mib_per_second=0", "/config/cluster/copy_mib_per_second"),
        ("hosts.replicas=3", "/hosts"),
        ("hosts.storage.size=\"lots\"", "/hosts/storage/size"),
        ("hosts.storage.accessMode=\"ReadWriteMany\"", "/hosts/storage/accessMode"),
        ("hosts.sidecars=[{\"image\":\"a\"}]", "/hosts/sidecars/0"),
        ("image.digest=\"sha256:0\"", "/image/digest"),
        ("commonLabels={\"app.kubernetes.io/name\":\"mine\"}", "/commonLabels"),
        ("hosts.terminationGracePeriodSeconds=10", "/hosts/terminationGracePeriodSeconds"),
        ("hosts.spread.nodes=\"Never\"", "/hosts/spread/nodes"),
        ("hosts.spread.nodeTaintsPolicy=\"Never\"", "/hosts/spread/nodeTaintsPolicy"),
        ("gateways.service.grpcPort=70000", "/gateways/service/grpcPort"),
        ("gateways.service.externalTrafficPolicy=\"Near\"", "/gateways/service/externalTrafficPolicy"),
        ("gateways.extraEnv=[{\"name\":\"NOT A NAME\"}]", "/gateways/extraEnv/0/name"),
        ("config.cluster.shards=100", "/config/cluster/shards"),
        ("config.cluster.hearbeat_ms=300", "/config/cluster"),
        ("config.host.data=\"/elsewhere\"", "/config/host"),
        ("clusterToken.value=\"short\"", "/clusterToken/value"),
        ("clusterToken={\"value\":\"a-token-for-tests-only\",\"existingSecret\":\"there\"}", "/clusterToken"),
        ("ingress.enabled=true", "/ingress/host"),
        ("ingress.paths=[\"rooms\"]", "/ingress/paths/0"),
        ("httpRoute.enabled=true", "/httpRoute/parentRefs"),
        ("httpRoute.timeouts={\"request\":\"1 hour\"}", "/httpRoute/timeouts/request"),
        ("monitoring.podMonitor.interval=\"often\"", "/monitoring/podMonitor/interval"),
        ("networkPolicy.gateways.from=[{\"namespace\":\"edge\"}]", "/networkPolicy/gateways/from/0"),
        ("networkPolicy.egress.extraRules=[{}]", "/networkPolicy/egress/extraRules/0"),
        ("monitoring.alerts=true", "/monitoring"),
        ("podSecurityContext.runAsNonRoot=false", "/podSecurityContext/runAsNonRoot"),
        ("podSecurityContext.runAsUser=0", "/podSecurityContext/runAsUser"),
        ("tls.nodes.source=\"vault\"", "/tls/nodes/source"),
        ("tls.nodes.mode=\"off\"", "/tls/nodes/mode"),
        ("tls.nodes.hostSecrets=[\"same\",\"same\"]", "/tls/nodes/hostSecrets"),
        ("tls.clients.address=\"http://rooms.example.org\"", "/tls/clients/address"),
        ("replicaCount=3", "replicaCount"),
    ] {
        let refused = kit.render(&["--set-json", value]).err().with_context(|| format!("{value} was accepted"))?;
        ensure!(refused.to_string().contains(path), "{value} is refused without {path}: {refused}");
    }
    Ok(())
}

#[test]
fn install_notes_show_the_image_tag_and_warn_of_risky_values() -> Result<()> {
    let Some(kit) = kit("install_notes_show_the_image_tag_and_warn_of_risky_values") else { return Ok(()) };
    let notes = kit.notes(&["--set", "image.tag=0.4.0", "--set", BACKUPS])?;
    ensure!(notes.starts_with("Conclave 0.4.0: 3 host(s)") && !notes.contains("WARNING"), "{notes}");
    ensure!(notes.contains("config.gateway.page=true"), "nothing says how browsers get a page: {notes}");
    for (value, warning) in [
        ("backup.schedule=", "WARNING: the chart takes no backups"),
        ("tls.nodes.source=none", "tls.nodes.source=generated,tls.nodes.mode=accept"),
        ("hosts.spread.nodeTaintsPolicy=Honor", "WARNING: a drain can put two hosts on one node"),
        ("hosts.count=1", "WARNING: one host"),
        ("hosts.count=2", "WARNING: two hosts"),
        ("hosts.founders=5", "waits for all its 5 founders"),
        ("monitoring.podMonitor.enabled=true", "networkPolicy.metricsFrom"),
        ("networkPolicy.gateways.enabled=true", "networkPolicy.gateways.from"),
    ] {
        let notes = kit.notes(&["--set", value])?;
        ensure!(notes.contains(warning), "{value}: {notes}");
    }
    Ok(())
}

#[test]
fn contradictory_tls_values_are_refused_with_the_value_and_a_remedy() -> Result<()> {
    let Some(kit) = kit("contradictory_tls_values_are_refused_with_the_value_and_a_remedy") else { return Ok(()) };
    for (case, change, message) in [
        ("defaults", "tls.nodes.source=certManager", "tls.nodes.issuerRef is empty: set it"),
        ("defaults", "tls.clients.source=certManager", "tls.clients.issuerRef is empty: set it"),
        ("defaults", "tls.clients.source=secrets", "tls.clients.secret is empty: set it"),
        ("defaults", "tls.nodes.gatewaySecret=a", "tls.nodes.gatewaySecret has no effect"),
        ("defaults", "tls.clients.clientCaSecret=a", "tls.clients.clientCaSecret has no effect"),
        ("tls", "tls.clients.source=secrets,tls.clients.secret=a", "set it to https"),
        ("tls-secrets", "hosts.count=5", "tls.nodes.hostSecrets names 3 Secrets, but hosts.count is 5"),
        ("tls-secrets", "tls.nodes.gatewaySecret=first-host", "give the gateways a certificate of their own"),
        ("tls-secrets", "tls.clients.testSecret=", "tls.clients.testSecret: set both or neither"),
        ("tls-cert-manager", "tls.clients.address=", "add that name, or set tls.clients.address"),
    ] {
        let rendered = kit.render(&["--values", &values(case), "--set", change]);
        let refused = rendered.err().with_context(|| format!("{change} was accepted"))?;
        ensure!(refused.to_string().contains(message), "{change}: {refused}");
    }
    Ok(())
}

#[test]
fn install_notes_with_tls_show_https_commands_and_the_next_step() -> Result<()> {
    let Some(kit) = kit("install_notes_with_tls_show_https_commands_and_the_next_step") else { return Ok(()) };
    let notes = kit.notes(&["--values", &values("tls-secrets")])?;
    for expected in [
        "--address https://conclave-gateway.rooms:7080 --tls-ca ca.crt --tls-cert client.crt",
        "continue with tls.nodes.mode=require",
        "set tls.clients.acceptPlain=false",
    ] {
        ensure!(notes.contains(expected), "no `{expected}` in {notes}");
    }
    let notes = kit.notes(&["--values", &values("tls-cert-manager"), "--set", BACKUPS])?;
    ensure!(notes.contains("--address https://rooms.example.org\n"), "{notes}");
    ensure!(!notes.contains("http://") && !notes.contains("WARNING"), "{notes}");
    Ok(())
}
