//! Prints a stream: its bytes, or a line of JSON for each piece.

use std::io::IsTerminal;

use anyhow::{Context, Result, bail, ensure};
use conclave_client::{Client, UpdateKind};
use conclave_proto::v1::{self, StreamState};
use conclave_types::JobId;
use serde_json::json;

use super::name;
use crate::flags::{Output, ReadStreamArgs};
use crate::verbs::access_output::{optional, word};
use crate::verbs::events::RECONNECT_FOR;
use crate::verbs::{body, print};

pub async fn get(client: &Client, output: Output, from: &ReadStreamArgs) -> Result<()> {
    let (mut offset, mut first) = (from.offset, None);
    let mut printer = Printer { output, has_data: offset > 0 };
    loop {
        let page = client.read_stream(v1::ReadStreamRequest { name: name(&from.target), offset }).await?;
        let (stream, piece) = page.stream.zip(page.piece).context("the answer has no stream")?;
        let (created, end) = *first.get_or_insert((stream.create_time, stream.end_offset));
        ensure!(created == stream.create_time, "the stream was replaced meanwhile: read it again");
        printer.print(&piece)?;
        offset = piece.next_offset;
        if piece.restarted {
            first = None;
        } else if piece.data.is_empty() || offset >= end {
            return Ok(());
        }
    }
}

pub async fn watch(client: &Client, output: Output, from: &ReadStreamArgs, job: Option<JobId>) -> Result<()> {
    let (name, offset, job) = (name(&from.target), from.offset, job.map(|job| job.to_string()).unwrap_or_default());
    let request = v1::FollowStreamRequest { name, offset, job, wait: true, after_revision: 0 };
    let mut updates = client.follow_stream(request).await?.reconnecting(RECONNECT_FOR);
    let mut printer = Printer { output, has_data: offset > 0 };
    while let Some(update) = updates.next().await {
        let UpdateKind::Events(batch) = update?.kind else { continue };
        for event in batch.events()? {
            let Some(v1::event::Kind::StreamPiece(piece)) = event.kind else { continue };
            printer.print(&piece)?;
            match piece.state() {
                StreamState::Complete => return Ok(()),
                StreamState::Cancelled => bail!("the stream's job was cancelled"),
                StreamState::Failed => bail!("the stream has failed: {}", body::line(piece.error.as_bytes())),
                _ => {}
            }
        }
    }
    bail!("the call ended before the stream")
}

struct Printer {
    output: Output,
    /// True if the reader has data that a restart makes void.
    has_data: bool,
}

impl Printer {
    fn print(&mut self, piece: &v1::StreamPiece) -> Result<()> {
        let voids_data = piece.restarted && self.has_data;
        self.has_data |= !piece.data.is_empty();
        if self.output == Output::Json {
            let (data, encoding) = body::text_or_base64(&piece.data);
            return print::line(&print::json_line(&json!({
                "data": data, "encoding": encoding, "next_offset": piece.next_offset, "restarted": piece.restarted,
                "attempt": piece.attempt, "state": word(piece.state().as_str_name()), "error": optional(&piece.error),
            })));
        }
        if !std::io::stdout().is_terminal() {
            ensure!(!voids_data, "the stream has started anew: discard the output, and read it again");
            return print::bytes(&piece.data);
        }
        if voids_data {
            eprintln!("\nnotice: the stream starts anew");
        }
        // A terminal would take other control characters as commands.
        print::text(&String::from_utf8_lossy(&piece.data).replace(|c: char| c.is_control() && !"\n\t".contains(c), " "))
    }
}
