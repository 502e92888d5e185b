//! Checks `helm upgrade` against a mock Kubernetes API server.

use std::fs;
use std::process::Command;

use anyhow::{Context, Result, bail, ensure};
use serde_json::{Value, json};

use crate::chart::installed::Installed;
use crate::chart::kit::{GENERATED, golden, kit, output, values};
use crate::chart::manifest::{manifests_of_kind, named, write_secret};

#[test]
fn helm_upgrade_refuses_changes_to_immutable_settings() -> Result<()> {
    let Some(kit) = kit("helm_upgrade_refuses_changes_to_immutable_settings") else { return Ok(()) };
    let folder = tempfile::tempdir()?;
    let manifest = folder.path().join("installed.yaml");
    let first = kit.render(&[])?;
    ensure!(first != kit.render(&[])?, "each installation draws a token of its own");
    fs::write(&manifest, &first)?;

    let installed = Installed::start(kit, &manifest)?;
    ensure!(installed.upgrade(kit, &[])? == first, "an upgrade without changes changes something");
    installed.upgrade(kit, &["--set", "gateways.count=5"])?;
    // 10240Mi equals 10Gi, the size that is already installed. The volume size therefore does not change, and the chart
    // must accept this upgrade.
    installed.upgrade(kit, &["--set", "hosts.storage.size=10240Mi"])?;
    for (change, named) in [
        ("hosts.founders=5", "hosts.founders: the cluster was founded by 3 hosts"),
        ("fullnameOverride=other", "clusterToken"),
        ("hosts.storage.size=20Gi", "hosts.storage.size"),
        ("hosts.storage.accessMode=ReadWriteOncePod", "hosts.storage.accessMode"),
        ("hosts.storage.labels.team=rooms", "hosts.storage.labels"),
        ("clusterToken.value=another-token-than-before", "clusterToken.value"),
    ] {
        let refused =
            installed.upgrade(kit, &["--set", change]).err().with_context(|| format!("{change} was accepted"))?;
        ensure!(refused.to_string().contains(named), "{change}: {refused}");
    }
    Ok(())
}

#[test]
fn helm_upgrade_leaves_a_mutable_token_mutable_so_that_a_rollback_is_accepted() -> Result<()> {
    let Some(kit) = kit("helm_upgrade_leaves_a_mutable_token_mutable_so_that_a_rollback_is_accepted") else {
        return Ok(());
    };
    let mut old = kit.manifests(&[])?;
    for manifest in old.iter_mut().filter_map(|manifest| manifest.as_object_mut()) {
        manifest.remove("immutable");
    }
    let new = kit.parse(&Installed::holding(kit, &old)?.upgrade(kit, &[])?)?;
    let token = "conclave-cluster-token";
    ensure!(named(&new, "Secret", token)? == named(&old, "Secret", token)?, "the upgrade changes the token's secret");
    Ok(())
}

#[test]
fn upgrade_from_a_chart_or_image_before_the_previous_release_is_refused_with_the_step() -> Result<()> {
    let Some(kit) = kit("upgrade_from_a_chart_or_image_before_the_previous_release_is_refused_with_the_step") else {
        return Ok(());
    };
    let values = values("small");
    let (chart, image) = ("/metadata/labels/helm.sh~1chart", "/spec/template/spec/containers/0/image");
    for (name, field, value, is_refused) in [
        ("rooms-host", chart, "conclave-0.1.0", true),
        ("rooms-host", chart, "conclave-0.4.0", false),
        ("rooms-host", image, "registry.example:5000/conclave:0.3.0", true),
        ("rooms-gateway", image, "conclave:v0.2.0", true),
        ("rooms-worker", image, "conclave:0.3.0", true),
        ("rooms-tables", image, "conclave:0.4.0", false),
        ("rooms-tables", image, "conclave:0.10.0", false),
    ] {
        let mut old = kit.read(&golden("small"))?;
        for thing in old.iter_mut().filter(|thing| thing["metadata"]["name"] == name) {
            thing.pointer_mut(field).into_iter().for_each(|field| *field = value.into());
        }
        match Installed::holding(kit, &old)?.upgrade(kit, &["--values", &values]) {
            Ok(_) => ensure!(!is_refused, "{name} with {value} was accepted"),
            Err(error) => ensure!(is_refused && error.to_string().contains("with the chart of 0.4.0"), "{error}"),
        }
    }
    // `--reuse-values` leaves out the values that were added after a release's first chart.
    for (change, step) in [
        ("image.tag=0.3.0", "with the chart of 0.4.0"),
        ("gateways.tag=0.1.0", "with the chart of 0.4.0"),
        ("workers=null,tls=null", "--reset-then-reuse-values"),
        ("backup.prune=null", "--reset-then-reuse-values"),
    ] {
        let refused = kit.render(&["--set", change]).err().with_context(|| format!("{change} was accepted"))?;
        ensure!(refused.to_string().contains(step), "{change}: {refused}");
    }
    Ok(())
}

#[test]
fn helm_upgrade_keeps_generated_certificates_and_issues_missing_ones() -> Result<()> {
    let Some(kit) = kit("helm_upgrade_keeps_generated_certificates_and_issues_missing_ones") else { return Ok(()) };
    let values = values(GENERATED);
    let first = kit.manifests(&["--values", &values, "--set", "hosts.count=1,tls.nodes.hostCertificates=1"])?;
    let changes = "hosts.count=2,tls.nodes.hostCertificates=1,tls.clients.dnsNames={other.example.org}";
    let second =
        kit.parse(&Installed::holding(kit, &first)?.upgrade(kit, &["--values", &values, "--set", changes])?)?;

    for before in manifests_of_kind(&first, "Secret") {
        let name = before["metadata"]["name"].as_str().context("a name")?;
        let after = named(&second, "Secret", name)?;
        let has_new_names = name == "conclave-gateway-generated-tls";
        ensure!((before["data"] != after["data"]) == has_new_names, "{name} is wrongly kept or replaced");
        ensure!(before["data"]["ca.crt"] == after["data"]["ca.crt"], "{name} has another CA");
    }
    let added = named(&second, "Secret", "conclave-host-1-generated-tls")?;
    let ca = named(&first, "Secret", "conclave-node-ca")?;
    ensure!(added["data"]["ca.crt"] == ca["data"]["tls.crt"], "the added host has another CA");
    Ok(())
}

#[test]
fn helm_upgrade_renews_old_generated_certificates_once_and_old_and_new_ones_trust_each_other() -> Result<()> {
    let test = "helm_upgrade_renews_old_generated_certificates_once_and_old_and_new_ones_trust_each_other";
    let Some(kit) = kit(test) else { return Ok(()) };
    let (host, gateway) = ("conclave-host-0-generated-tls", "conclave-gateway-node-generated-tls");
    let upgrade = |installed: &[Value], old_secret: &str| {
        let mut installed = installed.to_vec();
        for secret in installed.iter_mut().filter(|thing| thing["metadata"]["name"] == old_secret) {
            secret["metadata"]["creationTimestamp"] = json!("2000-01-01T00:00:00Z");
        }
        kit.parse(&Installed::holding(kit, &installed)?.upgrade(kit, &[])?)
    };
    let first = kit.manifests(&[])?;
    for (old_secret, expected) in [(host, [true, false]), ("conclave-node-ca", [true, true])] {
        let second = upgrade(&first, old_secret)?;
        for (name, is_renewed) in [host, gateway].into_iter().zip(expected) {
            let differs = named(&first, "Secret", name)?["data"] != named(&second, "Secret", name)?["data"];
            ensure!(differs == is_renewed, "{name} is wrongly kept or renewed when {old_secret} is old");
        }
        ensure!(upgrade(&second, old_secret)? == second, "{old_secret} is renewed again");

        let folder = tempfile::tempdir()?;
        write_secret(named(&first, "Secret", host)?, &folder.path().join("old"))?;
        write_secret(named(&second, "Secret", host)?, &folder.path().join("new"))?;
        for files in [["old/ca.crt", "new/tls.crt"], ["new/ca.crt", "old/tls.crt"]] {
            output(Command::new("openssl").args(["verify", "-CAfile"]).args(files).current_dir(&folder))?;
        }
    }
    Ok(())
}

#[test]
fn helm_upgrade_changes_node_tls_only_one_step_at_a_time() -> Result<()> {
    let Some(kit) = kit("helm_upgrade_changes_node_tls_only_one_step_at_a_time") else { return Ok(()) };
    let secrets = values("tls-secrets");
    let plain = Installed::start(kit, &golden("tls"))?;
    let preferring = Installed::start(kit, &golden("tls-secrets"))?;
    let mut manifests = kit.read(&golden("tls-secrets"))?;
    for thing in manifests.iter_mut().filter(|thing| thing["kind"] == "StatefulSet") {
        thing["status"] = json!({ "replicas": 3, "updatedReplicas": 2 });
    }
    let restarting = Installed::holding(kit, &manifests)?;

    for (installed, change, refusal) in [
        (&plain, "tls.nodes.mode=accept", None),
        (&preferring, "tls.nodes.mode=require,hosts.count=2", Some("cannot change in the same upgrade")),
        (&plain, "tls.nodes.mode=prefer", Some("going from none to prefer")),
        (&plain, "tls.nodes.mode=require,tls.nodes.allowDowntime=true", None),
        (&preferring, "tls.nodes.mode=require", None),
        (&restarting, "tls.nodes.mode=require", Some("do not run in mode prefer yet")),
        (&restarting, "tls.nodes.mode=accept", None),
    ] {
        match (installed.upgrade(kit, &["--values", &secrets, "--set", change]), refusal) {
            (Ok(_), None) => {}
            (Err(error), Some(refusal)) if error.to_string().contains(refusal) => {}
            (result, _) => bail!("{change}: expected the refusal {refusal:?}, got {:?}", result.err()),
        }
    }
    let other_source = preferring.upgrade(kit, &["--values", &values("tls-cert-manager")]);
    let refused = other_source.err().context("another source was accepted")?;
    ensure!(refused.to_string().contains("change the source while tls.nodes.mode is accept"), "{refused}");
    Ok(())
}
