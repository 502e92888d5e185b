//! Implements `conclave room streams …`.

mod append;
mod read;

use anyhow::Result;
use conclave_client::Client;
use conclave_proto::v1;
use serde_json::{Value, json};

use super::access_output::{self, optional, time, word};
use super::rooms;
use crate::flags::{Output, StreamArgs, StreamsCommand};

const COLUMNS: [&str; 7] = ["path", "state", "bytes", "content_type", "job", "update_time", "error"];

pub async fn run(client: &Client, output: Output, command: StreamsCommand) -> Result<()> {
    match command {
        StreamsCommand::Append(arguments) => append::run(client, output, arguments).await,
        StreamsCommand::Get(from) => read::get(client, output, &from).await,
        StreamsCommand::Watch { from, job } => read::watch(client, output, &from, job).await,
        StreamsCommand::Close { target, error } => {
            let (name, error) = (name(&target), error.unwrap_or_default());
            client.close_stream(v1::CloseStreamRequest { name, error, ..Default::default() }).await?;
            access_output::one(output, &["path", "closed"], vec![json!(target.path.as_str()), json!(true)])
        }
        StreamsCommand::List { room, prefix } => {
            let (parent, prefix) = (rooms::name(&room), prefix.unwrap_or_default());
            let request = v1::ListStreamsRequest { parent, prefix, ..Default::default() };
            access_output::list(
                output,
                &COLUMNS,
                client.list_all(request, |page| page.streams).await?.iter().map(record),
            )
        }
        StreamsCommand::Delete(target) => {
            client.delete_stream(v1::DeleteStreamRequest { name: name(&target), ..Default::default() }).await?;
            access_output::one(output, &["path", "deleted"], vec![json!(target.path.as_str()), json!(true)])
        }
    }
}

fn name(target: &StreamArgs) -> String {
    format!("{}/streams/{}", rooms::name(&target.room), target.path)
}

fn record(stream: &v1::Stream) -> Vec<Value> {
    vec![
        json!(stream.path),
        json!(word(stream.state().as_str_name())),
        json!(stream.end_offset - stream.start_offset),
        json!(stream.content_type),
        json!(stream.writer.as_ref().map(|writer| &writer.job)),
        time(stream.update_time),
        optional(&stream.error),
    ]
}
