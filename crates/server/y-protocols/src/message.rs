//! Encodes and decodes y-protocols messages (sync, awareness, auth) in the y-websocket and Hocuspocus formats.
//!
//! A y-websocket message is a number for its kind, followed by its content. Hocuspocus adds the document's name in
//! front and defines more kinds. Sources: y-protocols 1.0 `sync.js`, `awareness.js`, `auth.js`; y-websocket 3.1;
//! @hocuspocus/provider 4.8 `types.ts`. [`Provider`](crate::Provider) handles the ways in which earlier provider
//! releases differ from these.

use crate::lib0::{Reader, Write};

/// Kinds of messages.
mod kind {
    pub const SYNC: u64 = 0;
    pub const AWARENESS: u64 = 1;
    pub const AUTH: u64 = 2;
    pub const QUERY_AWARENESS: u64 = 3;
    pub const STATELESS: u64 = 5;
    pub const BROADCAST_STATELESS: u64 = 6;
    pub const CLOSE: u64 = 7;
    pub const SYNC_STATUS: u64 = 8;
    pub const PING: u64 = 9;
    pub const PONG: u64 = 10;
}

/// Kinds of sync messages.
mod sync {
    pub const STEP_1: u64 = 0;
    pub const STEP_2: u64 = 1;
    pub const UPDATE: u64 = 2;
}

/// Kinds of Hocuspocus auth messages.
mod auth {
    pub const TOKEN: u64 = 0;
    pub const DENIED: u64 = 1;
    pub const AUTHENTICATED: u64 = 2;
}

/// Type code of "permission denied", the only auth message that y-protocols defines.
const Y_AUTH_DENIED: u64 = 0;

/// The Hocuspocus ping for a whole socket. Unlike other Hocuspocus messages, the ping does not start with a document
/// name.
pub const PING: u8 = kind::PING as u8;
/// Answers [`PING`].
pub const PONG: u8 = kind::PONG as u8;

/// An update that changes nothing: no clients, no deletions.
pub const EMPTY_UPDATE: [u8; 2] = [0, 0];

/// The reason why a message could not be decoded.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum MessageError {
    #[error("the message ends early")]
    Truncated,
    #[error("a number is over 2^53 - 1")]
    Number,
    #[error("a text is not UTF-8")]
    Text,
    #[error("message kind {0} is not known")]
    Kind(u64),
    #[error("sync message kind {0} is not known")]
    SyncKind(u64),
    #[error("auth message kind {0} is not known")]
    AuthKind(u64),
    #[error("{0} clients of awareness in one message are over the limit of {max}", max = crate::awareness::MAX_ENTRIES)]
    Entries(u64),
}

/// The contents of a Hocuspocus token message, which opens a document.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Credentials<'a> {
    pub token: &'a str,
    /// Version of the Hocuspocus client library (the provider). Only versions 4.0.0 and later send it.
    pub version: Option<&'a str>,
}

/// A message from an editor.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Message<'a> {
    /// The editor's state vector, which requests the updates that the editor is missing.
    SyncStep1(&'a [u8]),
    /// The updates that the server is missing, in reply to the server's step 1.
    SyncStep2(&'a [u8]),
    Update(&'a [u8]),
    /// An awareness update with the editor's own state. The update may also repeat states that the editor received from
    /// other clients.
    Awareness(&'a [u8]),
    QueryAwareness,
    /// Hocuspocus: the token to open the document with.
    Token(Credentials<'a>),
    /// Hocuspocus: an application-defined string for all other editors of the document.
    Stateless(&'a str),
    /// Hocuspocus: the editor closes this document. Other documents may keep using the socket.
    Close,
    Ping,
    Pong,
}

impl<'a> Message<'a> {
    /// Reads one message of y-websocket.
    pub fn read(bytes: &'a [u8]) -> Result<Message<'a>, MessageError> {
        Self::read_message_body(&mut Reader::new(bytes))
    }

    /// Decodes one Hocuspocus message and the document name that precedes it. A ping or pong applies to the whole
    /// socket and has no document name.
    pub fn read_hocuspocus_message(bytes: &'a [u8]) -> Result<(&'a str, Message<'a>), MessageError> {
        match bytes {
            [only] if u64::from(*only) == kind::PING => return Ok(("", Message::Ping)),
            [only] if u64::from(*only) == kind::PONG => return Ok(("", Message::Pong)),
            _ => {}
        }
        let mut reader = Reader::new(bytes);
        Ok((reader.text()?, Self::read_message_body(&mut reader)?))
    }

    // Reads one message and ignores any bytes after it, because later protocol versions may append fields. Standard
    // editors ignore such bytes too.
    fn read_message_body(reader: &mut Reader<'a>) -> Result<Message<'a>, MessageError> {
        Ok(match reader.number()? {
            kind::SYNC => match reader.number()? {
                sync::STEP_1 => Message::SyncStep1(reader.bytes()?),
                sync::STEP_2 => Message::SyncStep2(reader.bytes()?),
                sync::UPDATE => Message::Update(reader.bytes()?),
                other => return Err(MessageError::SyncKind(other)),
            },
            kind::AWARENESS => Message::Awareness(reader.bytes()?),
            kind::AUTH => match reader.number()? {
                auth::TOKEN => {
                    let token = reader.text()?;
                    Message::Token(Credentials { token, version: reader.text().ok() })
                }
                other => return Err(MessageError::AuthKind(other)),
            },
            kind::QUERY_AWARENESS => Message::QueryAwareness,
            kind::STATELESS | kind::BROADCAST_STATELESS => Message::Stateless(reader.text()?),
            kind::CLOSE => Message::Close,
            kind::PING => Message::Ping,
            kind::PONG => Message::Pong,
            other => return Err(MessageError::Kind(other)),
        })
    }
}

/// The message format that an editor uses, in both directions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Dialect {
    YWebsocket,
    /// Each message is prefixed with `name`, the document name that the editor sent.
    Hocuspocus {
        name: String,
    },
}

impl Dialect {
    pub fn sync_step_1(&self, state_vector: &[u8]) -> Vec<u8> {
        self.sync(sync::STEP_1, state_vector)
    }

    pub fn sync_step_2(&self, update: &[u8]) -> Vec<u8> {
        self.sync(sync::STEP_2, update)
    }

    pub fn update(&self, update: &[u8]) -> Vec<u8> {
        self.sync(sync::UPDATE, update)
    }

    pub fn awareness(&self, update: &[u8]) -> Vec<u8> {
        let mut bytes = self.begin(kind::AWARENESS, update.len());
        bytes.put_bytes(update);
        bytes
    }

    /// Encodes a message that tells the editor of a rejection, but leaves the document open. Returns `None` for
    /// Hocuspocus, which has no suitable message. Its [`denied`](Self::denied) message could carry the reason, but
    /// applications log their users out when they receive it.
    pub fn refused(&self, reason: &str) -> Option<Vec<u8>> {
        matches!(self, Dialect::YWebsocket).then(|| self.denied(reason))
    }

    /// Encodes a permission-denied message, used for an invalid or expired token. Hocuspocus applications log their
    /// users out when they receive it.
    pub fn denied(&self, reason: &str) -> Vec<u8> {
        let mut bytes = self.begin(kind::AUTH, reason.len());
        bytes.put_number(match self {
            Dialect::YWebsocket => Y_AUTH_DENIED,
            Dialect::Hocuspocus { .. } => auth::DENIED,
        });
        bytes.put_text(reason);
        bytes
    }

    /// Encodes the Hocuspocus message that confirms a valid token. Returns `None` for y-websocket, which sends its
    /// token in the URL.
    pub fn authenticated(&self, read_only: bool) -> Option<Vec<u8>> {
        let mut bytes = self.begin_hocuspocus_message(kind::AUTH)?;
        bytes.put_number(auth::AUTHENTICATED);
        bytes.put_text(if read_only { "readonly" } else { "read-write" });
        Some(bytes)
    }

    /// Encodes the Hocuspocus message that tells the editor whether one of its updates (or its sync step 2) was stored
    /// or rejected.
    pub fn encode_sync_status(&self, durable: bool) -> Option<Vec<u8>> {
        let mut bytes = self.begin_hocuspocus_message(kind::SYNC_STATUS)?;
        // Hocuspocus reads the status as a lib0 signed varint. The values 0 and 1 each encode as that single byte.
        bytes.push(u8::from(durable));
        Some(bytes)
    }

    /// Encodes a Hocuspocus stateless (application-defined) message.
    pub fn stateless(&self, payload: &str) -> Option<Vec<u8>> {
        let mut bytes = self.begin_hocuspocus_message(kind::STATELESS)?;
        bytes.put_text(payload);
        Some(bytes)
    }

    /// Encodes the Hocuspocus message that closes one document and leaves the socket open.
    pub fn close(&self, reason: &str) -> Option<Vec<u8>> {
        let mut bytes = self.begin_hocuspocus_message(kind::CLOSE)?;
        bytes.put_text(reason);
        Some(bytes)
    }

    fn sync(&self, step: u64, content: &[u8]) -> Vec<u8> {
        let mut bytes = self.begin(kind::SYNC, content.len());
        bytes.put_number(step);
        bytes.put_bytes(content);
        bytes
    }

    fn begin(&self, kind: u64, content: usize) -> Vec<u8> {
        const AROUND: usize = 16;
        let name = match self {
            Dialect::YWebsocket => "",
            Dialect::Hocuspocus { name } => name,
        };
        let mut bytes = Vec::with_capacity(AROUND + name.len() + content);
        if let Dialect::Hocuspocus { name } = self {
            bytes.put_text(name);
        }
        bytes.put_number(kind);
        bytes
    }

    /// Starts encoding a message that exists only in Hocuspocus. Returns `None` for y-websocket.
    fn begin_hocuspocus_message(&self, kind: u64) -> Option<Vec<u8>> {
        matches!(self, Dialect::Hocuspocus { .. }).then(|| self.begin(kind, 0))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn editor_messages_are_decoded_in_both_dialects() {
        assert_eq!(Message::read(&[0, 0, 1, 0]), Ok(Message::SyncStep1(&[0])));
        assert_eq!(Message::read(&[0, 1, 2, 0, 0]), Ok(Message::SyncStep2(&EMPTY_UPDATE)));
        assert_eq!(Message::read(&[0, 2, 2, 0, 0]), Ok(Message::Update(&EMPTY_UPDATE)));
        assert_eq!(Message::read(&[1, 1, 0]), Ok(Message::Awareness(&[0])));
        assert_eq!(Message::read(&[3]), Ok(Message::QueryAwareness));
        assert_eq!(Message::read_hocuspocus_message(&[9]), Ok(("", Message::Ping)));
        let token = [1, b'd', 2, 0, 3, b'j', b'w', b't', 5, b'4', b'.', b'8', b'.', b'0'];
        let with = |version| Ok(("d", Message::Token(Credentials { token: "jwt", version })));
        assert_eq!(Message::read_hocuspocus_message(&token), with(Some("4.8.0")));
        assert_eq!(Message::read_hocuspocus_message(&token[..8]), with(None), "providers before 4 send no version");
        assert_eq!(Message::read_hocuspocus_message(&[1, b'd', 5, 2, b'h', b'i']), Ok(("d", Message::Stateless("hi"))));
        assert_eq!(Message::read_hocuspocus_message(&[1, b'd', 7]), Ok(("d", Message::Close)));
    }

    #[test]
    fn malformed_editor_messages_are_rejected() {
        assert_eq!(Message::read(&[]), Err(MessageError::Truncated));
        assert_eq!(Message::read(&[0]), Err(MessageError::Truncated));
        assert_eq!(Message::read(&[0, 3, 0]), Err(MessageError::SyncKind(3)));
        assert_eq!(Message::read(&[0, 2, 9, 0]), Err(MessageError::Truncated));
        assert_eq!(Message::read(&[2, 2, 0]), Err(MessageError::AuthKind(2)));
        assert_eq!(Message::read(&[77]), Err(MessageError::Kind(77)));
        assert_eq!(Message::read_hocuspocus_message(&[1, 0xff, 0]), Err(MessageError::Text));
    }

    #[test]
    fn server_messages_are_encoded_in_both_dialects() {
        let (plain, named) = (Dialect::YWebsocket, Dialect::Hocuspocus { name: "d".to_owned() });
        assert_eq!(plain.sync_step_1(&[0]), [0, 0, 1, 0]);
        assert_eq!(named.update(&EMPTY_UPDATE), [1, b'd', 0, 2, 2, 0, 0]);
        assert_eq!(plain.denied("no"), [2, 0, 2, b'n', b'o']);
        assert_eq!(named.denied("no"), [1, b'd', 2, 1, 2, b'n', b'o']);
        assert_eq!((plain.refused("no"), named.refused("no")), (Some(plain.denied("no")), None));
        assert_eq!(named.authenticated(true).unwrap(), [&[1, b'd', 2, 2, 8], "readonly".as_bytes()].concat());
        assert_eq!(named.encode_sync_status(true).unwrap(), [1, b'd', 8, 1]);
        assert_eq!(named.close("x").unwrap(), [1, b'd', 7, 1, b'x']);
        assert_eq!((plain.encode_sync_status(true), plain.authenticated(false), plain.close("")), (None, None, None));
    }

    proptest! {
        #[test]
        fn random_bytes_do_not_cause_a_panic(bytes in proptest::collection::vec(any::<u8>(), 0..64)) {
            let _ = Message::read(&bytes);
            let _ = Message::read_hocuspocus_message(&bytes);
        }
    }
}
