//! Shows a room as one caller may see it: without foreign scopes, and without what a timer or `enabled` hides.
//!
//! Values are computed when they are first read, so an expression costs only what it names.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;
use serde_json::{Value, json};

use crate::draft::Draft;
use crate::expression::{Expression, Node, Source};
use crate::identity::Identity;
use crate::json::is_truthy;
use crate::limits::MAX_CHAIN;
use crate::logs::Log;
use crate::meter::Meter;
use crate::presence::Presence;
use crate::records::{
    ACTIONS, AGENTS, Agent, Definition, Entry, MESSAGE_COUNT, STATE, VIEWS, entry_key, is_public, key, scope_folder,
};
use crate::timer::{Phase, Timer, phase};

/// The name under which an agent finds its own scope.
pub const SELF: &str = "self";

/// A reader remembers the values that it has computed, so make a new one after a write.
#[derive(Clone)]
pub struct Reader {
    pub draft: Arc<Draft>,
    pub agent: Option<String>,
    sees_all: bool,
    /// The scope of the action or view that is being evaluated.
    lent_scope: Option<String>,
    params: Arc<Value>,
    /// Number of values that wait for the one being computed.
    chain: usize,
    memory: Arc<Mutex<Memory>>,
}

#[derive(Default)]
struct Memory {
    /// Values by record key. A value is absent while it is being computed, which ends cycles.
    values: HashMap<String, Option<Arc<Value>>>,
    expressions: HashMap<String, Arc<Expression>>,
}

impl Reader {
    pub fn of(draft: &Arc<Draft>, identity: &Identity) -> Reader {
        Reader { sees_all: identity.sees_all(), ..Reader::of_agent(draft, identity.agent()) }
    }

    /// Returns a reader of the public scopes and of the agent's own.
    pub fn of_agent(draft: &Arc<Draft>, agent: Option<&str>) -> Reader {
        Reader {
            draft: draft.clone(),
            agent: agent.map(str::to_owned),
            sees_all: false,
            lent_scope: None,
            params: Arc::new(json!({})),
            chain: 0,
            memory: Arc::default(),
        }
    }

    /// Sets the agent for which the room token acts. Call it before the first read.
    pub fn acting_as(self, agent: Option<String>) -> Reader {
        Reader { agent, ..self }
    }

    pub fn with_scope(&self, scope: &str) -> Reader {
        Reader { lent_scope: Some(scope.into()), ..self.clone() }
    }

    pub fn with_params(self, params: Arc<Value>) -> Reader {
        Reader { params, ..self }
    }

    pub fn evaluate(&self, text: &str) -> Result<Value, String> {
        if self.chain > MAX_CHAIN {
            return Err(format!("the expressions that read each other exceed the limit of {MAX_CHAIN} levels"));
        }
        self.meter().limit_expression(|| self.compile(text)?.evaluate(Arc::new(self.clone())))
    }

    fn compile(&self, text: &str) -> Result<Arc<Expression>, String> {
        let expressions = &mut self.memory.lock().expressions;
        if !expressions.contains_key(text) {
            expressions.insert(text.into(), Arc::new(Expression::compile(text, self.meter())?));
        }
        Ok(expressions[text].clone())
    }

    /// Evaluates a view or a result, whose failure is a value.
    pub fn value_or_error(&self, text: &str) -> Value {
        self.evaluate(text).unwrap_or_else(|error| json!({"_error": error}))
    }

    /// True if there is no condition, or if it evaluates to something truthy.
    pub fn holds(&self, condition: Option<&str>) -> bool {
        condition.is_none_or(|text| self.evaluate(text).is_ok_and(|value| is_truthy(&value)))
    }

    /// Returns everything at a path.
    pub fn json(&self, path: &[&str]) -> Option<Value> {
        match self.node(path)? {
            Node::Json(value) => Some(Value::clone(&value)),
            Node::Folder => {
                let member = |name: String| self.json(&[path, &[name.as_str()]].concat()).map(|value| (name, value));
                Some(Value::Object(self.names(path).into_iter().filter_map(member).collect()))
            }
        }
    }

    /// Returns the value of an entry unless it is hidden. Does not check whether the caller may read the scope.
    pub fn entry(&self, scope: &str, name: &str) -> Option<Arc<Value>> {
        self.remember(entry_key(scope, name), &|reader, key| {
            let entry: Entry = reader.draft.get(key)?;
            reader.with_scope(scope).shows(entry.timer.as_ref(), entry.enabled.as_deref()).then_some(entry.value)
        })
    }

    pub fn view(&self, id: &str) -> Option<Arc<Value>> {
        self.remember(key(VIEWS, id), &|reader, key| {
            let (reader, view) = reader.definition(key)?;
            Some(reader.value_or_error(view.body["expr"].as_str()?))
        })
    }

    pub fn action(&self, id: &str) -> Option<Arc<Value>> {
        self.remember(key(ACTIONS, id), &|reader, key| {
            let (reader, action) = reader.definition(key)?;
            Some(json!({"enabled": true, "available": reader.holds(action.body["if"].as_str())}))
        })
    }

    fn agent(&self, id: &str) -> Option<Arc<Value>> {
        self.remember(key(AGENTS, id), &|reader, key| {
            let agent = reader.draft.get::<Agent>(key).filter(|agent| reader.holds(agent.enabled.as_deref()))?;
            let presence = Presence::of(&reader.draft, id, &agent);
            let (status, waiting_on) = presence.shown(&reader.draft);
            Some(json!({
                "name": agent.name,
                "role": agent.role,
                "status": status,
                "waiting_on": waiting_on,
                "last_heartbeat": presence.heartbeat.plain(),
            }))
        })
    }

    fn unread(&self) -> Option<u64> {
        let id = self.agent.as_deref()?;
        let presence = Presence::of(&self.draft, id, &self.draft.get(&key(AGENTS, id))?);
        Some(self.draft.count(MESSAGE_COUNT).saturating_sub(presence.seen))
    }

    /// Returns an action or view unless it is hidden, with the reader for its expressions.
    fn definition(&self, key: &str) -> Option<(Reader, Definition)> {
        let definition: Definition = self.draft.get(key)?;
        let reader = self.with_scope(&definition.scope);
        reader.shows(definition.timer.as_ref(), definition.enabled.as_deref()).then_some((reader, definition))
    }

    fn shows(&self, timer: Option<&Timer>, enabled: Option<&str>) -> bool {
        phase(&self.draft, timer) == Phase::Live && self.holds(enabled)
    }

    /// Computes a value once. `compute` inherits neither the lent scope nor the parameters.
    fn remember(&self, key: String, compute: &dyn Fn(&Reader, &str) -> Option<Value>) -> Option<Arc<Value>> {
        if let Some(known) = self.memory.lock().values.get(&key) {
            return known.clone();
        }
        self.memory.lock().values.insert(key.clone(), None);
        let inner = Reader { lent_scope: None, params: Arc::new(json!({})), chain: self.chain + 1, ..self.clone() };
        let value = compute(&inner, &key).map(Arc::new);
        // The limit that was reached belongs to the expression that asked. Others must not inherit its failure.
        if self.meter().is_exhausted() || inner.chain > MAX_CHAIN {
            self.memory.lock().values.remove(&key);
        } else {
            self.memory.lock().values.insert(key, value.clone());
        }
        value
    }

    /// Returns the scope that a member of `state` stands for, if the caller may read it.
    fn scope<'a>(&'a self, name: &'a str) -> Option<&'a str> {
        if name == SELF {
            return self.agent.as_deref();
        }
        let is_own = [&self.agent, &self.lent_scope].iter().any(|own| own.as_deref() == Some(name));
        (self.sees_all || is_public(name) || is_own).then_some(name)
    }

    /// Lists the members of `state`: the readable scopes that show an entry.
    fn scopes(&self) -> Vec<String> {
        let mut scopes = self.draft.names(STATE);
        scopes.retain(|scope| {
            self.scope(scope).is_some()
                && self.draft.names(&scope_folder(scope)).iter().any(|name| self.entry(scope, name).is_some())
        });
        let is_self = |scope: &String| !self.sees_all && self.agent.as_ref() == Some(scope);
        scopes.into_iter().map(|scope| if is_self(&scope) { SELF.into() } else { scope }).collect()
    }
}

impl Source for Reader {
    fn node(&self, path: &[&str]) -> Option<Node> {
        Some(Node::Json(match *path {
            ["state" | "views" | "agents" | "actions" | "messages"] => return Some(Node::Folder),
            ["state", scope] => match Log::of_scope(scope) {
                Some(log) => self.draft.log(log)?,
                None => return self.scope(scope).map(|_| Node::Folder),
            },
            ["state", scope, name] => self.entry(self.scope(scope)?, name)?,
            ["views", id] => self.view(id)?,
            ["agents", id] => self.agent(id)?,
            ["actions", id] => self.action(id)?,
            ["messages", "count"] => Arc::new(self.draft.count(MESSAGE_COUNT).into()),
            ["messages", "unread"] => Arc::new(self.unread().unwrap_or(0).into()),
            ["self"] => Arc::new(self.agent.as_deref().unwrap_or_default().into()),
            ["params"] => self.params.clone(),
            _ => return None,
        }))
    }

    fn names(&self, path: &[&str]) -> Vec<String> {
        let mut names = match *path {
            ["state"] => return self.scopes(),
            ["state", scope] => self.scope(scope).map_or(Vec::new(), |scope| self.draft.names(&scope_folder(scope))),
            ["views"] => self.draft.names(VIEWS),
            ["agents"] => self.draft.names(AGENTS),
            ["actions"] => self.draft.names(ACTIONS),
            ["messages"] => vec!["count".into(), "unread".into()],
            _ => Vec::new(),
        };
        names.retain(|name| self.node(&[path, &[name.as_str()]].concat()).is_some());
        names
    }

    fn meter(&self) -> &Meter {
        &self.draft.meter
    }
}
