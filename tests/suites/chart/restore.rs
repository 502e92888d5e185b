//! Checks that `backup.restore` applies only to an installation, even if it stays in the values.

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use crate::chart::installed::Installed;
use crate::chart::kit::kit;
use crate::chart::manifest::{containers, named, pods};

const RESTORE: [&str; 2] = ["--set", "backup.url=s3://backups,backup.restore=latest"];

fn restores(manifests: &[Value]) -> bool {
    pods(manifests).into_iter().flat_map(containers).any(|container| container["name"] == "restore")
}

#[test]
fn upgrade_keeps_an_unfinished_restore_and_never_starts_another() -> Result<()> {
    let Some(kit) = kit("upgrade_keeps_an_unfinished_restore_and_never_starts_another") else { return Ok(()) };
    let mut release = kit.manifests(&RESTORE)?;
    ensure!(restores(&release));
    for (ready_hosts, expected) in [(0, true), (3, false), (0, false)] {
        for hosts in release.iter_mut().filter(|thing| thing["kind"] == "StatefulSet") {
            hosts["status"] = json!({ "readyReplicas": ready_hosts });
        }
        release = kit.parse(&Installed::holding(kit, &release)?.upgrade(kit, &RESTORE)?)?;
        ensure!(restores(&release) == expected, "with {ready_hosts} ready hosts, restoring must be {expected}");
    }
    Ok(())
}

#[test]
fn installation_on_kept_volumes_restores_only_to_finish_a_restore() -> Result<()> {
    let Some(kit) = kit("installation_on_kept_volumes_restores_only_to_finish_a_restore") else { return Ok(()) };
    let metadata = json!({ "name": "data-conclave-host-1" });
    let claim = json!({ "apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": metadata });
    let record = |arguments| anyhow::Ok(named(&kit.manifests(arguments)?, "ConfigMap", "conclave-hosts")?.clone());
    let install =
        |kept: &[Value]| Installed::holding(kit, kept)?.install(kit, &["--take-ownership", RESTORE[0], RESTORE[1]]);

    ensure!(restores(&kit.parse(&install(&[record(&RESTORE)?, claim.clone()])?)?));
    ensure!(restores(&kit.parse(&install(&[record(&[])?])?)?), "a record without volumes prevents the restore");
    let refused = install(&[record(&[])?, claim]).err().context("it restores beside another cluster's volumes")?;
    ensure!(refused.to_string().contains("clear backup.restore"), "{refused}");
    Ok(())
}
