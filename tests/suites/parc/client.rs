//! A client of one room.

use anyhow::{Context, Result, ensure};
use conclave_tests::mesh::Answer;
use conclave_tests::web::Web;
use conclave_workload::patience::eventually;
use serde_json::{Value, json};
use tokio::task::JoinHandle;

#[derive(Clone)]
pub struct Member {
    address: String,
    pub room: String,
    pub token: String,
    web: Web,
}

impl Member {
    pub fn new(address: &str, room: &str, token: &str) -> Member {
        let web = Web::new(&format!("{address}/parc/rooms/{room}"), token);
        Member { address: address.into(), room: room.into(), token: token.into(), web }
    }

    /// Returns the holder of a new room's token.
    pub async fn create_room(address: &str) -> Result<Member> {
        let created = create(address, "", json!({})).await?.expect_status(201)?;
        Ok(Member::new(address, text(&created, "id")?, text(&created, "token")?))
    }

    pub fn through(&self, address: &str) -> Member {
        Member::new(address, &self.room, &self.token)
    }

    pub fn with_token(&self, token: &str) -> Member {
        Member::new(&self.address, &self.room, token)
    }

    pub async fn join(&self, id: &str) -> Result<Member> {
        Ok(self.with_token(text(&self.web.call("POST", "/agents", &json!({"id": id})).await?, "token")?))
    }

    pub async fn get(&self, path: &str) -> Result<Value> {
        self.web.get(path).await
    }

    pub async fn send(&self, method: &str, path: &str, body: impl ToString) -> Result<Answer> {
        self.web.send(self.web.request(method, path), body.to_string().into()).await
    }

    pub async fn try_invoke(&self, action: &str, params: Value) -> Result<Answer> {
        self.send("POST", &format!("/actions/{action}/invoke"), json!({"params": params})).await
    }

    pub async fn invoke(&self, action: &str, params: Value) -> Result<Value> {
        self.web.call("POST", &format!("/actions/{action}/invoke"), &json!({"params": params})).await
    }

    /// Fails unless the expression has the expected value.
    pub async fn expect(&self, expression: &str, expected: Value) -> Result<()> {
        let reply = self.web.call("POST", "/eval", &json!({"expr": expression})).await?;
        ensure!(reply["value"] == expected, "expected {expected}, got {reply}");
        Ok(())
    }

    /// Starts an agent's wait, and returns once it is shown as waiting. `condition` must be fit for a query.
    pub async fn start_wait(&self, condition: &str) -> Result<JoinHandle<Result<Answer>>> {
        let agent = self.clone();
        let path = format!("/wait?condition={condition}");
        let wait = tokio::spawn(async move { agent.send("GET", &path, "").await });
        eventually("a waiting agent", || self.expect("agents[self].status", json!("waiting"))).await?;
        Ok(wait)
    }
}

pub async fn create(address: &str, token: &str, room: Value) -> Result<Answer> {
    Member::new(address, "", token).send("POST", "", room).await
}

pub fn text<'a>(reply: &'a Value, member: &str) -> Result<&'a str> {
    reply[member].as_str().with_context(|| format!("no {member} in {reply}"))
}

/// Fails unless the answer has this status, and mentions `part`.
pub fn refused(answer: Answer, status: u16, part: &str) -> Result<()> {
    let Answer { status: actual, text, json, .. } = answer;
    let fits = actual == status && json["error"].is_string() && text.contains(part);
    ensure!(fits, "expected {status} with {part:?}, got {actual}: {text:.500}");
    Ok(())
}
