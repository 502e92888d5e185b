//! Lets the containers that users start keep their run active, and records their removal at its end.

use std::collections::BTreeMap;

use conclave_client::ClientError;
use conclave_edge::{Edge, Room, Transaction};
use conclave_proto::v1::container::State;
use conclave_proto::v1::{Container, ListContainersRequest};
use conclave_records::fields::ms_of;
use conclave_types::limits::MAX_PAGE_SIZE;

use crate::plan::{self, Plan};
use crate::records::{Latest, RETENTION, RUNS, RunEvent, events_prefix};

/// One container in one run.
#[derive(Clone, Copy)]
pub struct RunContainer<'a> {
    pub edge: &'a Edge,
    pub project: &'a str,
    pub room: &'a str,
    pub run: &'a str,
    pub id: &'a str,
}

impl RunContainer<'_> {
    /// Keeps the run active while the container starts or runs, at most until this time. `None` ends that.
    pub async fn keep_awake(self, until_ms: Option<u64>) -> Result<(), ClientError> {
        let decide = |plan: &mut Plan| match until_ms {
            _ if !plan.latest.is_active(self.run) => {}
            Some(until_ms) => {
                plan.latest.containers.insert(self.id.into(), until_ms);
                plan.touch(self.edge.now_ms());
            }
            None => drop(plan.latest.containers.remove(self.id)),
        };
        Box::pin(plan::change(&self.store(), self.room, &decide)).await.map(drop)
    }

    /// Adds the event `container.removed` after the run's end. A repeated event overwrites itself.
    pub async fn record_removal(self, ended: &Container) -> Result<(), ClientError> {
        let fields = [
            ("container", ended.id.clone()),
            ("exit_code", ended.exit_code.to_string()),
            ("reason", ended.exit_reason.clone()),
            ("service", ended.service.clone()),
        ];
        let data = fields.into_iter().filter(|(_, text)| !text.is_empty()).map(|(name, text)| (name.to_owned(), text));
        let event = RunEvent { kind: "container.removed".into(), time_ms: self.edge.now_ms(), data: data.collect() };
        let mut transaction = Transaction::default();
        transaction.put_with_ttl(&format!("{}3-{}", events_prefix(self.run), self.id), &event, RETENTION);
        Box::pin(transaction.commit(&self.store().with_history(&crate::history::HISTORY))).await.map(drop)
    }

    fn store(self) -> Room {
        self.edge.project_room(self.project, RUNS)
    }
}

/// True if a container keeps the run active. One that the engine cannot report is taken to run.
pub(crate) async fn work(room: &Room, latest: &Latest, now_ms: u64, quiet_ms: u64) -> bool {
    if latest.containers.values().all(|until_ms| *until_ms <= now_ms) {
        return false;
    }
    // A room's containers fit one page.
    let request = ListContainersRequest { parent: room.path(), page_size: MAX_PAGE_SIZE, ..Default::default() };
    let listed = room.call(request).await.unwrap_or_default().containers;
    any_works(&latest.containers, &listed, now_ms, quiet_ms)
}

/// A container that is not listed yet waits for its image. The quiet time begins with a container's end.
fn any_works(awake: &BTreeMap<String, u64>, listed: &[Container], now_ms: u64, quiet_ms: u64) -> bool {
    let is_quiet = |found: &Container| {
        found.state() == State::Exited && ms_of(found.exit_time).is_none_or(|exit_ms| exit_ms + quiet_ms <= now_ms)
    };
    awake
        .iter()
        .any(|(id, until_ms)| now_ms < *until_ms && !listed.iter().any(|found| found.id == *id && is_quiet(found)))
}

#[cfg(test)]
mod tests {
    use conclave_records::fields::time_of;

    use super::*;

    #[test]
    fn container_works_until_its_limit_or_a_quiet_time_after_its_end() {
        let awake = BTreeMap::from([("job".to_owned(), 1_000)]);
        let running = Container { id: "job".into(), state: State::Running.into(), ..Default::default() };
        let ended = Container { state: State::Exited.into(), exit_time: Some(time_of(100)), ..running.clone() };
        let service = Container { id: "service-1".into(), ..running.clone() };
        let works = |listed: &[Container]| [149, 150, 999, 1_000].map(|now_ms| any_works(&awake, listed, now_ms, 50));
        assert_eq!(works(&[running]), [true, true, true, false]);
        assert_eq!(works(&[]), [true, true, true, false]);
        assert_eq!(works(&[ended, service]), [true, false, false, false]);
    }
}
