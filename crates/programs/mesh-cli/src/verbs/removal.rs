//! Implements `remove-agent`, `unlink`, `delete` and `restore`.

use std::io::IsTerminal;

use anyhow::{Context, Result, ensure};
use clap::Args;
use serde_json::json;

use super::team::Team;
use super::{client_with_account_key, print};
use crate::command;
use crate::editors::entry::quote_and_join_shell_words;
use crate::setup::console::ask;
use crate::slot::{parse_agent, parse_meshwork_name};

#[derive(Args)]
pub(crate) struct MeshworkArgs {
    /// Name of the meshwork (team of agents)
    #[arg(value_parser = parse_meshwork_name)]
    mesh: String,
    /// Do not ask first
    #[arg(long, short)]
    yes: bool,
}

#[derive(Args)]
pub(crate) struct AgentArgs {
    #[command(flatten)]
    meshwork: MeshworkArgs,
    /// Name of the agent
    #[arg(value_parser = parse_agent)]
    agent: String,
}

#[derive(Args)]
pub(crate) struct LinkArgs {
    /// Name of the meshwork (team of agents)
    #[arg(value_parser = parse_meshwork_name)]
    mesh: String,
    /// Name of the linked meshwork
    #[arg(value_parser = parse_meshwork_name)]
    other: String,
}

#[derive(Args)]
pub(crate) struct RestoreArgs {
    /// Name of the meshwork (team of agents)
    #[arg(value_parser = parse_meshwork_name)]
    mesh: String,
    /// Id of the entry in the trash, as `delete` prints it [default: the newest]
    trash_id: Option<String>,
}

pub(crate) async fn agent(AgentArgs { meshwork, agent }: AgentArgs, address: Option<&str>) -> Result<()> {
    let mesh = &meshwork.mesh;
    let team = meshwork.confirm(address, &format!("{mesh}/{agent} with its notes, inbox, invites and guests")).await?;
    let answer = team.delete(&format!("agents/{agent}"), &[]).await?;
    ensure!(answer["found"] == true, "{mesh} has no agent {agent}; `{} board {mesh}` lists them", command());
    let undo = format!("{} setup {mesh} {agent} --remove", command());
    print::line(&format!("Removed {mesh}/{agent}. `{undo}` takes it out of your editors' files."))
}

pub(crate) async fn link(LinkArgs { mesh, other }: LinkArgs, address: Option<&str>) -> Result<()> {
    let answer = Team::open(address, Some(mesh.clone())).await?.delete(&format!("links/{other}"), &[]).await?;
    ensure!(answer["found"] == true, "{mesh} has no link to {other}; `{} board {mesh}` lists them", command());
    print::line(&format!("The agents of {mesh} and {other} can no longer write to each other."))
}

pub(crate) async fn meshwork(args: MeshworkArgs, address: Option<&str>) -> Result<()> {
    let lost = format!("{} with all its agents, messages, tasks, notes, files and documents", args.mesh);
    let answer = args.confirm(address, &lost).await?.delete("", &[]).await?;
    print::line(&format!("Deleted {}.", args.mesh))?;
    if let Some(trash_id) = answer["trash_id"].as_str().filter(|_| std::io::stderr().is_terminal()) {
        let mut words = vec!["restore", &args.mesh, trash_id];
        words.extend(address.into_iter().flat_map(|address| ["--address", address]));
        print::note(&format!("to undo this: {} {}", command(), quote_and_join_shell_words(&words)));
    }
    Ok(())
}

pub(crate) async fn restore(RestoreArgs { mesh, trash_id }: RestoreArgs, address: Option<&str>) -> Result<()> {
    let api = client_with_account_key(address)?;
    api.post(&format!("/meshworks/{mesh}/restore"), json!({"trash_id": trash_id})).await?;
    print::line(&format!("Restored {mesh}."))
}

impl MeshworkArgs {
    /// Asks whether to delete what `lost` describes, and then opens the meshwork.
    async fn confirm(&self, address: Option<&str>, lost: &str) -> Result<Team> {
        if !self.yes {
            let answer = ask(&format!("Delete {lost}? [y/N]"))?
                .with_context(|| format!("there is no terminal to ask on; add --yes to delete {lost}"))?;
            ensure!(matches!(answer.to_lowercase().as_str(), "y" | "yes"), "nothing was deleted, as you chose");
        }
        Team::open(address, Some(self.mesh.clone())).await
    }
}
