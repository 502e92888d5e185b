//! Invokes an action, and logs the invocation.

mod custom;
pub mod definitions;
pub mod state;
mod template;
#[cfg(test)]
mod tests;

use std::sync::{Arc, LazyLock};

use serde_json::{Value, json};

use crate::draft::Draft;
use crate::error::{Error, Result};
use crate::identity::{ADMIN, Identity};
use crate::json::{member, short_text, text};
use crate::logs::Log;
use crate::presence::{ACTIVE, Presence};
use crate::records::{ACTIONS, AGENTS, Definition, PRESENCE, key};
use definitions::Kind;

/// The guide for agents.
pub const GUIDE: &str = include_str!("guide.txt");
/// The only built-in action that a room can replace.
pub const HELP: &str = "help";
pub const MAX_STATUS_BYTES: usize = 1 << 10;

/// The built-in actions as a context lists them.
pub static BUILT_IN: LazyLock<Value> = LazyLock::new(|| {
    let mut actions: Value = serde_json::from_str(include_str!("actions/built_in.json")).expect("the file is JSON");
    for (_, action) in actions.as_object_mut().into_iter().flatten() {
        crate::json::merge(action, json!({"available": true, "enabled": true, "builtin": true}));
    }
    actions
});

pub struct Invocation {
    pub action: String,
    /// An object.
    pub params: Arc<Value>,
    /// The agent for which the caller acts.
    pub agent: Option<String>,
}

impl Invocation {
    pub fn apply(&self, draft: &Arc<Draft>, identity: &Identity) -> Result {
        if !self.is_built_in(draft) {
            return custom::invoke(draft, self);
        }
        let params = &*self.params;
        match self.action.as_str() {
            "_send_message" => self.send_message(draft),
            "_heartbeat" => self.heartbeat(draft),
            "_set_state" => state::set(draft, identity, self),
            "_batch_set_state" => state::set_batch(draft, identity, self),
            "_delete_state" => state::delete(draft, identity, params),
            "_renew_timer" => state::renew(draft, identity, params),
            "_register_action" => definitions::register_action(draft, identity, params),
            "_register_view" => definitions::register_view(draft, identity, params),
            "_delete_action" => Kind::Action.delete(draft, identity, params),
            "_delete_view" => Kind::View.delete(draft, identity, params),
            _ => Ok(json!({"invoked": true, "action": HELP, "result": GUIDE})),
        }
    }

    /// Appends the invocation to the audit log.
    pub fn audit(&self, draft: &Draft, refusal: Option<&Error>) -> Result<u64> {
        let mut row = json!({
            "ts": draft.now.iso(),
            "agent": self.agent.as_deref().unwrap_or(ADMIN),
            "action": self.action,
            "builtin": self.is_built_in(draft),
            "params": *self.params,
            "ok": refusal.is_none(),
        });
        if let Some(refusal) = refusal {
            row["error"] = refusal.body["error"].clone();
        }
        Log::Audit.append(draft, row, draft.now)
    }

    pub fn is_deletion(&self) -> bool {
        matches!(self.action.as_str(), "_delete_state" | "_delete_action" | "_delete_view")
    }

    fn is_built_in(&self, draft: &Draft) -> bool {
        match self.action.as_str() {
            HELP => draft.get::<Definition>(&key(ACTIONS, HELP)).is_none(),
            action => BUILT_IN.get(action).is_some(),
        }
    }

    fn send_message(&self, draft: &Draft) -> Result {
        let body = member(&self.params, "body").filter(|body| **body != "");
        let body = body.ok_or_else(|| Error::new(400, "params.body is required"))?;
        let kind = text(&self.params, "kind")?.unwrap_or_else(|| "chat".into());
        let seq = Log::Messages.append(draft, json!({"from": self.agent, "kind": kind, "body": body}), draft.now)?;
        Ok(json!({"ok": true, "action": self.action, "seq": seq, "from": self.agent, "kind": kind}))
    }

    fn heartbeat(&self, draft: &Draft) -> Result {
        let id = self.agent.as_deref().ok_or_else(|| Error::new(400, "no agent identity"))?;
        let agent = draft.get(&key(AGENTS, id)).ok_or_else(|| Error::new(404, "agent not found"))?;
        let status = short_text(&self.params, "status", MAX_STATUS_BYTES)?.unwrap_or_else(|| ACTIVE.into());
        let mut presence = Presence::of(draft, id, &agent);
        presence.set_status(draft.now, &status, None);
        draft.put(&key(PRESENCE, id), &presence)?;
        Ok(json!({"ok": true, "agent": id, "status": status, "heartbeat": draft.now.iso()}))
    }
}
