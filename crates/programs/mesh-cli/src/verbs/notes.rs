//! Implements `memory` and `scratchpad`.

use anyhow::{Context, Result, ensure};
use clap::Args;
use http::Method;
use serde_json::{Value, json};

use super::team::Team;
use super::{OutputArgs, elements, print};
use crate::slot::{parse_agent, parse_meshwork_name};

#[derive(Args)]
pub(crate) struct MemoryArgs {
    /// Name of the meshwork (team of agents)
    #[arg(value_parser = parse_meshwork_name)]
    mesh: String,
    /// Name of the agent
    #[arg(value_parser = parse_agent)]
    agent: String,
    #[command(flatten)]
    entry: EntryArgs,
}

#[derive(Args)]
pub(crate) struct ScratchpadArgs {
    /// Name of the meshwork (team of agents)
    #[arg(value_parser = parse_meshwork_name)]
    mesh: String,
    #[command(flatten)]
    entry: EntryArgs,
}

#[derive(Args)]
struct EntryArgs {
    /// Name of the entry; leave it out to list all
    key: Option<String>,
    /// Text to write; leave it out to show the entry
    value: Option<String>,
    /// Delete the entry
    #[arg(long, requires = "key", conflicts_with = "value")]
    delete: bool,
    #[command(flatten)]
    format: OutputArgs,
}

pub(crate) async fn memory(args: MemoryArgs, address: Option<&str>) -> Result<()> {
    let team = Team::open(address, Some(args.mesh)).await?;
    let route = format!("agents/{}/memory", args.agent);
    if let Some(key) = &args.entry.key {
        return show_or_change(&team, &route, key, &args.entry).await;
    }
    let answer = team.get(&route, &[]).await?;
    let mut notes = answer["memories"].as_object().cloned().unwrap_or_default();
    for key in elements(&answer["omitted"]).iter().filter_map(Value::as_str) {
        notes.insert(key.to_owned(), team.get(&route, &[("key", key)]).await?["value"].take());
    }
    let rows: Vec<Value> = notes.iter().map(|(key, value)| json!({"key": key, "value": value})).collect();
    print::records(args.entry.format.output, &["key", "value"], &rows, &format!("{} has no notes.", args.agent))
}

pub(crate) async fn scratchpad(args: ScratchpadArgs, address: Option<&str>) -> Result<()> {
    let team = Team::open(address, Some(args.mesh)).await?;
    if let Some(key) = &args.entry.key {
        return show_or_change(&team, "scratchpad", key, &args.entry).await;
    }
    let rows = team.list("scratchpad", &[], "keys").await?;
    print::records(args.entry.format.output, &["key", "version", "time"], &rows, "The scratchpad is empty.")
}

async fn show_or_change(team: &Team, route: &str, key: &str, args: &EntryArgs) -> Result<()> {
    let missing = || format!("there is no entry {key:?}; leave out the key to list all");
    let output = args.format.output;
    if let Some(value) = &args.value {
        let answer = team.change(Method::PUT, route, json!({"key": key, "value": value})).await?;
        print::either(output, &answer, &format!("Wrote {key}."))
    } else if args.delete {
        let answer = team.delete(route, &[("key", key)]).await?;
        ensure!(answer["found"] == true, missing());
        print::either(output, &answer, &format!("Deleted {key}."))
    } else {
        let answer = team.get(route, &[("key", key)]).await?;
        print::either(output, &answer, answer["value"].as_str().with_context(missing)?)
    }
}
