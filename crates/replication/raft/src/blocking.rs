//! Keeps slow calls to the engine from delaying heartbeats.

use tokio::runtime::{Handle, RuntimeFlavor};

/// Runs `work` after handing this thread's other tasks to another thread. A simulation has only one thread, and its
/// clock stands still meanwhile.
pub fn run<T>(work: impl FnOnce() -> T) -> T {
    match Handle::current().runtime_flavor() {
        RuntimeFlavor::MultiThread => tokio::task::block_in_place(work),
        _ => work(),
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    #[tokio::test(flavor = "multi_thread", worker_threads = 1)]
    async fn other_tasks_of_the_only_worker_run_meanwhile() {
        let blocked = tokio::spawn(async {
            let (beat, heard) = std::sync::mpsc::sync_channel(1);
            tokio::spawn(async move { beat.send(()) });
            super::run(|| heard.recv_timeout(Duration::from_secs(20)))
        });
        assert_eq!(blocked.await.unwrap(), Ok(()));
    }
}
