//! Implements `spectators`.

use anyhow::Result;
use clap::Args;
use http::Method;
use serde_json::json;

use super::team::Team;
use super::{OutputArgs, print};
use crate::slot::parse_meshwork_name;

#[derive(Args)]
pub(crate) struct SpectatorsArgs {
    /// Name of the meshwork (team of agents) [default: your only one]
    #[arg(value_parser = parse_meshwork_name)]
    mesh: Option<String>,
    /// Create and print a link that shows the agents, messages and tasks to every person who has it
    #[arg(long)]
    add: bool,
    /// Lifetime of the new link in days [default: until it is revoked]
    #[arg(long, requires = "add", value_parser = clap::value_parser!(u16).range(1..=366))]
    days: Option<u16>,
    /// Revoke this link, which also closes its open pages
    #[arg(long, value_name = "ID", conflicts_with = "add")]
    revoke: Option<u32>,
    #[command(flatten)]
    format: OutputArgs,
}

pub(crate) async fn run(args: SpectatorsArgs, address: Option<&str>) -> Result<()> {
    let team = Team::open(address, args.mesh).await?;
    if args.add {
        let link = team.change(Method::POST, "spectators", json!({"days": args.days})).await?;
        return print::either(args.format.output, &link, &print::cell(&link["url"]));
    }
    if let Some(id) = args.revoke {
        team.delete(&format!("spectators/{id}"), &[]).await?;
    }
    let links = team.list("spectators", &[], "spectators").await?;
    print::records(args.format.output, &["id", "created", "expires"], &links, "No links; --add creates one.")
}
