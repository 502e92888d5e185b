//! Cuts streams into pieces that end with a whole character or JSON value.

use bytes::Bytes;
use conclave_proto::items::is_json;
use conclave_proto::v1;
use conclave_room::read::StreamView;
use conclave_room_wire::output::stream_state;
use conclave_types::Revision;
use serde::de::IgnoredAny;

use crate::events::feed::element::ELEMENT_BYTES;
use crate::faults::Fault;
use crate::shard::broken;

/// The longest beginning of a character in UTF-8.
const MAX_PARTIAL_BYTES: usize = 3;

/// The result of one read.
pub struct Reading {
    pub piece: v1::StreamPiece,
    /// The revision of the piece's last append, if later ones are unread.
    pub more_after: Option<Revision>,
}

/// Reads from `offset`, or from the start if the stream has restarted since.
pub fn read(view: &StreamView<'_>, offset: u64) -> Result<Reading, Fault> {
    let (stream, from) = (&view.stream, offset.max(view.stream.start));
    let (mut data, revision) = view.read(from, ELEMENT_BYTES).map_err(broken)?;
    let is_at_end = from + data.len() as u64 >= stream.end;
    let (state, error) = stream_state(stream.conclusion.clone().filter(|_| is_at_end));
    if state == v1::StreamState::Open {
        data.truncate(data.len() - withheld_bytes(&stream.content_type, &data));
    }
    let piece = v1::StreamPiece {
        next_offset: from + data.len() as u64,
        data: data.into(),
        restarted: (1..stream.start).contains(&offset),
        attempt: stream.writer.as_ref().map_or(0, |writer| writer.number),
        state: state.into(),
        error,
        content_type: stream.content_type.clone(),
    };
    Ok(Reading { piece, more_after: (!is_at_end).then_some(revision) })
}

/// Returns the offset up to which a reader got the present content, if its last response had `revision`.
pub fn offset_after(view: &StreamView<'_>, revision: Revision) -> Result<u64, Fault> {
    let end = view.end_at(revision).map_err(broken)?;
    let from = end.saturating_sub(MAX_PARTIAL_BYTES as u64).max(view.stream.start);
    let (tail, _) = view.read(from, (end - from) as usize).map_err(broken)?;
    Ok(end - withheld_bytes(&view.stream.content_type, &tail) as u64)
}

pub fn check_offset(view: &StreamView<'_>, offset: u64) -> Result<(), Fault> {
    let stream = &view.stream;
    if offset > stream.end {
        return Err(Fault::field_invalid("offset", &format!("must not be beyond the stream's end at {}", stream.end)));
    }
    if offset > stream.start
        && is_json(&stream.content_type)
        && !view.read(offset - 1, 1).map_err(broken)?.0.starts_with(b"\n")
    {
        return Err(Fault::field_invalid("offset", "must be the start of a JSON value: use a piece's next_offset"));
    }
    Ok(())
}

/// Puts each JSON value on one line. Its text stays as it is, so numbers keep their digits.
pub fn json_lines(data: &[u8]) -> Result<Bytes, Fault> {
    let refused =
        |why: &dyn std::fmt::Display| Fault::field_invalid("data", &format!("must be whole JSON values: {why}"));
    let text = str::from_utf8(data).map_err(|error| refused(&error))?;
    let mut values = serde_json::Deserializer::from_str(text).into_iter::<IgnoredAny>();
    let (mut lines, mut start) = (String::with_capacity(text.len() + 1), 0);
    while values.next().transpose().map_err(|error| refused(&error))?.is_some() {
        lines.extend(text[start..values.byte_offset()].trim().split(['\n', '\r']).chain(["\n"]));
        start = values.byte_offset();
    }
    Ok(lines.into())
}

/// Returns the length of an incomplete character at the end of a text.
fn withheld_bytes(content_type: &str, data: &[u8]) -> usize {
    let is_text = content_type.get(..5).is_some_and(|start| start.eq_ignore_ascii_case("text/"));
    let is_partial = |length: &usize| {
        str::from_utf8(&data[data.len() - length..])
            .is_err_and(|error| error.valid_up_to() == 0 && error.error_len().is_none())
    };
    (1..=MAX_PARTIAL_BYTES.min(data.len())).find(is_partial).filter(|_| is_text).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_values_keep_their_text_and_get_a_line_each() {
        assert_eq!(json_lines(b" {\r\n\"a\": \"\\n\"}[1.10] 1e999 \n").unwrap(), "{\"a\": \"\\n\"}\n[1.10]\n1e999\n");
        for bad in [&b"{"[..], b"1,2", b"\"\xff\"", b"\"\n\""] {
            assert!(json_lines(bad).is_err(), "{bad:?}");
        }
    }

    #[test]
    fn only_the_beginning_of_a_character_is_withheld() {
        let text = "ä🙂".as_bytes();
        assert_eq!(
            Vec::from_iter((0..=6).map(|end| withheld_bytes("text/plain", &text[..end]))),
            [0, 1, 0, 1, 2, 3, 0]
        );
        assert_eq!([withheld_bytes("text/plain", b"\xff"), withheld_bytes("audio/wav", &text[..1])], [0, 0]);
    }
}
