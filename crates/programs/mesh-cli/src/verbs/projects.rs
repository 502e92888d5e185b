//! Implements the `projects` command, which lists the user's meshworks and the agents in each.

use anyhow::Result;
use serde_json::{Value, json};

use super::{Output, OutputArgs, client_with_account_key, elements, print};
use crate::{command, login};

pub(crate) async fn run(args: OutputArgs, address: Option<&str>) -> Result<()> {
    let guest_slots = login::guest_agents_at_gateway(address)?;
    let mut meshworks = match client_with_account_key(address) {
        Ok(api) => elements(&api.get("/meshworks?joined=true").await?["meshworks"]).to_vec(),
        Err(error) if guest_slots.is_empty() => return Err(error),
        Err(_) => Vec::new(),
    };
    let as_guest: Vec<Value> = guest_slots
        .iter()
        .filter(|slot| !meshworks.iter().any(|meshwork| meshwork["name"] == slot.mesh))
        .map(|slot| json!({"name": slot.mesh, "agents": [slot.agent]}))
        .collect();
    meshworks.extend(as_guest);
    if args.output == Output::Json {
        return print::json(&meshworks.into());
    }
    let row = |meshwork: &Value| json!({"meshwork": meshwork["name"], "agents": agent_names(meshwork)});
    let rows: Vec<Value> = meshworks.iter().map(row).collect();
    let if_empty = format!("There are no meshworks yet; `{} go AGENT` creates one.", command());
    print::records(args.output, &["meshwork", "agents"], &rows, &if_empty)
}

/// Returns the agent names of one meshwork, given its JSON object from the response of `/meshworks`.
pub(super) fn agent_names(meshwork: &Value) -> Vec<&str> {
    elements(&meshwork["agents"]).iter().filter_map(|agent| agent.as_str().or(agent["name"].as_str())).collect()
}
