//! Implements `tasks` and `task`, with which a person gives a team work and steers it.

use anyhow::{Result, ensure};
use clap::{Args, Subcommand, value_parser};
use http::Method;
use serde_json::{Value, json};

use super::team::Team;
use super::{OutputArgs, print};
use crate::slot::parse_meshwork_name;

const COLUMNS: [&str; 7] = ["id", "state", "priority", "assignee", "holder", "progress", "title"];
/// A table has these columns only if one of its tasks waits.
const WAITING_COLUMNS: [&str; 2] = ["blocked_by", "blocked_by_failed"];

#[derive(Args)]
pub(crate) struct ListArgs {
    /// Name of the meshwork (team of agents) [default: your only one]
    #[arg(value_parser = parse_meshwork_name)]
    mesh: Option<String>,
    /// Show only these tasks [default: open and claimed]
    #[arg(long, value_parser = ["open", "claimed", "done", "failed", "all"])]
    state: Option<String>,
    /// Show only the tasks that are assigned to you
    #[arg(long)]
    mine: bool,
    #[command(flatten)]
    format: OutputArgs,
}

#[derive(Args)]
pub(crate) struct TaskArgs {
    #[command(subcommand)]
    action: Action,
}

#[derive(Subcommand)]
enum Action {
    /// Add a task; waiting agents hear of it at once
    Add {
        /// Name of the meshwork (team of agents)
        #[arg(value_parser = parse_meshwork_name)]
        mesh: String,
        /// The task in one line
        #[arg(required = true)]
        title: Vec<String>,
        /// Agent or @PERSON that shall do the task [default: any agent]
        #[arg(long)]
        assignee: Option<String>,
        #[command(flatten)]
        content: Content,
        #[command(flatten)]
        format: OutputArgs,
    },
    /// Show a task with its whole detail and report
    Show(Named),
    /// Change a task's title, detail or priority, or what it waits for
    Edit {
        #[command(flatten)]
        task: Named,
        /// The task in one line
        #[arg(long)]
        title: Option<String>,
        #[command(flatten)]
        content: Content,
    },
    /// Hand a task to another member, and end the present claim
    Assign {
        #[command(flatten)]
        task: Named,
        /// An agent, @PERSON, or * for any agent
        assignee: String,
    },
    /// Cancel a task, and tell its holder to stop
    Cancel(Reported),
    /// Open a claimed or closed task again
    Reopen(Reported),
    /// Close a task as done
    Done(Reported),
}

#[derive(Args)]
struct Named {
    /// Name of the meshwork (team of agents)
    #[arg(value_parser = parse_meshwork_name)]
    mesh: String,
    /// Id of the task, such as t7
    #[arg(value_parser = parse_task_id)]
    id: String,
    #[command(flatten)]
    format: OutputArgs,
}

#[derive(Args)]
struct Content {
    /// Longer description
    #[arg(long)]
    detail: Option<String>,
    /// From 0 (last) to 9 (first)
    #[arg(long, value_parser = value_parser!(u8).range(0..=9))]
    priority: Option<u8>,
    /// Ids of the tasks that must be done first, such as t1,t2, or `none`
    #[arg(long, value_name = "TASKS", value_delimiter = ',', value_parser = parse_prerequisite)]
    waits_for: Option<Vec<String>>,
}

#[derive(Args)]
struct Reported {
    #[command(flatten)]
    task: Named,
    /// Result or reason, which the task's author and holder are told
    #[arg(long)]
    report: Option<String>,
}

pub(crate) async fn list(args: ListArgs, address: Option<&str>) -> Result<()> {
    let team = Team::open(address, args.mesh).await?;
    let filter = [("state", args.state.as_deref().unwrap_or_default()), ("mine", if args.mine { "true" } else { "" })];
    let tasks = team.list("tasks", &filter, "tasks").await?;
    print::records(args.format.output, &columns(&tasks), &tasks, "No such tasks.")
}

pub(super) fn columns(tasks: &[Value]) -> Vec<&'static str> {
    let waiting = WAITING_COLUMNS.into_iter().filter(|column| tasks.iter().any(|task| task.get(column).is_some()));
    COLUMNS.into_iter().chain(waiting).collect()
}

pub(crate) async fn run(args: TaskArgs, address: Option<&str>) -> Result<()> {
    let (task, change) = match args.action {
        Action::Add { mesh, title, assignee, content: Content { detail, priority, waits_for }, format } => {
            let body = json!({
                "title": title.join(" "), "assignee": assignee, "detail": detail, "priority": priority,
                "waits_for": waits_for,
            });
            let answer = Team::open(address, Some(mesh)).await?.change(Method::POST, "tasks", body).await?;
            let task = &answer["task"];
            return print::either(format.output, task, &format!("Added the task {}.", print::cell(&task["id"])));
        }
        Action::Show(task) => (task, None),
        Action::Edit { task, title, content: Content { detail, priority, waits_for } } => {
            (task, Some(json!({"title": title, "detail": detail, "priority": priority, "waits_for": waits_for})))
        }
        Action::Assign { task, assignee } => (task, Some(json!({"assignee": assignee}))),
        Action::Cancel(Reported { task, report }) => (task, Some(json!({"state": "cancelled", "report": report}))),
        Action::Reopen(Reported { task, report }) => (task, Some(json!({"state": "open", "report": report}))),
        Action::Done(Reported { task, report }) => (task, Some(json!({"state": "done", "report": report}))),
    };
    let team = Team::open(address, Some(task.mesh)).await?;
    let route = format!("tasks/{}", task.id);
    let answer = match change {
        Some(change) => team.change(Method::PATCH, &route, change).await?,
        None => team.get(&route, &[]).await?,
    };
    print::either(task.format.output, &answer["task"], &render(&answer["task"]))
}

fn parse_task_id(id: &str) -> Result<String> {
    let number = id.strip_prefix('t').unwrap_or(id);
    ensure!(number.parse::<u64>().is_ok(), "write the id as `tasks` shows it, such as t7");
    Ok(format!("t{number}"))
}

fn parse_prerequisite(id: &str) -> Result<String> {
    if id == "none" { Ok(id.to_owned()) } else { parse_task_id(id.trim()) }
}

/// Renders the fields of a task. Every line of a long text is indented, so that it cannot pose as a field.
fn render(task: &Value) -> String {
    let fields = COLUMNS.into_iter().chain(["by", "time", "cancelled_by", "waits_for"]).chain(WAITING_COLUMNS);
    let mut lines: Vec<String> =
        fields.filter_map(|field| Some(format!("{field:<13} {}", print::cell(task.get(field)?)))).collect();
    for field in ["detail", "report"] {
        if let Some(text) = task[field].as_str() {
            lines.push(field.to_owned());
            lines.extend(text.lines().map(|line| format!("    {line}")));
        }
    }
    lines.join("\n")
}
