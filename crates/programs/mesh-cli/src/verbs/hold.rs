//! Implements `hold`, which shows and ends the hold on the messages of agents that only answer each other.

use anyhow::Result;
use clap::Args;
use http::Method;
use serde_json::{Value, json};

use super::team::Team;
use super::{OutputArgs, print};
use crate::command;
use crate::slot::parse_meshwork_name;

#[derive(Args)]
pub(crate) struct HoldArgs {
    /// Name of the meshwork (team of agents) [default: your only one]
    #[arg(value_parser = parse_meshwork_name)]
    mesh: Option<String>,
    /// Deliver the held messages, and restart the count of replies
    #[arg(long)]
    allow: bool,
    /// Hold messages after this many replies without a person's message or progress on a task, or never with 0;
    /// implies --allow
    #[arg(long, value_name = "REPLIES")]
    limit: Option<u64>,
    #[command(flatten)]
    format: OutputArgs,
}

pub(crate) async fn run(args: HoldArgs, address: Option<&str>) -> Result<()> {
    let team = Team::open(address, args.mesh).await?;
    let hold = match args.limit {
        Some(limit) => team.change(Method::PUT, "hold", json!({"limit": limit})).await?,
        None if args.allow => team.delete("hold", &[]).await?,
        None => team.get("hold", &[]).await?,
    };
    let count = match &hold["limit"] {
        limit if limit == 0 => "There is no limit on replies.".to_owned(),
        limit => format!("Replies without a person's message or progress on a task: {} of {limit}.", hold["replies"]),
    };
    let state = describe(&team.name, &hold).unwrap_or_else(|| "No messages are held.".to_owned());
    print::either(args.format.output, &hold, &format!("{state}\n{count}"))
}

/// Describes the field `held` of an answer, if it has one.
pub(super) fn describe(mesh: &str, answer: &Value) -> Option<String> {
    let held = answer.get("held")?;
    Some(format!(
        "The agents' messages are held since {}, {} so far. `{} hold {mesh} --allow` delivers them.",
        print::cell(&held["since"]),
        held["messages"],
        command(),
    ))
}
