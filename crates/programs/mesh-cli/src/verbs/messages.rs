//! Implements `send`, `read` and `inbox`. None of them disturbs an agent's editor or confirms an agent's message.

use anyhow::{Context, Result, ensure};
use clap::{Args, value_parser};
use http::Method;
use serde_json::{Value, json};

use super::team::Team;
use super::{Output, OutputArgs, POLL_INTERVAL, elements, get_when_available, print, unknown_names};
use crate::api::{Api, random_id};
use crate::login;
use crate::slot::{Slot, parse_agent, parse_meshwork_name};

/// Maximum number of messages that the gateway returns in one response.
const PAGE: u8 = 100;
/// Time for which `inbox --follow` lets the gateway wait. It is below the time limit of a request.
const WAIT_SECONDS: &str = "10";

#[derive(Args)]
pub(crate) struct SendArgs {
    /// Name of the meshwork (team of agents)
    #[arg(value_parser = parse_meshwork_name)]
    mesh: String,
    /// Recipient: an agent, @PERSON, MESH/AGENT over a link, or * for all agents; with FROM, you send as that agent
    #[arg(value_name = "[FROM:]TO", value_parser = parse_sender_and_recipient)]
    route: Route,
    /// Text of the message; put -- before a text that starts with a hyphen
    #[arg(required = true)]
    text: Vec<String>,
    /// Id of the message that this one answers
    #[arg(long, value_name = "ID")]
    reply_to: Option<u64>,
    #[command(flatten)]
    format: OutputArgs,
}

#[derive(Args)]
pub(crate) struct ReadArgs {
    /// Name of the meshwork (team of agents)
    #[arg(value_parser = parse_meshwork_name)]
    mesh: String,
    /// Name of the agent [default: the whole team]
    #[arg(value_parser = parse_agent)]
    agent: Option<String>,
    /// Show only the messages below this id
    #[arg(long, value_name = "ID", conflicts_with = "follow")]
    before: Option<u64>,
    /// Number of the newest messages to show
    #[arg(long, value_name = "N", default_value_t = 20, value_parser = value_parser!(u8).range(1..=i64::from(PAGE)))]
    limit: u8,
    /// Keep showing new messages; as JSON, each message is one line
    #[arg(long, short)]
    follow: bool,
    #[command(flatten)]
    format: OutputArgs,
}

#[derive(Args)]
pub(crate) struct InboxArgs {
    /// Name of the meshwork (team of agents) [default: your only one]
    #[arg(value_parser = parse_meshwork_name)]
    mesh: Option<String>,
    /// Keep showing new messages; as JSON, each message is one line
    #[arg(long, short)]
    follow: bool,
    /// Leave the messages unread
    #[arg(long)]
    keep: bool,
    #[command(flatten)]
    format: OutputArgs,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Route {
    /// `None` if the user sends under their own name.
    from: Option<String>,
    to: String,
}

pub(crate) async fn send(args: SendArgs, address: Option<&str>) -> Result<()> {
    let Route { from, to } = &args.route;
    let api = client(address, &args.mesh, from.as_deref()).await?;
    let text = args.text.join(" ");
    let body = json!({"from": from, "to": to, "text": text, "reply_to": args.reply_to, "key": random_id()?});
    let answer = api.post(&format!("/meshworks/{}/messages", args.mesh), body).await;
    let names = from.iter().chain([to]).map(String::as_str);
    let members: Vec<&str> = names.filter(|name| name.starts_with('@') || parse_agent(name).is_ok()).collect();
    let sent = unknown_names::explain(answer, &api, &args.mesh, &members).await?;
    match args.format.output {
        Output::Json => print::json(&sent),
        Output::Table => print::line(&render_sent(&sent)),
    }
}

pub(crate) async fn read(args: ReadArgs, address: Option<&str>) -> Result<()> {
    let ReadArgs { mesh, agent, limit, .. } = &args;
    let api = client(address, mesh, agent.as_deref()).await?;
    let path = match agent {
        Some(agent) => format!("/meshworks/{mesh}/agents/{agent}/messages"),
        None => format!("/meshworks/{mesh}/messages"),
    };
    let answer = api.get(&format!("{path}?limit={limit}&before={}", args.before.unwrap_or(u64::MAX))).await;
    let page = unknown_names::explain(answer, &api, mesh, agent.as_deref().as_slice()).await?;
    if let Some(before) = page["before"].as_u64().filter(|_| !args.follow && args.format.output == Output::Table) {
        print::note(&format!("--before {before} shows older messages."));
    }
    match (args.format.output, elements(&page["messages"])) {
        (output, _) if args.follow => follow(&api, &path, page.clone(), output).await,
        (Output::Json, messages) => print::json(&messages.into()),
        (Output::Table, []) => print::line(&format!("{} has no messages.", agent.as_ref().unwrap_or(mesh))),
        (Output::Table, messages) => messages.iter().try_for_each(|message| print::line(&render_message(message))),
    }
}

pub(crate) async fn inbox(args: InboxArgs, address: Option<&str>) -> Result<()> {
    let team = Team::open(address, args.mesh).await?;
    let mut page = team.get("inbox", &[]).await?;
    let mut messages: Vec<Value> = Vec::new();
    loop {
        messages.extend_from_slice(elements(&page["messages"]));
        if page["more"] != true {
            match args.format.output {
                Output::Json if !args.follow => print::json(&messages.as_slice().into())?,
                Output::Json => messages.iter().try_for_each(|message| print::line(&message.to_string()))?,
                Output::Table if messages.is_empty() && !args.follow => print::line("You have no unread messages.")?,
                Output::Table => messages.iter().try_for_each(|message| print::line(&render_message(message)))?,
            }
            // Only messages that were printed are marked.
            if !args.keep && !messages.is_empty() {
                team.change(Method::PUT, "inbox", json!({"after": page["after"]})).await?;
            }
            if !args.follow {
                return Ok(());
            }
            messages.clear();
        }
        let after = page["after"].to_string();
        let path = team.path("inbox", &[("after", after.as_str()), ("seconds", WAIT_SECONDS)]);
        page = get_when_available(&team.api, &path).await?;
    }
}

async fn client(address: Option<&str>, mesh: &str, agent: Option<&str>) -> Result<Api> {
    match agent {
        Some(agent) => Api::new(&login::for_agent(address, &Slot::new(mesh, agent)?).await?),
        None => Ok(Team::open(address, Some(mesh.to_owned())).await?.api),
    }
}

/// Prints `page` and then all later messages.
async fn follow(api: &Api, path: &str, mut page: Value, output: Output) -> Result<()> {
    let mut after = 0;
    loop {
        let messages = elements(&page["messages"]);
        for message in messages {
            print::line(&match output {
                Output::Json => message.to_string(),
                Output::Table => render_message(message),
            })?;
            after = message["id"].as_u64().context("the gateway sent a message without an id")?;
        }
        if messages.is_empty() {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        page = get_when_available(api, &format!("{path}?after={after}&limit={PAGE}")).await?;
    }
}

fn parse_sender_and_recipient(text: &str) -> Result<Route> {
    // A person's name may contain a colon.
    let (from, to) = match text.split_once(':').filter(|(from, _)| !from.contains('@')) {
        Some((from, to)) => (Some(parse_agent(from)?), to),
        None => (None, text),
    };
    ensure!(
        to == "*" || to.contains('@') || parse_agent(to).is_ok() || to.parse::<Slot>().is_ok(),
        "the recipient must be an agent's name, @PERSON, MESH/AGENT, or *"
    );
    Ok(Route { from, to: to.to_owned() })
}

fn render_sent(sent: &Value) -> String {
    let [id, to, offline] = ["id", "to", "offline"].map(|field| print::cell(&sent[field]));
    match (elements(&sent["to"]), elements(&sent["offline"])) {
        ([], _) => format!("Sent message {id}, but the meshwork has no other agent."),
        (_, []) => format!("Sent message {id} to {to}."),
        _ => format!("Sent message {id} to {to}. Offline, and will read it later: {offline}."),
    }
}

/// Renders a heading and the text. Every line of the text is indented, so that it cannot pose as another heading.
fn render_message(message: &Value) -> String {
    let [id, time, from, to] = ["id", "time", "from", "to"].map(|field| print::cell(&message[field]));
    let mut rendered = format!("#{id}  {time}  {from} -> {to}");
    if message["kind"] == "notice" {
        rendered.push_str("  (notice)");
    }
    for (field, label) in [("task", "task "), ("reply_to", "reply to #")] {
        if let Some(value) = message.get(field) {
            rendered.push_str(&format!("  ({label}{})", print::cell(value.get("id").unwrap_or(value))));
        }
    }
    for line in message["text"].as_str().unwrap_or_default().lines() {
        rendered.push_str(&format!("\n    {line}"));
    }
    rendered
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn route_argument_parses_only_with_at_most_one_sending_agent_and_one_recipient() {
        for to in ["backend", "*", "blog/writer", "@repo:shop"] {
            assert_eq!(parse_sender_and_recipient(to).unwrap(), Route { from: None, to: to.into() });
            assert_eq!(
                parse_sender_and_recipient(&format!("lead:{to}")).unwrap(),
                Route { from: Some("lead".into()), to: to.into() }
            );
        }
        for text in ["", "lead:", ":backend", "*:backend", "lead:a:b"] {
            assert!(parse_sender_and_recipient(text).is_err(), "{text}");
        }
    }

    #[test]
    fn every_line_of_a_message_is_indented_below_its_heading() {
        let message =
            json!({"id": 9, "time": "T", "from": "a", "to": ["b", "c"], "reply_to": 4, "text": "x\r\n#10  y"});
        assert_eq!(render_message(&message), "#9  T  a -> b, c  (reply to #4)\n    x\n    #10  y");
    }

    #[test]
    fn confirmation_names_the_recipients_that_are_offline() {
        let sent = json!({"id": 9, "to": ["b", "c"], "offline": ["c"]});
        assert_eq!(render_sent(&sent), "Sent message 9 to b, c. Offline, and will read it later: c.");
    }
}
