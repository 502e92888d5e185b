//! `members` and `revoke-member`.

use anyhow::Result;
use clap::Args;

use super::{ListArgs, client_with_account_key, elements, parse_id, print, unknown_names};
use crate::command;
use crate::slot::parse_meshwork_name;

#[derive(Args)]
pub(crate) struct RevokeArgs {
    /// Name of the meshwork (team of agents)
    #[arg(value_parser = parse_meshwork_name)]
    mesh: String,
    /// Id of the member, as `members` shows it
    #[arg(value_parser = parse_id)]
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
    let answer = api.delete(&format!("/meshworks/{mesh}/members/{id}")).await;
    unknown_names::explain(answer, &api, &mesh, &[]).await?;
    print::line(&format!("The key of member {id} is revoked. The agent, its notes and its messages stay in {mesh}."))
}
