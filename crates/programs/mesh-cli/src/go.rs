//! Implements the `go` command: logs in, creates a meshwork and an agent, sets up the workspace and starts the editor.

use anyhow::{Context, Result};
use serde_json::json;

use crate::api::Api;
use crate::launch::{self, RunArgs};
use crate::setup::Options;
use crate::setup::console::{ask, say};
use crate::setup::lookup::{self, Meshworks};
use crate::slot::Slot;
use crate::workspace::Machine;
use crate::{Program, login};

#[derive(Clone, Debug, clap::Args)]
pub(crate) struct GoArgs {
    #[command(flatten)]
    run: RunArgs,
    /// Role of the agent; replaces the role of an existing agent [default: its name]
    #[arg(long)]
    role: Option<String>,
    #[command(flatten)]
    options: Options,
}

pub(crate) async fn run(args: GoArgs, address: Option<&str>, program: &Program) -> Result<()> {
    let machine = Machine::from_environment()?;
    let options = Some(args.options).filter(|options| *options != Options::default());
    let known = launch::find_agent_and_meshwork(&machine, &args.run)?;
    // If the user is a guest who was invited to run this agent, start the editor at once. Skip the login, because a
    // guest has no account. Skip the creation of the agent, because it already exists.
    if let Some(slot) = known.clone().filter(|slot| login::guest_slots().contains(slot))
        && Api::new(&login::for_agent(address, &slot).await?)?.get("/me").await?["account"] == "guest"
    {
        if args.role.is_some() {
            say("Warning: --role has no effect, because only the meshwork's owner can change a role.");
        }
        return launch::start(&machine, slot, &args.run, options, address, program).await;
    }
    let login = login::load_or_prompt_for_key(address).await?;
    let api = Api::new(&login)?;
    let meshworks = lookup::meshworks(&api).await?;
    let slot = match (known, unambiguous_meshwork(&meshworks, &args.run.agent)) {
        (Some(slot), _) => slot,
        (None, Some(mesh)) => Slot::new(mesh, &args.run.agent)?,
        (None, None) => Slot::new(&ask_for_meshwork(&meshworks)?, &args.run.agent)?,
    };
    let agents = meshworks.get(&slot.mesh);
    if agents.is_none() {
        api.tool("create_meshwork", json!({"name": slot.mesh})).await?;
        say(format_args!("Created the meshwork {}.", slot.mesh));
    }
    if !agents.is_some_and(|agents| agents.contains(&slot.agent)) {
        let role = args.role.as_ref().unwrap_or(&slot.agent);
        api.tool("add_agent", json!({"meshwork": slot.mesh, "name": slot.agent, "role": role})).await?;
        say(format_args!("Created the agent {slot}."));
    } else if let Some(role) = args.role.as_ref().filter(|role| !role.is_empty()) {
        api.tool("edit_agent", json!({"meshwork": slot.mesh, "name": slot.agent, "role": role})).await?;
        say(format_args!("The role of {slot} is now: {role}"));
    }
    launch::start(&machine, slot, &args.run, options, Some(&login.address), program).await
}

/// Chooses a meshwork if the choice is unambiguous: there is only one meshwork, or only one contains `agent`.
fn unambiguous_meshwork<'a>(meshworks: &'a Meshworks, agent: &str) -> Option<&'a String> {
    let mut candidates =
        meshworks.iter().filter(|(_, agents)| meshworks.len() == 1 || agents.iter().any(|name| name == agent));
    let (name, _) = candidates.next()?;
    candidates.next().is_none().then_some(name)
}

fn ask_for_meshwork(meshworks: &Meshworks) -> Result<String> {
    let names = lookup::list(meshworks.keys());
    let answer = ask(&format!("Your meshworks: {names}. Name one of them, or a new one:"))?;
    answer
        .filter(|name| !name.is_empty())
        .with_context(|| format!("no meshwork was chosen (your meshworks: {names}); name one or a new one with --mesh"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn team_is_chosen_automatically_if_only_one_exists_or_only_one_has_the_agent() {
        let mut meshworks = Meshworks::new();
        assert_eq!(unambiguous_meshwork(&meshworks, "backend"), None);
        meshworks.insert("blog".to_owned(), Vec::new());
        assert_eq!(unambiguous_meshwork(&meshworks, "backend").unwrap(), "blog");
        meshworks.insert("shop".to_owned(), vec!["backend".to_owned()]);
        assert_eq!(unambiguous_meshwork(&meshworks, "backend").unwrap(), "shop");
        assert_eq!(unambiguous_meshwork(&meshworks, "tester"), None);
        meshworks.insert("wiki".to_owned(), vec!["backend".to_owned()]);
        assert_eq!(unambiguous_meshwork(&meshworks, "backend"), None);
    }
}
