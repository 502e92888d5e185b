//! Backs the cluster up, deletes its namespace with the hosts' volumes, and restores it with another number of hosts.

use anyhow::Result;

use super::cluster::quoted;
use super::steps::{KUBECTL, NEW_TAG, Trial, with_installation_values};

pub fn delete_namespace_and_restore(trial: &Trial) -> Result<()> {
    let cluster = trial.cluster;
    // The page keeps the cluster token and the key in the current folder.
    let folder = quoted(&cluster.output(r#"folder=$(mktemp -d); ln -s "$PWD/helm" "$folder"; echo "$folder""#)?);
    let run = |commands: String| cluster.run(&format!("cd {folder}\n{}", with_installation_values(&commands, NEW_TAG)));
    cluster.run(&claim_for_backups(""))?;
    run(trial.print_documented_code_block("back-up")?)?;

    cluster.run(&format!(
        r#"volume=$({KUBECTL} get pvc backups --output jsonpath={{.spec.volumeName}})
        writes=$(kubectl get namespace rooms --output jsonpath={{.metadata.annotations.writes}})
        lost=$({KUBECTL} get pvc --selector app.kubernetes.io/component=host --output 'jsonpath={{..volumeName}}')
        kubectl patch pv "$volume" --patch '{{"spec": {{"persistentVolumeReclaimPolicy": "Retain"}}}}'
        kubectl delete namespace rooms
        kubectl delete pv $lost --ignore-not-found
        kubectl patch pv "$volume" --patch '{{"spec": {{"claimRef": {{"uid": null, "resourceVersion": null}}}}}}'
        kubectl create namespace rooms
        kubectl label namespace rooms pod-security.kubernetes.io/enforce=restricted
        kubectl annotate namespace rooms "writes=$writes"
        {}"#,
        claim_for_backups("$volume")
    ))?;
    run(trial.print_documented_code_block("restore")?)?;
    super::health::wait_until_fully_replicated(cluster, 3)?;
    run(trial.print_documented_code_block("finish-restore")?)?;
    cluster.run(&format!("rm -r {folder}"))
}

/// Returns the command that claims a volume, or a new one if `volume` is empty. All nodes must be able to mount it.
fn claim_for_backups(volume: &str) -> String {
    format!(
        r#"echo "{{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {{name: backups}}, spec: {{volumeName: '{volume}',
            accessModes: [ReadWriteOnce], resources: {{requests: {{storage: 1Gi}}}}}}}}" |
            sed '1i ---' | {KUBECTL} apply --filename -"#
    )
}
