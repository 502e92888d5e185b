//! Tests hosts that start on the data folder of another address: as a move, and as a copy of a running host.

use std::path::Path;
use std::process::Command;

use anyhow::{Result, ensure};
use conclave_proto::v1::GetRoomRequest;
use conclave_tests::claims::{says, within};
use conclave_tests::cluster::{CLUSTER_TOKEN, Cluster, binary, free_address};
use conclave_tests::process::{Launch, Process};
use conclave_workload::patience::eventually;

fn start_host(data: &Path, address: &str, environment: Vec<(String, String)>) -> Result<Process> {
    let (program, folder) = (binary()?.display().to_string(), data.display().to_string());
    let command = [&program, "host", "--listen", address, "--data", &folder, "--cluster-token", CLUSTER_TOKEN];
    let launch = Launch { command: command.map(str::to_owned).to_vec(), environment };
    let mut process = Process::new(format!("host at {address}"), launch, format!("{folder}.elsewhere.log").into());
    process.start()?;
    Ok(process)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn hosts_with_tls_exchange_their_addresses_and_a_copy_of_one_exits() -> Result<()> {
    within(async {
        let (mut cluster, certificates) = Cluster::start_with_tls(3, 1)?;
        let client = cluster.client_with_room("ada", "kept").await?;
        eventually("all hosts serve", || async {
            let status = cluster.status()?;
            ensure!(status.iter().all(|host| host["state"] == "serving"), "{status:?}");
            Ok(())
        })
        .await?;
        let before = cluster.table().await?;
        cluster.kill_hosts(&[0, 1, 2])?;
        let backup = cluster.folder().join("backup");
        ensure!(Command::new("cp").arg("-r").arg(cluster.data_folder(0)).arg(&backup).status()?.success());

        let mut moved = Vec::new();
        for (from, to) in [(0, 1), (1, 2), (2, 0)] {
            let tls = certificates.node_environment(&certificates.hosts[to]);
            moved.push(start_host(&cluster.data_folder(from), cluster.host_address(to), tls)?);
        }
        eventually("the table lists the new addresses", || async {
            let table = cluster.table().await?;
            for (old, new) in before.nodes.values().zip(table.nodes.values()) {
                let has_moved = new.address != old.address && cluster.host_addresses().contains(&new.address);
                ensure!(has_moved && new.store == old.store, "{new:?}");
            }
            Ok(())
        })
        .await?;

        // The backup does not know where its original runs now. The gateway's certificate is valid for 127.0.0.1.
        let mut copy = start_host(&backup, &free_address()?, certificates.node_environment(&certificates.gateway))?;
        says(&copy.refused().await?, &["the data folder", "copy", "empty"])?;
        let request = GetRoomRequest { name: "rooms/kept".into(), ..Default::default() };
        eventually("a read", || async { client.get_room(request.clone()).await.map_err(anyhow::Error::from) }).await?;
        for host in &mut moved {
            ensure!(host.ended()?.is_none(), "{}", host.log());
        }
        Ok(())
    })
    .await
}
