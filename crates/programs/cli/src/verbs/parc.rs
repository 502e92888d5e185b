//! Implements `conclave parc import`, which reads a whole room from one server and then writes it to a gateway.

mod destination;
mod source;

use anyhow::{Context, Result, bail};
use bytes::Bytes;
use http::Response;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::{Value, json};

use self::destination::{Destination, Tokens};
use self::source::Source;
use super::print;
use crate::flags::{ClientFlags, Output, ParcCommand};

/// The kinds of rows in a room, in the order in which they are written.
const SECTIONS: [&str; 6] = ["agents", "state", "actions", "views", "messages", "audit"];

/// The content of a room.
struct Room {
    meta: Value,
    /// The name of each section, and its rows in the form of parc's `/poll`.
    sections: Vec<(&'static str, Vec<Value>)>,
    /// Descriptions of what the source did not reveal.
    warnings: Vec<String>,
}

pub async fn run(flags: &ClientFlags, ParcCommand::Import(import): ParcCommand) -> Result<()> {
    let destination = Destination::new(flags)?;
    let room = Source::new(&import)?.read_room().await.context("cannot read the room from the other server")?;
    let id = import.new_id.as_ref().unwrap_or(&import.room);
    let tokens = destination.write_room(id, &room).await?;
    let counts: Vec<String> = room.sections.iter().map(|(name, rows)| format!("{name} {}", rows.len())).collect();
    eprintln!("Imported rows: {}. The new tokens are shown only now.", counts.join(", "));
    for warning in &room.warnings {
        eprintln!("warning: {warning}");
    }
    print_tokens(flags.output, id, tokens)
}

fn print_tokens(output: Output, id: &str, Tokens { room, view, agents }: Tokens) -> Result<()> {
    let own = [("room", id.to_owned(), room), ("view", id.to_owned(), view)];
    let all = own.into_iter().chain(agents.into_iter().map(|(id, token)| ("agent", id, token)));
    let records: Vec<Vec<Value>> = all.map(|(kind, id, token)| vec![json!(kind), json!(id), json!(token)]).collect();
    print::records(output, &["kind", "id", "token"], &records)
}

/// Encodes text for use in a URL. Common punctuation stays, because the original server does not decode paths.
fn encode(text: &str) -> String {
    const ENCODED: &percent_encoding::AsciiSet =
        &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b':').remove(b'@');
    utf8_percent_encode(text, ENCODED).to_string()
}

/// Returns the JSON object in a successful answer.
fn parse_answer(response: &Response<Bytes>) -> Result<Value> {
    let status = response.status();
    match serde_json::from_slice::<Value>(response.body()) {
        Ok(answer) if !status.is_success() => bail!("{status}: {:.500}", print::json_line(&answer)),
        Ok(answer) if answer.is_object() => Ok(answer),
        _ => bail!("the answer ({status}) is not from a parc server; check the URL"),
    }
}
