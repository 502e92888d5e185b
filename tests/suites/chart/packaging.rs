//! Checks the chart archive that `helm package` makes. `cargo xtask release chart` builds the same archive for
//! users.

use std::fs;
use std::process::Command;

use anyhow::{Context, Result, ensure};

use crate::chart::kit::{NAMESPACE, chart, kit, output, values};

#[test]
fn packaged_chart_renders_the_same_manifests_as_its_folder() -> Result<()> {
    let Some(kit) = kit("packaged_chart_renders_the_same_manifests_as_its_folder") else { return Ok(()) };
    let folder = tempfile::tempdir()?;
    output(Command::new(&kit.helm).arg("package").arg(chart()).arg("--destination").arg(folder.path()))?;
    let archive = fs::read_dir(folder.path())?.next().context("helm package made no file")??.path();
    ensure!(archive.extension().is_some_and(|extension| extension == "tgz"), "{}", archive.display());

    // With these Helm values, the manifests include the files that the templates read: scripts, alert rules and
    // dashboards.
    let everything = values("everything");
    let arguments = ["--values", &everything, "--set", "monitoring.dashboards.enabled=true"];
    let mut template = Command::new(&kit.helm);
    template.args(["template", "conclave"]).arg(&archive).args(["--namespace", NAMESPACE]).args(arguments);
    let packaged = output(template.env("KUBECONFIG", "/dev/null"))?;
    ensure!(packaged == kit.render(&arguments)?, "the packaged chart renders other manifests than its folder");
    for text in ["conclave node drain", "ConclaveClusterDown", "conclave-cluster.json"] {
        ensure!(packaged.contains(text), "the packaged chart renders no `{text}`");
    }
    Ok(())
}
