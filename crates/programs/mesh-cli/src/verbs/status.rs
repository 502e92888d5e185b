//! Implements `status`, which shows the account, the gateway's address, the software versions, and the live agents:
//! those whose lease an editor holds.

use anyhow::Result;
use futures::{StreamExt, TryStreamExt, stream};
use serde_json::{Value, json};

use super::{Output, OutputArgs, elements, print};
use crate::api::Api;
use crate::login;

/// Maximum number of meshworks whose status is fetched concurrently.
const CONCURRENT_BOARDS: usize = 8;

pub(crate) async fn run(args: OutputArgs, address: Option<&str>) -> Result<()> {
    let login = match (login::find(address, None), login::guest_agents_at_gateway(address)?.last()) {
        (Err(_), Some(slot)) => login::find(address, Some(slot))?,
        (of_account, _) => of_account?,
    };
    let api = Api::new(&login)?;
    let mut status = api.get("/me").await?;
    status["live"] = live_agents(&api, &status).await?.into();
    status["address"] = login.address.into();
    status["client_version"] = env!("CARGO_PKG_VERSION").into();
    match args.output {
        Output::Json => print::json(&status),
        Output::Table => print::line(&render(&status)),
    }
}

/// Returns the agents whose lease an editor holds, in all meshworks that the user's key can see.
async fn live_agents(api: &Api, me: &Value) -> Result<Vec<Value>> {
    let meshworks = match me.get("meshwork") {
        Some(of_guest) => json!([{"name": of_guest}]),
        None => api.get("/meshworks").await?["meshworks"].take(),
    };
    let names = elements(&meshworks).iter().filter_map(|meshwork| meshwork["name"].as_str());
    let boards = stream::iter(names).map(|mesh| async move { api.get(&format!("/meshworks/{mesh}/board")).await });
    let boards: Vec<Value> = boards.buffered(CONCURRENT_BOARDS).try_collect().await?;
    Ok(boards.iter().flat_map(list_live_agents).collect())
}

fn list_live_agents(board: &Value) -> Vec<Value> {
    let live = elements(&board["agents"]).iter().filter(|agent| agent["status"] != "offline");
    let row = |agent: &Value| {
        json!({
            "meshwork": board["meshwork"], "agent": agent["name"], "status": agent["status"], "client": agent["client"],
        })
    };
    live.map(row).collect()
}

fn render(status: &Value) -> String {
    let field = |name: &str| print::cell(&status[name]);
    let mut lines = vec![format!("account  {} ({}, project {})", field("name"), field("account"), field("project"))];
    lines.extend(status.get("agent").map(|_| format!("agent    {}/{}", field("meshwork"), field("agent"))));
    lines.extend(status.get("expires").map(|_| format!("expires  {}", field("expires"))));
    lines.push(format!("address  {}", field("address")));
    lines.push(format!("client   {}", field("client_version")));
    lines.push(format!("cluster  {}\n", field("version")));
    lines.push(match elements(&status["live"]) {
        [] => "No agent is live.".to_owned(),
        live => print::table(&["meshwork", "agent", "status", "client"], live),
    });
    lines.join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn offline_agents_are_not_listed_as_live() {
        let agents = json!([{"name": "a", "status": "offline"}, {"name": "b", "status": "waiting", "client": "codex"}]);
        let live = list_live_agents(&json!({"meshwork": "shop", "agents": agents}));
        assert_eq!(live, [json!({"meshwork": "shop", "agent": "b", "status": "waiting", "client": "codex"})]);
    }
}
