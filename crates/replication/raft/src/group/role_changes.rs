//! Reports changes of a replica's vote, role, leader and members.
//!
//! openraft publishes these together with the time of the last append. A task that watched them directly would run for
//! every log entry.

use openraft::async_runtime::watch::WatchReceiver as _;
use tokio::sync::watch;

use super::OpenraftHandle;

/// The channel closes when openraft's core task ends.
pub(crate) fn watch_role(raft: &OpenraftHandle) -> watch::Receiver<()> {
    let mut server = raft.server_metrics();
    let (changed, changes) = watch::channel(());
    tokio::spawn(async move {
        let mut known = None;
        loop {
            let role = {
                let now = server.borrow_watched();
                Some((now.vote, now.state, now.current_leader, *now.membership_config.log_id()))
            };
            if std::mem::replace(&mut known, role) != role {
                changed.send_replace(());
            }
            if server.changed().await.is_err() {
                return;
            }
        }
    });
    changes
}
