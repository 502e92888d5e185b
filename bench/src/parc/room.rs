//! A client of one parc room.

use anyhow::{Context, Result};
use conclave_tests::web::Web;
use conclave_workload::patience::eventually;
use serde_json::{Value, json};

/// Maximum number of writes in one call of `_batch_set_state`.
const BATCH_WRITES: usize = 20;

pub struct Room {
    /// A client with the room token. Its paths are relative to the room.
    pub web: Web,
    address: String,
    path: String,
    token: String,
}

impl Room {
    /// Creates a room with the shared entries `k0`, `k1` and so on, and an action `count` that increments `k0`.
    pub async fn create(address: &str, entries: u32) -> Result<Room> {
        let anyone = Web::new(address, "");
        let created = eventually("a parc room", || anyone.call("POST", "/parc/rooms", &Value::Null)).await?;
        let room = Room::new(address, &format!("/parc/rooms/{}", text(&created, "id")?), text(&created, "token")?);
        let write = |number| json!({"scope": "_shared", "key": format!("k{number}"), "value": 0});
        for writes in (0..entries).map(write).collect::<Vec<_>>().chunks(BATCH_WRITES) {
            invoke(&room.web, "_batch_set_state", json!({"writes": writes})).await?;
        }
        let writes = json!([{"scope": "_shared", "key": "k0", "increment": 1}]);
        let action = json!({"id": "count", "if": "state._shared.k0 >= 0", "writes": writes});
        invoke(&room.web, "_register_action", action).await?;
        Ok(room)
    }

    /// Returns the same room on another gateway.
    pub async fn through(&self, address: &str) -> Result<Room> {
        let room = Room::new(address, &self.path, &self.token);
        eventually("the other gateway", || invoke(&room.web, "count", json!({}))).await?;
        Ok(room)
    }

    /// Adds an agent, and returns a client with its token.
    pub async fn join(&self, agent: &str) -> Result<Web> {
        let joined = self.web.call("POST", "/agents", &json!({"id": agent})).await?;
        Ok(Web::new(&format!("{}{}", self.address, self.path), text(&joined, "token")?))
    }

    fn new(address: &str, path: &str, token: &str) -> Room {
        let web = Web::new(&format!("{address}{path}"), token);
        Room { web, address: address.into(), path: path.into(), token: token.into() }
    }
}

pub async fn invoke(caller: &Web, action: &str, params: Value) -> Result<()> {
    caller.call("POST", &format!("/actions/{action}/invoke"), &json!({"params": params})).await.map(drop)
}

fn text<'a>(answer: &'a Value, member: &str) -> Result<&'a str> {
    answer[member].as_str().with_context(|| format!("the answer has no {member}"))
}
