//! A room in memory with its own clock, for tests of jobs.

use std::sync::Arc;

use conclave_proto::v1::commit_write::Kind;
use serde_json::Value;

use crate::actions::Invocation;
use crate::draft::Draft;
use crate::error::Result;
use crate::identity::{Identity, Role};
use crate::limits::MAX_JOB_STEPS;
use crate::reader::Reader;
use crate::snapshot::Snapshot;
use crate::time::Time;

#[derive(Default)]
pub struct TestRoom {
    pub snapshot: Snapshot,
    pub now: Time,
    /// The steps and the number of writes of the last invocation that succeeded.
    pub cost: (usize, usize),
}

impl TestRoom {
    pub fn draft(&self) -> Arc<Draft> {
        Draft::new(self.snapshot.clone(), self.now, MAX_JOB_STEPS)
    }

    /// Invokes an action with the room token.
    pub fn invoke(&mut self, action: &str, params: Value) -> Result {
        self.invoke_in_role(Role::Owner, action, params)
    }

    pub fn invoke_as(&mut self, agent: &str, action: &str, params: Value) -> Result {
        self.invoke_in_role(Role::Agent { id: agent.into(), grants: Vec::new() }, action, params)
    }

    /// Evaluates an expression for the agent `reader`.
    pub fn evaluate(&self, expression: &str) -> std::result::Result<Value, String> {
        Reader::of_agent(&self.draft(), Some("reader")).evaluate(expression)
    }

    fn invoke_in_role(&mut self, role: Role, action: &str, params: Value) -> Result {
        let draft = self.draft();
        let identity = Identity { room_id: "test".into(), role };
        let invocation =
            Invocation { action: action.into(), params: Arc::new(params), agent: identity.acting_as(None)? };
        let reply = invocation.apply(&draft, &identity)?;
        let (_, transaction) = draft.finish();
        self.cost = (draft.meter.spent(), transaction.write_count());
        let key = |name: &str| name["state/".len()..].to_owned();
        for write in transaction.writes {
            match write {
                Kind::PutEntry(put) => self.snapshot.records.insert_mut(key(&put.name), put.value[..].into()),
                Kind::DeleteEntry(delete) => self.snapshot.records = self.snapshot.records.remove(&key(&delete.name)),
                _ => {}
            }
        }
        Ok(reply)
    }
}
