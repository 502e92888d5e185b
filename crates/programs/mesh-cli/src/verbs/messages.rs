//! Implements `send` and `read`, with which a person writes and reads an agent's messages. An editor that is running as
//! the agent keeps doing so. Neither command confirms a message.

use anyhow::{Context, Result, ensure};
use clap::{Args, value_parser};
use serde_json::{Value, json};

use super::{Output, OutputArgs, POLL_INTERVAL, elements, get_when_available, print, unknown_names};
use crate::api::{Api, random_id};
use crate::login;
use crate::slot::{Slot, parse_agent, parse_meshwork_name};

/// Maximum number of messages that the gateway returns in one response.
const PAGE: u8 = 100;

#[derive(Args)]
pub(crate) struct SendArgs {
    /// Name of the meshwork (team of agents)
    #[arg(value_parser = parse_meshwork_name)]
    mesh: String,
    /// Sender and recipient; the recipient is an agent, MESH/AGENT for an agent of another meshwork that is linked to
    /// this one, or * for all agents
    #[arg(value_name = "FROM:TO", value_parser = parse_sender_and_recipient)]
    route: Route,
    /// Text of the message; put -- before a text that starts with a hyphen
    #[arg(required = true)]
    text: Vec<String>,
    #[command(flatten)]
    format: OutputArgs,
}

#[derive(Args)]
pub(crate) struct ReadArgs {
    /// Name of the meshwork (team of agents)
    #[arg(value_parser = parse_meshwork_name)]
    mesh: String,
    /// Name of the agent
    #[arg(value_parser = parse_agent)]
    agent: String,
    /// Number of the newest messages to show
    #[arg(long, value_name = "N", default_value_t = 20, value_parser = value_parser!(u8).range(1..=i64::from(PAGE)))]
    limit: u8,
    /// Keep showing new messages; as JSON, each message is one line
    #[arg(long, short)]
    follow: bool,
    #[command(flatten)]
    format: OutputArgs,
}

#[derive(Debug, Clone, PartialEq, Eq)]
struct Route {
    from: String,
    to: String,
}

pub(crate) async fn send(args: SendArgs, address: Option<&str>) -> Result<()> {
    let Route { from, to } = &args.route;
    let api = Api::new(&login::find(address, Some(&Slot::new(&args.mesh, from)?))?)?;
    let body = json!({"from": from, "to": to, "text": args.text.join(" "), "key": random_id()?});
    let answer = api.post(&format!("/meshworks/{}/messages", args.mesh), body).await;
    let local_agents: Vec<&str> = [from.as_str(), to].into_iter().filter(|name| parse_agent(name).is_ok()).collect();
    let sent = unknown_names::explain(answer, &api, &args.mesh, &local_agents).await?;
    match args.format.output {
        Output::Json => print::json(&sent),
        Output::Table => print::line(&render_sent(&sent)),
    }
}

pub(crate) async fn read(args: ReadArgs, address: Option<&str>) -> Result<()> {
    let ReadArgs { mesh, agent, limit, .. } = &args;
    let api = Api::new(&login::find(address, Some(&Slot::new(mesh, agent)?))?)?;
    let path = format!("/meshworks/{mesh}/agents/{agent}/messages");
    let answer = api.get(&format!("{path}?limit={limit}")).await;
    let page = unknown_names::explain(answer, &api, mesh, &[agent]).await?;
    match (args.format.output, elements(&page["messages"])) {
        (output, _) if args.follow => follow(&api, &path, page.clone(), output).await,
        (Output::Json, messages) => print::json(&messages.into()),
        (Output::Table, []) => print::line(&format!("{agent} has no messages.")),
        (Output::Table, messages) => messages.iter().try_for_each(|message| print::line(&render_message(message))),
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
    let (from, to) = text.split_once(':').context("write FROM:TO, such as lead:backend")?;
    ensure!(
        to == "*" || parse_agent(to).is_ok() || to.parse::<Slot>().is_ok(),
        "the recipient must be an agent's name, MESH/AGENT, or *"
    );
    Ok(Route { from: parse_agent(from)?, to: to.to_owned() })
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
    fn route_argument_parses_only_with_one_sending_agent_and_one_recipient() {
        for to in ["backend", "*", "blog/writer"] {
            assert_eq!(
                parse_sender_and_recipient(&format!("lead:{to}")).unwrap(),
                Route { from: "lead".into(), to: to.into() }
            );
        }
        for text in ["lead", "lead:", ":backend", "*:backend", "lead:a:b"] {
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
