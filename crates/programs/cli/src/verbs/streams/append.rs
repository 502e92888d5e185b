//! Copies an operand or standard input to the end of a stream.

use std::io::Read;

use anyhow::{Context, Result};
use bytes::Bytes;
use conclave_client::Client;
use conclave_proto::v1;
use conclave_types::job::MAX_APPEND_BYTES;
use serde::de::IgnoredAny;
use serde_json::json;

use super::name;
use crate::flags::{AppendArgs, Output};
use crate::verbs::access_output;

pub async fn run(client: &Client, output: Output, arguments: AppendArgs) -> Result<()> {
    let AppendArgs { target, text, content_type, ttl, close } = arguments;
    let (name, content_type) = (name(&target), content_type.unwrap_or_default());
    let ttl = ttl.map(TryInto::try_into).transpose()?;
    let common = v1::AppendToStreamRequest { name: name.clone(), content_type, ttl, ..Default::default() };
    let append = |data: Bytes| client.append_to_stream(v1::AppendToStreamRequest { data, ..common.clone() });
    let mut end = append(text.clone().unwrap_or_default().into()).await?.end_offset;
    if text.is_none() {
        let stream = client.read_stream(v1::ReadStreamRequest { name: name.clone(), offset: end }).await?.stream;
        let is_json = conclave_proto::items::is_json(&stream.unwrap_or_default().content_type);
        let (mut unsent, mut is_last) = (Vec::new(), false);
        while !is_last {
            let more = read_input((MAX_APPEND_BYTES - unsent.len()).max(1)).await?;
            unsent.extend(&more);
            // The server refuses a value that is too long, and names the limit.
            is_last = more.is_empty() || unsent.len() > MAX_APPEND_BYTES;
            let length = if is_json && !is_last { whole_values(&unsent) } else { unsent.len() };
            if length > 0 {
                let appended = append(unsent.drain(..length).collect()).await;
                end = appended.with_context(|| format!("after offset {end}"))?.end_offset;
            }
        }
    }
    if close {
        client.close_stream(v1::CloseStreamRequest { name, ..Default::default() }).await?;
    }
    access_output::one(output, &["path", "end_offset"], vec![json!(target.path.as_str()), json!(end)])
}

async fn read_input(max_bytes: usize) -> Result<Vec<u8>> {
    let read = move || {
        let mut data = vec![0; max_bytes];
        let length = std::io::stdin().read(&mut data).context("standard input")?;
        data.truncate(length);
        Ok(data)
    };
    tokio::task::spawn_blocking(read).await?
}

/// Returns the number of bytes to send. What can never become JSON is sent too, so that the server refuses it.
fn whole_values(data: &[u8]) -> usize {
    // The next input may continue a number.
    let settled = data.iter().rposition(|byte| !b"0123456789+-.eE".contains(byte)).map_or(0, |last| last + 1);
    let mut values = serde_json::Deserializer::from_slice(&data[..settled]).into_iter::<IgnoredAny>();
    match values.find_map(Result::err) {
        Some(error) if !error.is_eof() => data.len(),
        _ => values.byte_offset(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn input_is_cut_only_between_values() {
        let values = ["{\n \"a\": [1, \"é\\u00e9\"]\n}", "-12.5e3", "true", "\"a b\""];
        let (mut unsent, mut sent) = (Vec::new(), Vec::new());
        for byte in (values.join(" ") + "\n").bytes() {
            unsent.push(byte);
            let part = String::from_utf8(unsent.drain(..whole_values(&unsent)).collect()).unwrap();
            sent.extend(Some(part.trim().to_owned()).filter(|part| !part.is_empty()));
        }
        assert_eq!(sent, values);
        assert_eq!(whole_values(b"{a"), 2);
    }
}
