//! Implements `people`.

use anyhow::{Result, ensure};
use clap::Args;
use http::Method;
use serde_json::json;

use super::team::Team;
use super::{OutputArgs, print};
use crate::slot::parse_meshwork_name;

#[derive(Args)]
pub(crate) struct PeopleArgs {
    /// Name of the meshwork (team of agents) [default: your only one]
    #[arg(value_parser = parse_meshwork_name)]
    mesh: Option<String>,
    /// Add this account of your project, which can then message the agents, steer tasks and edit notes
    #[arg(long, value_name = "NAME")]
    add: Option<String>,
    /// Role of the added person, which tells the agents whom to ask
    #[arg(long, requires = "add")]
    role: Option<String>,
    /// Remove this person
    #[arg(long, value_name = "NAME", conflicts_with = "add")]
    remove: Option<String>,
    #[command(flatten)]
    format: OutputArgs,
}

pub(crate) async fn run(args: PeopleArgs, address: Option<&str>) -> Result<()> {
    let team = Team::open(address, args.mesh).await?;
    if let Some(name) = &args.add {
        team.change(Method::PUT, "people", json!({"name": name, "role": args.role})).await?;
    }
    if let Some(name) = args.remove.as_deref() {
        let answer = team.delete("people", &[("name", name)]).await?;
        ensure!(answer["found"] == true, "{} has no person {name}; leave out --remove to list them", team.name);
    }
    print::records(args.format.output, &["name", "role"], &team.list("people", &[], "people").await?, "")
}
