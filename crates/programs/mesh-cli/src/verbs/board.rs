//! Implements the `board` command. It shows the agents and unfinished tasks of a meshwork, and its links to other
//! meshworks.

use std::io::{IsTerminal, Write};

use anyhow::Result;
use clap::Args;
use serde_json::Value;

use super::{ListArgs, Output, POLL_INTERVAL, elements, get_when_available, print, unknown_names};
use crate::api::Api;
use crate::login;

const CLEAR_SCREEN: &str = "\x1b[H\x1b[2J";

#[derive(Args)]
pub(crate) struct BoardArgs {
    #[command(flatten)]
    list: ListArgs,
    /// Show the board again whenever it changes; as JSON, each board is one line
    #[arg(long)]
    watch: bool,
}

pub(crate) async fn run(args: BoardArgs, address: Option<&str>) -> Result<()> {
    let ListArgs { mesh, format } = args.list;
    let guest_slot = login::guest_agents_at_gateway(address)?.into_iter().rfind(|slot| slot.mesh == mesh);
    let api = Api::new(&login::find(address, guest_slot.as_ref())?)?;
    let path = format!("/meshworks/{mesh}/board");
    let board = unknown_names::explain(api.get(&path).await, &api, &mesh, &[]).await?;
    match format.output {
        output if args.watch => watch(&api, &path, board, output).await,
        Output::Json => print::json(&board),
        Output::Table => print::line(&render(&board)),
    }
}

async fn watch(api: &Api, path: &str, mut board: Value, output: Output) -> Result<()> {
    let mut shown = String::new();
    loop {
        let text = match output {
            Output::Json => board.to_string(),
            Output::Table => render(&board) + "\n",
        };
        if text != shown {
            if output == Output::Table && std::io::stdout().is_terminal() {
                std::io::stdout().write_all(CLEAR_SCREEN.as_bytes())?;
            }
            print::line(&text)?;
            shown = text;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
        board = get_when_available(api, path).await?;
    }
}

fn render(board: &Value) -> String {
    let section = |field: &str, columns: &[&str]| match elements(&board[field]) {
        [] => None,
        records => Some(print::table(columns, records)),
    };
    let task_columns = ["id", "state", "priority", "assignee", "holder", "progress", "title"];
    let sections = [
        Some(format!("Meshwork {}", print::cell(&board["meshwork"]))),
        section("agents", &["name", "status", "client", "seen", "role", "doing"]).or(Some("No agents.".to_owned())),
        section("tasks", &task_columns).or(Some("No open tasks.".to_owned())),
        section("links", &["meshwork", "state"]).map(|links| format!("Links\n{links}")),
    ];
    sections.into_iter().flatten().collect::<Vec<_>>().join("\n\n")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn board_shows_the_agents_even_if_it_has_no_tasks_and_no_links() {
        let agent = json!({"name": "lead", "status": "idle", "role": "plans", "doing": "a\nb"});
        let expected = "Meshwork shop\n\n\
                        NAME  STATUS  CLIENT  SEEN  ROLE   DOING\n\
                        lead  idle    -       -     plans  a b\n\n\
                        No open tasks.";
        assert_eq!(render(&json!({"meshwork": "shop", "agents": [agent], "tasks": []})), expected);
    }
}
