//! Follows the framing of an HTTP/1 connection, to tell request lines from all other bytes.
//!
//! Invariant: only bytes that hyper reads as part of a request line are reported. hyper alone decides where a request
//! ends. This module therefore follows only framing that has a single reading: lines that end in CRLF, and at most one
//! plain `Content-Length` or `Transfer-Encoding: chunked`. After anything else, it ignores the rest of the connection.
//! It need not detect malformed requests, because hyper closes the connection at the first one.

/// Number of bytes that are kept of each line. Enough for any ordinary line that affects framing.
const KEPT_BYTES: usize = 64;

/// The position in a connection's stream of requests.
#[derive(Default)]
pub struct RequestLines {
    state: State,
    /// The start of the current line.
    line: Vec<u8>,
    previous_byte: u8,
}

#[derive(Clone, Copy, Default)]
enum State {
    /// In a request line, before any `?`.
    #[default]
    Path,
    Query,
    /// In the headers, with the framing that they have declared so far.
    Headers(Option<Framing>),
    Body {
        remaining_bytes: usize,
    },
    ChunkSize,
    /// In a chunk's data or the CRLF after it.
    Chunk {
        remaining_bytes: usize,
    },
    Trailers,
    /// In HTTP/2, in a WebSocket, or after unusual framing. This state is final.
    Opaque,
}

#[derive(Clone, Copy)]
enum Framing {
    Length(usize),
    Chunked,
}

impl RequestLines {
    /// Consumes the connection's next bytes, and returns the positions of every `<`, `>` and `"` that is in a query.
    pub fn find_unencoded(&mut self, bytes: &[u8]) -> Vec<usize> {
        let mut found = Vec::new();
        let mut position = 0;
        while let Some(&byte) = bytes.get(position) {
            match &mut self.state {
                State::Opaque => break,
                State::Body { remaining_bytes: 0 } => self.state = State::Path,
                State::Chunk { remaining_bytes: 0 } => self.state = State::ChunkSize,
                State::Body { remaining_bytes } | State::Chunk { remaining_bytes } => {
                    let skipped = (bytes.len() - position).min(*remaining_bytes);
                    *remaining_bytes -= skipped;
                    position += skipped;
                }
                state => {
                    match (*state, byte) {
                        (State::Path, b'?') => *state = State::Query,
                        (State::Query, b'<' | b'>' | b'"') => found.push(position),
                        _ => {}
                    }
                    self.add_to_line(byte);
                    position += 1;
                }
            }
        }
        found
    }

    /// True from the first byte of a request to the end of its headers.
    pub fn is_in_head(&self) -> bool {
        match self.state {
            State::Path => !self.line.is_empty(),
            State::Query | State::Headers(_) => true,
            _ => false,
        }
    }

    fn add_to_line(&mut self, byte: u8) {
        if self.line.len() < KEPT_BYTES {
            self.line.push(byte);
        }
        if byte == b'\n' {
            let next = self.state.after_line(&self.line).filter(|_| self.previous_byte == b'\r');
            self.state = next.unwrap_or(State::Opaque);
            self.line.clear();
        }
        self.previous_byte = byte;
    }
}

impl State {
    /// Returns the state after a line, or `None` if it is uncertain. `line` ends in CRLF unless it was cut.
    fn after_line(self, line: &[u8]) -> Option<State> {
        match (self, line) {
            (State::Path | State::Headers(None) | State::Trailers, b"\r\n") => Some(State::Path),
            (State::Path | State::Query, _) => {
                let leaves_http1 = line.starts_with(b"PRI ") || line.starts_with(b"CONNECT ");
                (!leaves_http1).then_some(State::Headers(None))
            }
            (State::Headers(Some(Framing::Length(remaining_bytes))), b"\r\n") => Some(State::Body { remaining_bytes }),
            (State::Headers(Some(Framing::Chunked)), b"\r\n") => Some(State::ChunkSize),
            (State::Headers(framing), _) => after_header(framing, line),
            (State::ChunkSize, _) => {
                let end = line.iter().position(|byte| matches!(byte, b';' | b'\r'))?;
                match parse_digits(&line[..end], 16)? {
                    0 => Some(State::Trailers),
                    size => Some(State::Chunk { remaining_bytes: size.checked_add(b"\r\n".len())? }),
                }
            }
            (State::Trailers, _) => Some(State::Trailers),
            (State::Body { .. } | State::Chunk { .. } | State::Opaque, _) => None,
        }
    }
}

fn after_header(framing: Option<Framing>, line: &[u8]) -> Option<State> {
    let mut parts = line.splitn(2, |byte| *byte == b':');
    let name = parts.next()?;
    let value = parts.next().and_then(|value| value.strip_suffix(b"\r\n")).map(<[u8]>::trim_ascii);
    let declared = if name.eq_ignore_ascii_case(b"content-length") {
        Framing::Length(parse_digits(value?, 10)?)
    } else if name.eq_ignore_ascii_case(b"transfer-encoding") {
        value?.eq_ignore_ascii_case(b"chunked").then_some(Framing::Chunked)?
    } else if name.eq_ignore_ascii_case(b"upgrade") && value? != b"h2c" {
        // Java's HTTP client offers `h2c` with every request, and the gateway never accepts that upgrade.
        return None;
    } else {
        return Some(State::Headers(framing));
    };
    framing.is_none().then_some(State::Headers(Some(declared)))
}

fn parse_digits(digits: &[u8], radix: u32) -> Option<usize> {
    let digits = str::from_utf8(digits).ok().filter(|digits| !digits.starts_with('+'))?;
    usize::from_str_radix(digits, radix).ok()
}
