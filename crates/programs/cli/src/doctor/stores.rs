//! Checks a gateway's object store and its repository of backups.

use anyhow::{Context, Result, anyhow, ensure};
use conclave_backup::Repository;
use conclave_cluster::ClusterToken;
use conclave_objects::Objects;

use super::Finding;
use crate::config::GatewayConfig;
use crate::roles::{open_objects, open_repository};

const CONTENT: &[u8] = b"written by conclave doctor";

pub async fn check(config: &GatewayConfig, token: &ClusterToken) -> Vec<Finding> {
    let results = [
        (
            "object store",
            try_objects(config).await,
            "check cluster.object_store, the AWS_* variables and the key's rights",
        ),
        (
            "backups",
            try_repository(config, token).await,
            "check gateway.backup_repository and its key, or take a backup",
        ),
    ];
    let finding = |(check, result, remedy): (_, Result<Option<String>>, _)| match result {
        Ok(found) => found.map(|found| Finding::ok(check, found)),
        // A gateway serves without its backups.
        Err(error) if check == "backups" => Some(Finding::warning(check, format!("{error:#}"), remedy)),
        Err(error) => Some(Finding::problem(check, format!("{error:#}").replace(char::is_control, " "), remedy)),
    };
    let mut findings = Vec::from_iter(results.into_iter().filter_map(finding));
    let files = open_objects(config.object_store.as_ref()).ok().flatten();
    let backups = repository(config).ok().flatten().and_then(|repository| repository.objects().cloned());
    for (objects, deleted) in [(files, "deleted files"), (backups, "pruned backups")] {
        findings.extend(check_versioning(objects, deleted).await);
    }
    findings
}

/// The other checks report a store that fails.
async fn check_versioning(objects: Option<Objects>, deleted: &str) -> Option<Finding> {
    let found = format!("{deleted} stay in their bucket, which has versioning and shows no rule that removes them");
    let remedy = "add a lifecycle rule that expires noncurrent versions";
    Box::pin(objects?.keeps_deleted_objects()).await.ok()?.then(|| Finding::warning("versioning", found, remedy))
}

async fn try_objects(config: &GatewayConfig) -> Result<Option<String>> {
    let Some(objects) = open_objects(config.object_store.as_ref())? else { return Ok(None) };
    let folder = format!("doctor-{:016x}", getrandom::u64()?);
    let key = format!("{folder}/probe");
    objects.put(&key, CONTENT.into()).await.context("cannot write")?;
    let read = objects.get(&key, CONTENT.len()).await;
    let deleted = objects.delete_prefix(&folder).await.context("cannot list and delete")?;
    ensure!(read.context("cannot read")? == CONTENT && deleted == 1, "does not return what was written");
    Ok(Some("can write, read, list and delete".into()))
}

async fn try_repository(config: &GatewayConfig, token: &ClusterToken) -> Result<Option<String>> {
    let Some(repository) = repository(config)? else { return Ok(None) };
    let backup = repository.find("latest").await?;
    backup.check_token(token)?;
    Ok(Some(format!("the newest is {}, and the key and the token fit it", backup.id())))
}

fn repository(config: &GatewayConfig) -> Result<Option<Repository>> {
    let Some(place) = &config.edges.backup_repository else { return Ok(None) };
    let location = place.parse().map_err(|rule| anyhow!("{rule}"))?;
    open_repository(&location, config.edges.backup_key_file.as_deref()).map(Some)
}
