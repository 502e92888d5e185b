//! `members` and `revoke-member`.

use anyhow::{Result, bail};
use clap::Args;
use serde_json::Value;

use super::{ListArgs, client_with_account_key, elements, parse_id, print, unknown_names};
use crate::command;
use crate::slot::parse_meshwork_name;

#[derive(Args)]
pub(crate) struct RevokeArgs {
    /// Name of the meshwork (team of agents)
    #[arg(value_parser = parse_meshwork_name)]
    mesh: String,
    /// Id or display name of the member, as `members` shows them
    id: String,
}

pub(crate) async fn list(args: ListArgs, address: Option<&str>) -> Result<()> {
    let api = client_with_account_key(address)?;
    let answer = api.get(&format!("/meshworks/{}/members", args.mesh)).await;
    let answer = unknown_names::explain(answer, &api, &args.mesh, &[]).await?;
    let if_empty = format!("{0} has no guests; `{1} invite {0} AGENT` invites one.", args.mesh, command());
    let columns = ["id", "display_name", "agent", "seen", "expires"];
    print::records(args.format.output, &columns, elements(&answer["members"]), &if_empty)
}

pub(crate) async fn revoke(RevokeArgs { mesh, id }: RevokeArgs, address: Option<&str>) -> Result<()> {
    let api = client_with_account_key(address)?;
    let id = match id.trim().parse::<u32>() {
        Ok(number) => number.to_string(),
        Err(_) => {
            let answer = api.get(&format!("/meshworks/{mesh}/members")).await;
            id_by_name(elements(&unknown_names::explain(answer, &api, &mesh, &[]).await?["members"]), id.trim())?
        }
    };
    let answer = api.delete(&format!("/meshworks/{mesh}/members/{id}")).await;
    unknown_names::explain(answer, &api, &mesh, &[]).await?;
    print::line(&format!("The key of member {id} is revoked. The agent, its notes and its messages stay in {mesh}."))
}

fn id_by_name(members: &[Value], name: &str) -> Result<String> {
    let named = members.iter().filter(|member| member["display_name"] == name);
    let ids: Vec<&str> = named.filter_map(|member| member["id"].as_str()).collect();
    match ids[..] {
        [id] => parse_id(id),
        [] => bail!("no guest has that name; `{} members` lists them", command()),
        _ => bail!("several guests have that name; use one of the ids {}", ids.join(", ")),
    }
}
