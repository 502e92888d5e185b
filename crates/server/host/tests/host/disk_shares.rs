//! Tests that a filling disk refuses the largest project first.

use std::time::Duration;

use conclave_auth::Claims;
use conclave_cluster::MetaCommand;
use conclave_proto::status::metadata_of;
use conclave_proto::v1::ErrorReason::DiskFull;
use conclave_storage::DiskSpace;
use tokio::time::{sleep, timeout};
use tonic::Status;

use crate::calls::{Caller, id, items, reason, receive_request, refusal};
use crate::cluster::{Cluster, PATIENCE, THREE_HOSTS, eventually};
use crate::commits::requests::{self as writes, commit};
use crate::state::requests::{delete, put};
use crate::state::{start_cluster_with_lab_room, start_host_with_lab_room, write};

const JOBS: &str = "rooms/lab/queues/jobs";

/// A disk whose margin is 100,000 bytes.
fn disk(spare_bytes: u64) -> DiskSpace {
    DiskSpace { total_bytes: 2_000_000, free_bytes: 1_000 + spare_bytes, reserve_bytes: 1_000 }
}

/// Creates the project `small` with the room `lab`, and returns a caller in it.
pub async fn add_small_project(cluster: &Cluster, hosts: usize, caller: &Caller) -> Caller {
    let project = "small".parse::<conclave_types::ProjectId>().unwrap();
    cluster.propose(MetaCommand::CreateProject { project: project.clone() }).await;
    let has_it = |host| cluster.table_of(host).is_some_and(|table| table.projects.contains(&project));
    eventually("all hosts know the project", || (0..hosts).all(has_it)).await;
    let small = caller.claiming(Claims { project, ..cluster.claims("bob") });
    small.create_room("lab").await.unwrap();
    small
}

/// Repeats a small write until it is refused, or until it succeeds, and returns that result.
async fn write_until(caller: &Caller, is_wanted: fn(&Result<(), Status>) -> bool) -> Result<(), Status> {
    let writing = async {
        loop {
            let result = caller.call(put("probe", "1")).await.map(drop);
            if is_wanted(&result) {
                return result;
            }
            sleep(Duration::from_millis(20)).await;
        }
    };
    timeout(PATIENCE, writing).await.expect("the verdict changes")
}

#[tokio::test]
async fn filling_disk_refuses_the_large_project_and_lets_it_finish_and_delete() {
    let (cluster, large) = start_host_with_lab_room().await;
    write(&large, "bulk", vec![0; 200_000]).await;
    large.send(items(JOBS, &["first", "second"])).await.unwrap();
    cluster.engine(0).set_disk_space(disk(1));
    assert_eq!(cluster.status(0).await.large_projects, None);
    large.call(put("alone", "1")).await.unwrap();

    cluster.engine(0).set_disk_space(disk(90_000));
    let small = add_small_project(&cluster, 1, &large).await;
    let status = write_until(&large, Result::is_err).await.unwrap_err();
    let (metadata, project) = (metadata_of(&status), cluster.claims("ada").project.to_string());
    assert_eq!((reason(&status), &metadata["project"], &metadata["host"]), (DiskFull, &project, &cluster.node_id(0)));
    assert!(status.message().contains(&project) && status.message().contains(&cluster.node_id(0)), "{status:?}");
    assert!(!format!("{status:?}").contains(cluster.address(0)), "{status:?}");
    let reported = cluster.status(0).await.large_projects.unwrap().stored_bytes;
    assert_eq!(Vec::from_iter(reported.into_keys()), [project]);
    small.call(put("key", "1")).await.unwrap();

    let request = receive_request(JOBS, Duration::ZERO, Duration::from_secs(60));
    let job = large.receive(request).await.unwrap().remove(0);
    assert_eq!(refusal(large.commit(commit([writes::put("state/result", "1")])).await), DiskFull);
    large.commit(commit([writes::put("state/result", "1"), writes::ack(JOBS, &[id(&job)])])).await.unwrap();
    large.call(delete("bulk")).await.unwrap();
    large.delete_room("lab").await.unwrap();
    let emptied = async {
        while cluster.status(0).await.large_projects.is_some() {
            sleep(Duration::from_millis(20)).await;
        }
    };
    timeout(PATIENCE, emptied).await.expect("the project is measured again");
}

#[tokio::test]
async fn leader_refuses_the_projects_that_fill_a_followers_disk() {
    let (cluster, large) = start_cluster_with_lab_room(THREE_HOSTS).await;
    let small = add_small_project(&cluster, 3, &large).await;
    write(&large, "bulk", vec![0; 200_000]).await;
    let follower = (cluster.leader("lab").await.0 + 1) % 3;
    cluster.engine(follower).set_disk_space(disk(90_000));
    let status = write_until(&large, Result::is_err).await.unwrap_err();
    assert_eq!((reason(&status), &metadata_of(&status)["host"]), (DiskFull, &cluster.node_id(follower)));
    small.call(put("key", "1")).await.unwrap();
    cluster.engine(follower).set_disk_space(disk(1_000_000));
    write_until(&large, Result::is_ok).await.unwrap();
}
