//! Many jobs of one project: those that are due together, and those that are outdated.

use std::sync::Arc;

use anyhow::{Result, ensure};
use conclave_edge::Transaction;
use conclave_proto::v1::GetQueueRequest;
use conclave_worker::{Job, JobKind, Next};
use parking_lot::Mutex;
use serde_json::{Value, json};

use crate::{DAY, MINUTE, TestCluster, advance, run_for, until};

#[tokio::test]
async fn job_of_a_quiet_project_overtakes_the_backlog_of_a_busy_one() -> Result<()> {
    const KIND: JobKind = JobKind { name: "slow", concurrency: 8, timeout: MINUTE };
    let mut cluster = TestCluster::start().await?;
    let started = Arc::new(Mutex::new(Vec::new()));
    let noted = started.clone();
    cluster.add_adapted_worker(|worker| {
        worker.handle(KIND, move |attempt| {
            noted.lock().push(attempt.job.project);
            async {
                run_for(MINUTE / 60).await;
                Ok(Next::Done)
            }
        });
    })?;
    let due_ms = cluster.now().0 + 10_000;
    for (batch, (project, count)) in [("busy", 128); 4].into_iter().chain([("quiet", 1)]).enumerate() {
        let mut transaction = Transaction::default();
        (0..count).for_each(|key| {
            transaction.send_job(Job::new(KIND.name, project, &format!("{batch}/{key}"), &()).due_at(due_ms))
        });
        transaction.commit(&cluster.workers[0].edge.cluster_room("test")).await?;
    }
    let position =
        async || started.lock().iter().position(|project| project == "quiet").ok_or(anyhow::anyhow!("it waits"));
    assert!(until("the quiet project's job", position).await? < 50);
    Ok(())
}

#[tokio::test]
async fn job_of_a_quiet_project_starts_while_the_long_jobs_of_a_busy_one_hold_all_places() -> Result<()> {
    const KIND: JobKind = JobKind { name: "endless", concurrency: 8, timeout: DAY };
    let mut cluster = TestCluster::start().await?;
    let started = Arc::new(Mutex::new(Vec::new()));
    let noted = started.clone();
    cluster.add_adapted_worker(|worker| {
        worker.handle(KIND, move |attempt| {
            noted.lock().push(attempt.job.project);
            std::future::pending()
        });
    })?;
    let count = |name: &str| started.lock().iter().filter(|project| *project == name).count();
    for project in ["busy", "quiet"] {
        let mut transaction = Transaction::default();
        (0..100).for_each(|key| transaction.send_job(Job::new(KIND.name, project, &key.to_string(), &())));
        transaction.commit(&cluster.workers[0].edge.cluster_room("test")).await?;
        run_for(MINUTE / 6).await;
        assert_eq!(count(project), 8, "{project}");
    }
    assert_eq!(count("busy"), 8);
    Ok(())
}

#[tokio::test]
async fn deleted_postponed_and_resumed_schedules_leave_only_the_jobs_that_count() -> Result<()> {
    let cluster = TestCluster::start().await?;
    cluster.add_room("lab").await?;
    cluster.schedule("resumed", json!({"time": cluster.after(DAY)})).await?;
    for days in 1..=10 {
        for id in ["deleted", "postponed"] {
            cluster.schedule(id, json!({"time": cluster.after(days * DAY)})).await?;
        }
        cluster.must("DELETE rooms/lab/schedules/deleted", Value::Null).await?;
        for paused in [true, false] {
            cluster
                .must(
                    "PATCH rooms/lab/schedules/resumed",
                    json!({"settings": {"paused": paused}, "updateMask": "paused"}),
                )
                .await?;
        }
    }
    run_for(MINUTE / 6).await;
    let mut jobs = 0;
    for index in 0..8 {
        let room = cluster.workers[0].edge.cluster_room(&format!("jobs-{index}"));
        let name = format!("{}/queues/schedule-run", room.path());
        jobs += room.call(GetQueueRequest { name, ..Default::default() }).await?.queue.unwrap().size;
    }
    ensure!(jobs == 2, "{jobs} jobs wait");
    advance(11 * DAY).await;
    cluster.wait_for(2, "rooms/lab/queues/jobs/items").await.map(drop)
}
