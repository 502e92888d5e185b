//! Reads a provider's answer: in chunks, whole, or as server-sent events.

use bytes::{Bytes, BytesMut};
use conclave_edge::Body;
use conclave_edge::budget::Footprint;
use http::StatusCode;
use http_body_util::BodyExt;

use crate::failure::Failure;
use crate::limits::{MAX_MESSAGE_BYTES, SILENCE_TIMEOUT};
use crate::meter::DONE;
use crate::object::Object;

/// Splits a body into whole events, so that an error can follow the last one even if the provider stops within a line.
pub struct Events {
    body: Body,
    buffer: BytesMut,
    /// Length of the start of `buffer` in which no event ends.
    searched_bytes: usize,
}

impl Events {
    pub fn new(body: Body) -> Events {
        Events { body, buffer: BytesMut::new(), searched_bytes: 0 }
    }

    /// Returns the text of the next event with its empty line. A last event without one counts if its data is whole.
    pub async fn next(&mut self) -> Result<Option<String>, Failure> {
        loop {
            let is_end = |&end: &usize| matches!(self.buffer[..end], [.., b'\n', b'\n'] | [.., b'\n', b'\r', b'\n']);
            if let Some(end) = (self.searched_bytes..=self.buffer.len()).find(is_end) {
                self.searched_bytes = 0;
                return Ok(Some(String::from_utf8_lossy(&self.buffer.split_to(end)).into_owned()));
            }
            self.searched_bytes = self.buffer.len();
            if self.buffer.len() > MAX_MESSAGE_BYTES {
                return Err(Failure::answer_too_large(MAX_MESSAGE_BYTES));
            }
            let Some(chunk) = next_chunk(&mut self.body).await? else {
                let rest = String::from_utf8_lossy(&self.buffer.split()).trim_end().to_owned();
                let data = data_of(&rest);
                return Ok((data == DONE || Object::parse(data.as_bytes()).is_some()).then(|| rest + "\n\n"));
            };
            self.buffer.extend_from_slice(&chunk);
        }
    }
}

/// Returns the joined `data` lines of an event.
pub fn data_of(event: &str) -> String {
    let lines: Vec<&str> = event.lines().filter_map(|line| line.strip_prefix("data:")).map(str::trim_start).collect();
    lines.join("\n")
}

pub async fn next_chunk(body: &mut Body) -> Result<Option<Bytes>, Failure> {
    let frame = within_silence_limit(body.frame()).await?.transpose().map_err(|_| Failure::broke_off())?;
    Ok(frame.and_then(|frame| frame.into_data().ok()))
}

pub async fn read_text(mut body: Body, limit_bytes: usize) -> Result<String, Failure> {
    let (mut bytes, mut charge) = (Vec::new(), Footprint::current().kept());
    while let Some(chunk) = next_chunk(&mut body).await? {
        if bytes.len() + chunk.len() > limit_bytes {
            return Err(Failure::answer_too_large(limit_bytes));
        }
        charge.try_set(bytes.len() + chunk.len()).map_err(Failure::memory_used)?;
        bytes.extend_from_slice(&chunk);
    }
    Ok(String::from_utf8(bytes).unwrap_or_else(|error| String::from_utf8_lossy(error.as_bytes()).into_owned()))
}

/// Waits for something that the provider sends.
pub async fn within_silence_limit<T>(sent: impl Future<Output = T>) -> Result<T, Failure> {
    tokio::time::timeout(SILENCE_TIMEOUT, sent).await.map_err(|_| {
        let text =
            format!("the model provider sent nothing for {} s: send the request again", SILENCE_TIMEOUT.as_secs());
        Failure::new(StatusCode::GATEWAY_TIMEOUT, text)
    })
}

#[cfg(test)]
mod tests {
    use conclave_edge::web;
    use futures::stream;

    use super::*;

    #[tokio::test]
    async fn events_are_whole_wherever_the_chunks_end() {
        let text = "event: a\ndata: ä\ndata:2\n\n: comment\r\n\r\ndata: unfini";
        for size in 1..text.len() {
            let chunks: Vec<Bytes> = text.as_bytes().chunks(size).map(Bytes::copy_from_slice).collect();
            let mut events = Events::new(web::event_stream(stream::iter(chunks)).into_body());
            assert_eq!(data_of(&events.next().await.unwrap().unwrap()), "ä\n2");
            assert_eq!(events.next().await.unwrap().unwrap(), ": comment\r\n\r\n");
            assert_eq!(events.next().await, Ok(None));
        }
    }

    #[tokio::test]
    async fn answer_beyond_the_share_of_its_caller_fails() {
        let footprint = Footprint::new(&conclave_edge::budget::Memory::new(1 << 20), None);
        let endless = web::event_stream(stream::repeat(Bytes::from(vec![0; 4 << 10]))).into_body();
        let failure = footprint.scope(read_text(endless, 2 << 20)).await.unwrap_err();
        assert_eq!(failure.status, StatusCode::TOO_MANY_REQUESTS);
    }

    #[tokio::test(start_paused = true)]
    async fn silent_or_endless_answer_fails() {
        let mut silent = Events::new(web::event_stream(stream::pending()).into_body());
        assert_eq!(silent.next().await.unwrap_err().status, StatusCode::GATEWAY_TIMEOUT);
        let endless = web::event_stream(stream::repeat(Bytes::from_static(b"more"))).into_body();
        assert_eq!(read_text(endless, 10).await, Err(Failure::answer_too_large(10)));
    }
}
