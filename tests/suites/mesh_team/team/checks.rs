//! Compares what the agents recorded in their journals with the server's state. Every task report and every message has
//! a unique text, by which the checks identify it.

use std::collections::BTreeMap;

use anyhow::{Result, ensure};
use conclave_tests::promise;
use serde_json::Value;

use super::agents::{Entry, Event};
use super::planner::Message;
use super::{AGENTS, TASKS};

/// Checks that the server accepted exactly one `done` call for each task, and that the stored task holds the report
/// sent with that call.
pub fn each_task_was_done_once(journal: &[Entry], tasks: &[Value]) -> Result<()> {
    promise!(tasks.len() == TASKS, "{TASKS} tasks were added, and the server lists {}", tasks.len());
    for stored in tasks {
        let accepted_report = |entry: &Entry| match &entry.event {
            Event::Finished { task, report } if stored["id"] == *task => Some(report.clone()),
            _ => None,
        };
        let reports: Vec<String> = journal.iter().filter_map(accepted_report).collect();
        let is_done_once = stored["state"] == "done" && reports.len() == 1 && stored["report"] == reports[0];
        promise!(is_done_once, "the server accepted the reports {reports:?} and stores {stored}");
    }
    Ok(())
}

/// Checks that `board`, an answer of the tool `status`, shows none of the agents' reports that the server refused with
/// `claim_lost`.
pub fn check_status_omits_refused_reports(journal: &[Entry], board: &Value) -> Result<()> {
    let agents = board["agents"].as_array().map(Vec::as_slice).unwrap_or_default();
    ensure!(!agents.is_empty(), "the board lists no agents: {board}");
    for entry in journal {
        if let Event::ClaimLost { report, .. } = &entry.event {
            promise!(agents.iter().all(|agent| agent["doing"] != *report), "the refused `{report}` is on {board}");
        }
    }
    Ok(())
}

/// Checks that each question and each answer was stored once and received once, and that each question has one answer.
/// Returns the number of questions.
pub fn each_question_was_answered_once(journal: &[Entry], stored: &BTreeMap<u64, Message>) -> Result<usize> {
    for agent in AGENTS {
        check_journal_matches_stored_messages(journal, agent, stored)?;
    }
    let is_question = |message: &&Message| AGENTS.contains(&message.from.as_str()) && message.reply_to.is_none();
    let questions: Vec<&Message> = stored.values().filter(is_question).collect();
    for question in &questions {
        let answers: Vec<&Message> = stored.values().filter(|message| message.reply_to == Some(question.id)).collect();
        let is_answered_once = matches!(
            answers[..],
            [answer] if question.to == [answer.from.as_str()] && answer.to == [question.from.as_str()]
        );
        promise!(is_answered_once, "{question:?} has the answers {answers:?}");
    }
    // For each task, the agent that holds it asks each teammate one question.
    let at_least = TASKS * (AGENTS.len() - 1);
    ensure!(questions.len() >= at_least, "the agents asked {} questions, fewer than {at_least}", questions.len());
    Ok(questions.len())
}

/// Checks that the server stores exactly the messages that `agent` sent. Also checks that `agent` received every
/// message addressed to it, once and in order.
fn check_journal_matches_stored_messages(
    journal: &[Entry],
    agent: &str,
    stored: &BTreeMap<u64, Message>,
) -> Result<()> {
    let mut sent = Vec::new();
    let mut received = Vec::new();
    for entry in journal.iter().filter(|entry| entry.agent == agent) {
        match &entry.event {
            Event::Sent { id, text } => sent.push((*id, text.as_str())),
            Event::Received { id, text } => received.push((*id, text.as_str())),
            _ => {}
        }
    }
    let from_agent = stored.values().filter(|message| message.from == agent);
    let from_agent: Vec<(u64, &str)> = from_agent.map(|message| (message.id, message.text.as_str())).collect();
    promise!(sent == from_agent, "{agent} sent {sent:?}, and the server stores {from_agent:?}");

    let to_agent = stored.values().filter(|message| message.to.iter().any(|name| name == agent || name == "*"));
    let to_agent: Vec<(u64, &str)> = to_agent.map(|message| (message.id, message.text.as_str())).collect();
    promise!(received == to_agent, "{agent} received {received:?}, and the server stores {to_agent:?}");
    Ok(())
}
