//! Encodes and decodes messages. Each packet is one binary WebSocket message, and integers are big endian.
//!
//! ```text
//! first packet:   u64 message id · u32 0 · u32 number of data packets · type
//! data packet n:  u64 message id · u32 n · part of the body
//! body:           u64 length of the header · header, a JSON object · data
//! ```

use bytes::{Buf, Bytes};
use serde_json::{Map, Value};

use crate::error::{Error, Result};
use crate::limits::{MAX_JSON_VALUES, MAX_MESSAGE_BYTES, MAX_NAME_BYTES, PACKET_BYTES};

/// Type of the message that answers a request. It has the request's id.
pub const RESPONSE: &str = "__response__";
/// Header field that names the call of a stream item.
pub const CALL_ID: &str = "tool_call_id";
/// Header field in which the Python SDK sends its trace context.
const TRACE_CONTEXT: &str = "__meshagent__";
/// Estimated memory of one parsed JSON value.
const VALUE_BYTES: usize = 128;

/// A message from a client.
#[derive(Debug, PartialEq)]
pub struct Message {
    pub id: u64,
    pub kind: String,
    pub header: Map<String, Value>,
    pub data: Bytes,
    /// Estimated memory of the message.
    pub size_bytes: usize,
}

/// The result of adding a packet.
#[derive(Debug, PartialEq)]
pub enum Assembled {
    Incomplete,
    Complete(Message),
    /// The message is too large or its body is invalid. Later messages are not affected. The header of `message`
    /// holds only the call id, if the body began with one.
    Invalid {
        message: Message,
        error: Error,
    },
}

/// A violation of the packet format, after which no message can be read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BrokenFraming(pub &'static str);

/// Joins the packets of one connection into messages.
#[derive(Default)]
pub struct Assembler(Option<Partial>);

struct Partial {
    id: u64,
    kind: String,
    packets: u32,
    received: u32,
    /// Bytes received so far. `body` stops growing at the limit.
    bytes: usize,
    body: Vec<u8>,
}

impl Assembler {
    /// Returns the size of the incomplete message.
    pub fn buffered_bytes(&self) -> usize {
        self.0.as_ref().map_or(0, |partial| partial.body.len())
    }

    pub fn add(&mut self, mut packet: &[u8]) -> Result<Assembled, BrokenFraming> {
        let short = |_| BrokenFraming("a packet is shorter than its header");
        let id = packet.try_get_u64().map_err(short)?;
        let number = packet.try_get_u32().map_err(short)?;
        let partial = match self.0.take() {
            None if number == 0 => {
                let packets = packet.try_get_u32().map_err(short)?;
                let kind = str::from_utf8(packet).ok().filter(|kind| kind.len() <= MAX_NAME_BYTES);
                let kind = kind.ok_or(BrokenFraming("a message's type must be at most 512 bytes of UTF-8"))?;
                Partial { id, kind: kind.to_owned(), packets, received: 0, bytes: 0, body: Vec::new() }
            }
            Some(mut partial) if partial.id == id && partial.received + 1 == number => {
                partial.received = number;
                partial.bytes += packet.len();
                if partial.bytes <= MAX_MESSAGE_BYTES {
                    partial.body.extend_from_slice(packet);
                }
                partial
            }
            _ => return Err(BrokenFraming("a packet is out of order")),
        };
        if partial.received == partial.packets {
            return Ok(partial.finish());
        }
        self.0 = Some(partial);
        Ok(Assembled::Incomplete)
    }
}

impl Assembled {
    /// Returns the estimated memory.
    pub fn size_bytes(&self) -> usize {
        if let Assembled::Complete(message) = self { message.size_bytes } else { 0 }
    }
}

impl Partial {
    fn finish(self) -> Assembled {
        let Partial { id, kind, bytes, body, .. } = self;
        let body = Bytes::from(body);
        let decoded = match bytes {
            0 => Ok(Default::default()),
            1..=MAX_MESSAGE_BYTES => decode_and_measure(body.clone()),
            _ => Err(Error::too_large("the message", MAX_MESSAGE_BYTES, bytes)),
        };
        match decoded {
            Ok((header, data, size_bytes)) => Assembled::Complete(Message { id, kind, header, data, size_bytes }),
            Err(error) => {
                let header = leading_call_id(&body).map(|call| (CALL_ID.to_owned(), call.into())).into_iter().collect();
                Assembled::Invalid { message: Message { id, kind, header, data: Bytes::new(), size_bytes: 0 }, error }
            }
        }
    }
}

/// Returns the call id of a body that cannot be parsed. The SDKs write it as the first field.
fn leading_call_id(body: &[u8]) -> Option<&str> {
    let start = body.get(size_of::<u64>()..body.len().min(MAX_NAME_BYTES))?;
    let mut strings = start.split(|byte| *byte == b'"').skip(1).step_by(2);
    strings.next().filter(|field| *field == CALL_ID.as_bytes())?;
    str::from_utf8(strings.next()?).ok()
}

/// Splits a message into packets.
pub fn packets(id: u64, kind: &str, body: &[u8]) -> Vec<Bytes> {
    let id = &id.to_be_bytes()[..];
    let parts = body.chunks(PACKET_BYTES);
    let first = [id, &[0; 4], &(parts.len() as u32).to_be_bytes(), kind.as_bytes()].concat();
    let rest = parts.zip(1u32..).map(|(part, number)| [id, &number.to_be_bytes(), part].concat());
    std::iter::once(first).chain(rest).map(Bytes::from).collect()
}

pub fn encode_body(header: &Value, data: &[u8]) -> Bytes {
    let header = header.to_string();
    [&(header.len() as u64).to_be_bytes(), header.as_bytes(), data].concat().into()
}

/// Splits a body into its header and its data, and estimates their memory.
fn decode_and_measure(mut body: Bytes) -> Result<(Map<String, Value>, Bytes, usize)> {
    let bytes = body.len();
    let length = body.try_get_u64().ok().filter(|length| *length <= body.len() as u64);
    let length = length.ok_or_else(|| Error::invalid("the message is shorter than the length of its header"))?;
    let json = body.split_to(length as usize);
    let values = count_values(&json);
    if values > MAX_JSON_VALUES {
        let text = format!("the message has more than {MAX_JSON_VALUES} JSON values: send it in smaller parts");
        return Err(Error::invalid(text));
    }
    let mut header: Map<String, Value> = serde_json::from_slice(&json)
        .map_err(|error| Error::invalid(format!("the message's header must be a JSON object: {error}")))?;
    header.remove(TRACE_CONTEXT);
    Ok((header, body, bytes + values * VALUE_BYTES))
}

/// Estimates the number of values in JSON text without parsing it.
pub fn count_values(json: &[u8]) -> usize {
    let mut values = 0;
    let mut in_string = false;
    let mut rest = json;
    while let [byte, after @ ..] = rest {
        rest = after;
        match byte {
            b'"' => in_string = !in_string,
            b'\\' => rest = rest.get(1..).unwrap_or_default(),
            b',' | b'[' | b'{' if !in_string => values += 1,
            _ => {}
        }
    }
    values
}

/// Returns a field of a header if the field is a string.
pub fn text<'a>(header: &'a Map<String, Value>, field: &str) -> Option<&'a str> {
    header.get(field)?.as_str()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn assemble(assembler: &mut Assembler, body: &[u8]) -> Assembled {
        packets(0, "kind", body).iter().fold(Assembled::Incomplete, |before, packet| {
            assert_eq!(before, Assembled::Incomplete);
            assembler.add(packet).unwrap()
        })
    }

    #[test]
    fn packets_have_the_documented_layout() {
        let expected: [&[u8]; 2] =
            [b"\0\0\0\0\0\0\0\x07\0\0\0\0\0\0\0\x01t", b"\0\0\0\0\0\0\0\x07\0\0\0\x01\0\0\0\0\0\0\0\x02{}x"];
        assert_eq!(packets(7, "t", &encode_body(&json!({}), b"x")), expected);
    }

    #[test]
    fn messages_of_any_size_are_reassembled_without_trace_context() {
        let mut assembler = Assembler::default();
        for size in [0, 1, PACKET_BYTES, 3 * PACKET_BYTES + 1] {
            let body = encode_body(&json!({"a": "ü", TRACE_CONTEXT: {"v": 1}}), &vec![7; size]);
            let Assembled::Complete(message) = assemble(&mut assembler, &body) else { panic!("{size} bytes") };
            assert_eq!((json!(message.header), message.data.to_vec()), (json!({"a": "ü"}), vec![7; size]));
        }
    }

    #[test]
    fn invalid_body_fails_only_its_own_message() {
        let mut assembler = Assembler::default();
        for (body, expected) in [
            (Bytes::from_static(b"abc"), "shorter"),
            (Bytes::from_static(&[0xff; 9]), "shorter"),
            (encode_body(&json!([]), b""), "JSON object"),
            (encode_body(&json!({"a": vec![0; MAX_JSON_VALUES]}), b""), "200000 JSON values"),
            (encode_body(&json!({}), &vec![0; MAX_MESSAGE_BYTES]), "the limit is 8388608"),
        ] {
            let Assembled::Invalid { error, .. } = assemble(&mut assembler, &body) else { panic!("{expected}") };
            assert!(error.text.contains(expected), "{error}");
            assert!(matches!(assemble(&mut assembler, b""), Assembled::Complete(_)));
        }
    }

    #[test]
    fn short_mixed_or_skipped_packets_break_the_framing() {
        let [one, two] = [1, 2].map(|id| packets(id, "kind", &vec![0; 2 * PACKET_BYTES]));
        assert!(Assembler::default().add(&one[1]).is_err());
        for next in [&one[0][..11], &one[2], &two[0], &two[1]] {
            let mut assembler = Assembler::default();
            assembler.add(&one[0]).unwrap();
            assert!(assembler.add(next).is_err());
        }
    }

    #[test]
    fn oversized_stream_item_still_names_its_call() {
        let body = encode_body(&json!({CALL_ID: "abc"}), &vec![0; MAX_MESSAGE_BYTES]);
        let Assembled::Invalid { message, .. } = assemble(&mut Assembler::default(), &body) else { panic!("accepted") };
        assert_eq!(text(&message.header, CALL_ID), Some("abc"));
    }

    #[test]
    fn punctuation_inside_strings_is_not_counted() {
        assert_eq!(count_values(br#"{"a":"\",[{\\","b":[1,2]}"#), 4);
    }
}
