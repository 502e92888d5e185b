//! Implements the subcommands `invite`, `invites` and `revoke-invite`.

use anyhow::{Context, Result, anyhow, ensure};
use clap::{Args, value_parser};
use serde_json::{Value, json};

use super::{ListArgs, Output, OutputArgs, client_with_account_key, elements, parse_id, print, unknown_names};
use crate::api::Refusal;
use crate::command;
use crate::slot::{parse_agent, parse_meshwork_name};

#[derive(Args)]
pub(crate) struct InviteArgs {
    /// Name of the meshwork (team of agents)
    #[arg(value_parser = parse_meshwork_name)]
    mesh: String,
    /// Name of the agent that the guest will run
    #[arg(value_parser = parse_agent)]
    agent: String,
    /// Role of the agent
    #[arg(long)]
    role: Option<String>,
    /// Days for which the invite can be accepted
    #[arg(long, value_name = "N", default_value_t = 7, value_parser = value_parser!(u32).range(1..))]
    days: u32,
    /// Days for which the guest's key is valid [default: until it is revoked]
    #[arg(long, value_name = "N", value_parser = value_parser!(u32).range(1..))]
    key_days: Option<u32>,
    #[command(flatten)]
    format: OutputArgs,
}

#[derive(Args)]
pub(crate) struct RevokeArgs {
    /// Id of the invite, as `invites` shows it
    id: String,
}

pub(crate) async fn create(args: InviteArgs, address: Option<&str>) -> Result<()> {
    let api = client_with_account_key(address)?;
    let mut body = json!({"agent": args.agent, "days": args.days});
    if let Some(role) = &args.role {
        body["role"] = json!(role);
    }
    if let Some(days) = args.key_days {
        body["key_days"] = json!(days);
    }
    let answer = api.post(&format!("/meshworks/{}/invites", args.mesh), body).await;
    let invite = unknown_names::explain(answer, &api, &args.mesh, &[]).await?;
    match args.format.output {
        Output::Json => print::json(&invite),
        Output::Table => print::line(&describe(&args, &invite)?),
    }
}

pub(crate) async fn list(args: ListArgs, address: Option<&str>) -> Result<()> {
    let api = client_with_account_key(address)?;
    let answer = api.get(&format!("/meshworks/{}/invites", args.mesh)).await;
    let answer = unknown_names::explain(answer, &api, &args.mesh, &[]).await?;
    let if_empty = format!("{0} has no invites; `{1} invite {0} AGENT` creates one.", args.mesh, command());
    let columns = ["id", "agent", "state", "expires", "role"];
    print::records(args.format.output, &columns, elements(&answer["invites"]), &if_empty)
}

pub(crate) async fn revoke(args: RevokeArgs, address: Option<&str>) -> Result<()> {
    // Check the id here instead of in clap. If the user pasted the secret invite instead of its id, clap's error
    // message would print the invite.
    ensure!(!args.id.contains("mc_inv_"), "this is the invite itself; `{} invites MESH` shows its id", command());
    let id = parse_id(&args.id)?;
    match client_with_account_key(address)?.delete(&format!("/invites/{id}")).await {
        Ok(answer) => print::line(&format!("The invite {id} is {}.", print::cell(&answer["state"]))),
        Err(error) if error.downcast_ref::<Refusal>().is_some_and(|refusal| refusal.error == "invite_used") => {
            let mesh = id.rsplit_once('.').map_or("MESH", |(mesh, _number)| mesh);
            Err(anyhow!(
                "{error:#}\nremedy: find the guest with `{0} members {mesh}`, then run `{0} revoke-member {mesh} ID`",
                command()
            ))
        }
        Err(error) => Err(error),
    }
}

fn describe(args: &InviteArgs, invite: &Value) -> Result<String> {
    let InviteArgs { mesh, agent, .. } = args;
    let url = invite["url"].as_str().context("the gateway's answer has no URL")?;
    let [id, expires] = ["id", "expires"].map(|field| print::cell(&invite[field]));
    let key_end = args.key_days.map_or("until you revoke it".to_owned(), |days| format!("for {days} day(s)"));
    let command = command();
    Ok(format!(
        "Share this address with one person, who accepts it with `{command} join ADDRESS`:\n\n  {url}\n\n\
         The invite {id} works once, until {expires}. The guest's key is valid {key_end}.\n\
         The guest can act as {agent} in {mesh}: exchange messages, work on tasks, and use the scratchpad and the \
         agent's own notes.\n\
         The guest cannot act as another agent, read the notes of others, see other meshworks, or invite.\n\
         To take the invite back: {command} revoke-invite {id}"
    ))
}
