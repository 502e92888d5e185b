//! Extracts the data of server-sent events from the chunks of a response body.

/// Parser of server-sent events. Keeps the unfinished line and event from one chunk of the body to the next.
#[derive(Debug, Default)]
pub(super) struct EventParser {
    /// The line whose end has not arrived yet.
    line: Vec<u8>,
    /// The data lines of the event whose end has not arrived yet.
    data: Vec<u8>,
}

impl EventParser {
    /// Parses the next chunk of a stream of server-sent events. Returns the data of each event that the chunk
    /// completes. Skips comments and events without data.
    pub(super) fn push(&mut self, chunk: &[u8]) -> Vec<Vec<u8>> {
        let mut events = Vec::new();
        for piece in chunk.split_inclusive(|byte| *byte == b'\n') {
            self.line.extend_from_slice(piece);
            if !self.line.ends_with(b"\n") {
                break;
            }
            let line = std::mem::take(&mut self.line);
            if let Some(data) = line.strip_prefix(b"data:") {
                self.data.extend_from_slice(data);
            } else if line.trim_ascii().is_empty() {
                let data = std::mem::take(&mut self.data);
                events.extend(Some(data.trim_ascii().to_vec()).filter(|data| !data.is_empty()));
            }
        }
        events
    }

    pub(super) fn buffered_bytes(&self) -> usize {
        self.line.len() + self.data.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn events_are_the_same_for_every_chunk_size() {
        let stream = b": alive\n\nid: 0\ndata:\n\nevent: message\r\ndata: [1]\r\n\r\ndata:[2,\ndata:3]\n\ndata: [4";
        for size in 1..=stream.len() {
            let mut parser = EventParser::default();
            let events: Vec<Vec<u8>> = stream.chunks(size).flat_map(|chunk| parser.push(chunk)).collect();
            assert_eq!(events, [b"[1]".to_vec(), b"[2,\n3]".to_vec()], "chunks of {size} bytes");
            assert_eq!(parser.buffered_bytes(), b"data: [4".len());
        }
    }
}
