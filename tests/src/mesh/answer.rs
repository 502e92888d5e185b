//! Reads HTTP answers that are JSON or server-sent events.

use anyhow::{Context, Result, bail, ensure};
use http::header::CONTENT_TYPE;
use http::{HeaderMap, Response};
use http_body_util::BodyExt;
use hyper::body::Incoming;
use serde_json::Value;

/// A complete HTTP answer.
#[derive(Debug)]
pub struct Answer {
    pub status: u16,
    pub headers: HeaderMap,
    /// The response body. For a body of server-sent events that contains a JSON-RPC response, this is only the data of
    /// the event with that response.
    pub text: String,
    /// `text` as JSON, or null if it is not JSON.
    pub json: Value,
}

impl Answer {
    pub async fn read(response: Response<Incoming>) -> Result<Answer> {
        let status = response.status().as_u16();
        let headers = response.headers().clone();
        let is_stream = headers.get(CONTENT_TYPE).is_some_and(|kind| kind.as_bytes().starts_with(b"text/event-stream"));
        let text = if is_stream {
            Events::new(response).rpc_response().await?
        } else {
            String::from_utf8(response.into_body().collect().await?.to_bytes().to_vec())?
        };
        let json = serde_json::from_str(&text).unwrap_or_default();
        Ok(Answer { status, headers, text, json })
    }

    /// Returns the JSON body. Fails if the answer has another status.
    pub fn expect_status(self, status: u16) -> Result<Value> {
        ensure!(self.status == status, "expected status {status}, got {}: {:.500}", self.status, self.text);
        Ok(self.json)
    }

    /// Returns `Ok(Ok(_))` with a tool's answer, or `Ok(Err(_))` with a tool's error. Returns `Err` if the response is
    /// not the result of a tool.
    pub fn tool_outcome(self) -> Result<Result<Value, Value>> {
        let response = self.expect_status(200)?;
        // Read the result's text content, which both answers and errors have. An error has no `structuredContent`.
        let Some(text) = response["result"]["content"][0]["text"].as_str() else {
            bail!("no result of a tool: {response}");
        };
        let content = serde_json::from_str(text).context("a tool's answer that is not JSON")?;
        Ok(if response["result"]["isError"] == true { Err(content) } else { Ok(content) })
    }
}

/// A stream of server-sent events. Dropping it closes the connection.
#[derive(Debug)]
pub struct Events {
    body: Incoming,
    unread: Vec<u8>,
}

impl Events {
    pub fn new(response: Response<Incoming>) -> Events {
        Events { body: response.into_body(), unread: Vec::new() }
    }

    /// Returns the id, if any, and the data of the next event that has data. Returns `None` when the stream ends.
    pub async fn next(&mut self) -> Result<Option<(Option<String>, String)>> {
        let mut id = None;
        let mut data = Vec::new();
        while let Some(line) = self.next_line().await? {
            match line.split_once(':') {
                Some(("id", value)) => id = Some(value.trim().to_owned()),
                Some(("data", value)) if !value.trim().is_empty() => data.push(value.trim().to_owned()),
                None if line.is_empty() && !data.is_empty() => return Ok(Some((id, data.join("\n")))),
                _ => {}
            }
        }
        Ok(None)
    }

    /// Reads the stream to its end, so that the connection can be used again, and returns the JSON-RPC response.
    async fn rpc_response(mut self) -> Result<String> {
        let mut response = String::new();
        while let Some((_, data)) = self.next().await? {
            let message: Value = serde_json::from_str(&data).context("an event that is not JSON")?;
            if message.get("method").is_none() {
                response = data;
            }
        }
        Ok(response)
    }

    async fn next_line(&mut self) -> Result<Option<String>> {
        loop {
            if let Some(end) = self.unread.iter().position(|byte| *byte == b'\n') {
                let line = String::from_utf8(self.unread.drain(..=end).collect())?;
                return Ok(Some(line.trim_end().to_owned()));
            }
            let Some(frame) = self.body.frame().await else { return Ok(None) };
            self.unread.extend_from_slice(&frame?.into_data().unwrap_or_default());
        }
    }
}
