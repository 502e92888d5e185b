//! Asks the gateway which meshworks and agents exist.

use std::collections::BTreeMap;

use anyhow::{Result, bail};
use serde_json::Value;

use crate::Program;
use crate::api::{Api, Refusal};
use crate::slot::Slot;

/// Maps the name of each meshwork to the names of its agents.
pub(crate) type Meshworks = BTreeMap<String, Vec<String>>;

pub(crate) async fn meshworks(api: &Api) -> Result<Meshworks> {
    let answer = api.get("/meshworks").await?;
    let name = |value: &Value| value.get("name").unwrap_or(value).as_str().map(str::to_owned);
    let agents = |meshwork: &Value| meshwork["agents"].as_array().into_iter().flatten().filter_map(name).collect();
    let meshworks = answer["meshworks"].as_array().into_iter().flatten();
    Ok(meshworks.filter_map(|meshwork| Some((name(meshwork)?, agents(meshwork)))).collect())
}

/// Returns the path of an agent in the management API.
pub(crate) fn agent_url_path(slot: &Slot) -> String {
    format!("/meshworks/{}/agents/{}", slot.mesh, slot.agent)
}

/// Returns the gateway's description of an agent. If the agent or its meshwork does not exist, the error lists the ones
/// that do.
pub(crate) async fn agent(api: &Api, slot: &Slot, program: &Program) -> Result<Value> {
    let error = match api.get(&agent_url_path(slot)).await {
        Err(error) if error.downcast_ref::<Refusal>().is_some_and(|refusal| refusal.status == 404) => error,
        answer => return answer,
    };
    let Ok(meshworks) = meshworks(api).await else { return Err(error) };
    let Slot { mesh, agent } = slot;
    let remedy = format!("`{} go {agent} --mesh {mesh}` creates it", program.command());
    match meshworks.get(mesh) {
        Some(agents) => bail!("the meshwork `{mesh}` has no agent `{agent}` (its agents: {}); {remedy}", list(agents)),
        None => bail!("there is no meshwork `{mesh}` (your meshworks: {}); {remedy}", list(meshworks.keys())),
    }
}

/// Joins names with commas, for a message to the user. Returns "none" if there are no names.
pub(crate) fn list<'a>(names: impl IntoIterator<Item = &'a String>) -> String {
    let names: Vec<&str> = names.into_iter().map(String::as_str).collect();
    if names.is_empty() { "none".to_owned() } else { names.join(", ") }
}
