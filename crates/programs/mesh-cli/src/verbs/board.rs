//! Implements the `board` command. It shows the agents and unfinished tasks of a meshwork, and its links to other
//! meshworks.

use std::io::{IsTerminal, Write};

use anyhow::Result;
use clap::Args;
use serde_json::Value;

use super::team::Team;
use super::{Output, OutputArgs, POLL_INTERVAL, elements, get_when_available, hold, print, tasks};
use crate::api::Api;
use crate::command;
use crate::slot::parse_meshwork_name;

const CLEAR_SCREEN: &str = "\x1b[H\x1b[2J";

#[derive(Args)]
pub(crate) struct BoardArgs {
    /// Name of the meshwork (team of agents) [default: your only one]
    #[arg(value_parser = parse_meshwork_name)]
    mesh: Option<String>,
    #[command(flatten)]
    format: OutputArgs,
    /// Show the board again whenever it changes; as JSON, each board is one line
    #[arg(long)]
    watch: bool,
}

pub(crate) async fn run(args: BoardArgs, address: Option<&str>) -> Result<()> {
    let team = Team::open(address, args.mesh).await?;
    let board = team.get("board", &[]).await?;
    match args.format.output {
        output if args.watch => watch(&team.api, &team.path("board", &[]), board, output).await,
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
    let is_person = board["you"].as_str().is_some_and(|you| you.starts_with('@'));
    let unread = board["unread"].as_u64().filter(|unread| is_person && *unread > 0);
    let sections = [
        Some(format!("Meshwork {}", print::cell(&board["meshwork"]))),
        hold::describe(&print::cell(&board["meshwork"]), board),
        section("agents", &["name", "status", "client", "seen", "role", "doing"]).or(Some("No agents.".to_owned())),
        section("tasks", &tasks::columns(elements(&board["tasks"]))).or(Some("No open tasks.".to_owned())),
        board["more"].as_u64().map(|more| format!("Rows left out: {more}. `{} tasks` lists all tasks.", command())),
        unread.map(|unread| format!("Unread messages for you: {unread}. `{} inbox` shows them.", command())),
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
