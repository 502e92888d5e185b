//! The subcommands that manage and show meshworks through the gateway's management API.

pub(crate) mod board;
pub(crate) mod files;
pub(crate) mod hold;
pub(crate) mod invites;
pub(crate) mod join;
pub(crate) mod members;
pub(crate) mod messages;
pub(crate) mod notes;
pub(crate) mod people;
pub(crate) mod print;
pub(crate) mod projects;
pub(crate) mod removal;
pub(crate) mod spectators;
pub(crate) mod status;
pub(crate) mod tasks;
mod team;
mod unknown_names;

use std::time::Duration;

use anyhow::{Result, ensure};
use clap::{Args, ValueEnum};
use serde_json::Value;

use crate::api::{self, Api};
use crate::login;
use crate::slot::parse_meshwork_name;

/// Time between two requests of `board --watch` and `read --follow`.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
const MAX_ID_BYTES: usize = 128;

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Output {
    Table,
    Json,
}

#[derive(Args)]
pub(crate) struct OutputArgs {
    /// Output format
    #[arg(long, short, value_enum, default_value = "table")]
    output: Output,
}

#[derive(Args)]
pub(crate) struct ListArgs {
    /// Name of the meshwork (team of agents)
    #[arg(value_parser = parse_meshwork_name)]
    mesh: String,
    #[command(flatten)]
    format: OutputArgs,
}

/// Returns an API client that authenticates with the key of the user's account.
fn client_with_account_key(address: Option<&str>) -> Result<Api> {
    Api::new(&login::find(address, None)?)
}

/// Returns the elements of a JSON list. The gateway may leave out a list that is empty.
fn elements(list: &Value) -> &[Value] {
    list.as_array().map(Vec::as_slice).unwrap_or_default()
}

/// Checks that the id of an invite or a member is safe as one segment of a URL's path.
fn parse_id(id: &str) -> Result<String> {
    let id = id.trim();
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
    ensure!(
        (1..=MAX_ID_BYTES).contains(&id.len()) && id.chars().all(is_allowed) && !id.starts_with('.'),
        "copy the id from the column ID of `invites` or `members`"
    );
    Ok(id.to_owned())
}

/// Sends a GET request for `path`, and retries for as long as the gateway is unavailable.
async fn get_when_available(api: &Api, path: &str) -> Result<Value> {
    let mut has_warned = false;
    loop {
        match api.get(path).await {
            Err(error) if api::is_temporary(&error) => {
                if !std::mem::replace(&mut has_warned, true) {
                    print::note(&format!("warning: {error:#}\nStill trying; Ctrl-C stops."));
                }
                tokio::time::sleep(POLL_INTERVAL).await;
            }
            Ok(answer) if has_warned => {
                print::note("The gateway answers again.");
                return Ok(answer);
            }
            answer => return answer,
        }
    }
}
