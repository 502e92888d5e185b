//! Checks the defaults of a new installation, and that an upgrade keeps those of the installed release.

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use crate::chart::installed::Installed;
use crate::chart::kit::kit;
use crate::chart::manifest::{elements, named};

/// Returns the hosts' TLS mode and their policy for tainted nodes.
fn mode_and_policy(manifests: &[Value]) -> Result<[&str; 2]> {
    let pod = &named(manifests, "StatefulSet", "conclave-host")?["spec"]["template"]["spec"];
    let mode = elements(&pod["containers"][0]["env"]).find(|it| it["name"] == "CONCLAVE_CLUSTER_NODE_TLS_MODE");
    let policy = pod["topologySpreadConstraints"][0]["nodeTaintsPolicy"].as_str().context("no policy")?;
    Ok([mode.and_then(|variable| variable["value"].as_str()).unwrap_or("none"), policy])
}

#[test]
fn new_installation_has_tls_and_keeps_hosts_apart_also_with_an_existing_token() -> Result<()> {
    let Some(kit) = kit("new_installation_has_tls_and_keeps_hosts_apart_also_with_an_existing_token") else {
        return Ok(());
    };
    let token = ["--set", "clusterToken.existingSecret=token"];
    let empty = Installed::holding(kit, &[])?;
    let first = kit.parse(&empty.install(kit, &token)?)?;
    ensure!(mode_and_policy(&first)? == ["require", "Ignore"]);
    ensure!(kit.parse(&Installed::holding(kit, &first)?.upgrade(kit, &token)?)? == first, "an upgrade changes it");
    // `helm upgrade --install` repeats an installation that failed before it created anything.
    ensure!(mode_and_policy(&kit.parse(&empty.upgrade(kit, &token)?)?)? == ["require", "Ignore"]);
    Ok(())
}

#[test]
fn release_in_plain_text_stays_so_until_it_takes_the_three_steps() -> Result<()> {
    let Some(kit) = kit("release_in_plain_text_stays_so_until_it_takes_the_three_steps") else { return Ok(()) };
    // As the chart of 0.4.0 installs it.
    let mut release = kit.manifests(&["--set", "tls.nodes.source=none,hosts.spread.nodeTaintsPolicy=Honor"])?;
    for data in release.iter_mut().filter_map(|thing| thing.get_mut("data")?.as_object_mut()) {
        data.retain(|key, _| !key.starts_with("node"));
    }
    // Enlarging the volumes deletes the StatefulSet, while its pods keep running.
    let orphaned: Vec<Value> = release.iter().filter(|thing| thing["kind"] != "StatefulSet").cloned().collect();
    let upgraded = kit.parse(&Installed::holding(kit, &orphaned)?.upgrade(kit, &[])?)?;
    ensure!(mode_and_policy(&upgraded)? == ["none", "Honor"]);

    for (change, mode) in [
        ("tls.nodes.source=auto", "none"),
        ("tls.nodes.source=auto", "none"),
        ("tls.nodes.source=generated,tls.nodes.mode=accept", "accept"),
        ("tls.nodes.source=generated,tls.nodes.mode=prefer", "prefer"),
        ("tls.nodes.source=auto", "require"),
    ] {
        release = kit.parse(&Installed::holding(kit, &release)?.upgrade(kit, &["--set", change])?)?;
        ensure!(mode_and_policy(&release)? == [mode, "Honor"], "{change}: {:?}", mode_and_policy(&release));
    }
    Ok(())
}

#[test]
fn rendering_that_cannot_keep_generated_certificates_fails_with_the_choices() -> Result<()> {
    let Some(kit) = kit("rendering_that_cannot_keep_generated_certificates_fails_with_the_choices") else {
        return Ok(());
    };
    for (change, value) in [
        ("clusterToken.existingSecret=token", "tls.nodes.source"),
        ("clusterToken.value=a-token-for-tests-only", "tls.nodes.source"),
        ("clusterToken.existingSecret=token,tls.nodes.source=generated", "tls.nodes.source"),
        ("clusterToken.existingSecret=token,tls.nodes.source=none,tls.clients.source=generated", "tls.clients.source"),
    ] {
        let refused = kit.render(&["--set", change]).err().with_context(|| format!("{change} was accepted"))?;
        let words = [value, "certManager or secrets, or to none", "--dry-run=server"];
        ensure!(words.iter().all(|word| refused.to_string().contains(word)), "{change}: {refused}");
    }
    Ok(())
}
