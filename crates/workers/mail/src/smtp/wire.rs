//! Reads and writes one SMTP connection, within limits for size and time.

use std::time::Duration;

use bytes::Bytes;
use conclave_edge::budget::{Held, Share};
use conclave_network::Connection;
use conclave_tls::ServerTls;
use conclave_types::mail::MAX_MAIL_BYTES;
use smtp_proto::request::receiver::DataReceiver;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::time::{Instant, timeout, timeout_at};
use tokio_util::sync::CancellationToken;

use crate::reply::{Reply, TOO_LARGE};

/// Maximum length of a command. `AUTH` carries a token in base64.
const MAX_LINE_BYTES: usize = 32 << 10;
/// Time for which a client may neither send nor read.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);
/// Time for all commands from one accepted mail to the next.
const COMMANDS_TIMEOUT: Duration = Duration::from_secs(5 * 60);
/// Lowest average speed of a mail's content, after [`IDLE_TIMEOUT`].
const MIN_BYTES_PER_SECOND: usize = 32 << 10;
/// Size up to which a refused mail is read, because most clients read no reply before they have sent everything.
const MAX_DISCARDED_BYTES: usize = 4 * MAX_MAIL_BYTES;

const TOO_SLOW: Reply = Reply::new(421, "4.4.2 the client is too slow");
const NO_MEMORY: Reply = Reply::new(452, "4.3.1 the gateway is receiving too much mail; try again later");

/// The end of a connection, with the last reply if the client can still get one.
#[derive(Debug, PartialEq, Eq)]
pub struct End(pub Option<Reply>);

/// A mail's bytes, and their share of the gateway's memory.
pub struct Content {
    pub bytes: Bytes,
    _memory: Held,
}

pub struct Wire {
    stream: BufReader<Box<dyn Connection>>,
    memory: Share,
    closing: CancellationToken,
    commands_deadline: Instant,
}

impl Wire {
    pub fn new(stream: Box<dyn Connection>, memory: Share, closing: CancellationToken) -> Wire {
        Wire { stream: BufReader::new(stream), memory, closing, commands_deadline: Instant::now() + COMMANDS_TIMEOUT }
    }

    /// Gives the client time for another mail.
    pub fn renew(&mut self) {
        self.commands_deadline = Instant::now() + COMMANDS_TIMEOUT;
    }

    /// Reads a line with its end.
    pub async fn line(&mut self) -> Result<Vec<u8>, End> {
        let deadline = self.commands_deadline.min(Instant::now() + IDLE_TIMEOUT);
        let mut line = Vec::new();
        while !line.ends_with(b"\n") {
            let bytes = self.fill(deadline).await?;
            let length = bytes.iter().position(|byte| *byte == b'\n').map_or(bytes.len(), |end| end + 1);
            line.extend_from_slice(&bytes[..length]);
            self.stream.consume(length);
            if line.len() > MAX_LINE_BYTES {
                return Err(End(Some(Reply::new(500, "5.5.2 a command may have at most 32 KiB"))));
            }
        }
        Ok(line)
    }

    /// Reads a mail up to its final dot. After the inner error, the connection can go on.
    pub async fn content(&mut self) -> Result<Result<Content, Reply>, End> {
        let mut receiver = DataReceiver::new();
        // The receiver knows a dot only after a line end, so it must see that of the command.
        receiver.ingest(&mut b"\r\n".iter(), &mut Vec::new());
        let (mut mail, mut memory, mut refusal) = (Vec::new(), self.memory.charge(0), None);
        let (start, mut read_bytes, mut ended) = (Instant::now(), 0_usize, false);
        while !ended {
            let earned = Duration::from_secs((read_bytes / MIN_BYTES_PER_SECOND) as u64);
            let bytes = self.fill((start + earned).min(Instant::now()) + IDLE_TIMEOUT).await?;
            let mut rest = bytes.iter();
            ended = receiver.ingest(&mut rest, &mut mail);
            let length = bytes.len() - rest.len();
            self.stream.consume(length);
            read_bytes += length;
            if read_bytes > MAX_DISCARDED_BYTES {
                return Err(End(Some(TOO_LARGE)));
            }
            // Before the end, the last byte can be the CR after the final dot.
            let size = mail.len().saturating_sub(usize::from(!ended));
            refusal = refusal.or_else(|| Wire::reserve(size, &mut memory).err());
            if refusal.is_some() {
                (mail, memory) = (Vec::new(), self.memory.charge(0));
            }
        }
        Ok(refusal.map_or_else(|| Ok(Content { bytes: mail.into(), _memory: memory }), Err))
    }

    pub async fn reply(&mut self, reply: &Reply) -> Result<(), End> {
        self.write(&format!("{} {}\r\n", reply.code, reply.text)).await
    }

    pub async fn write(&mut self, text: &str) -> Result<(), End> {
        let writing = async {
            self.stream.write_all(text.as_bytes()).await?;
            self.stream.flush().await
        };
        timeout(IDLE_TIMEOUT, writing).await.ok().and_then(Result::ok).ok_or(End(None))
    }

    /// Performs the handshake. Drops all unread plain text, which a third party may have appended to `STARTTLS`.
    pub async fn start_tls(self, tls: &ServerTls) -> Option<Wire> {
        let Wire { stream, memory, closing, commands_deadline } = self;
        let stream = BufReader::new(Box::pin(tls.upgrade(stream.into_inner())).await.ok()?);
        Some(Wire { stream, memory, closing, commands_deadline })
    }

    pub async fn close(mut self, End(last): End) {
        if let Some(reply) = last
            && self.reply(&reply).await.is_ok()
        {
            // The client may have left already.
            let _ = timeout(IDLE_TIMEOUT, self.stream.shutdown()).await;
        }
    }

    /// Grows `memory` to `size`. Does not wait, because half-received mails would wait for each other.
    fn reserve(size: usize, memory: &mut Held) -> Result<(), Reply> {
        if size > MAX_MAIL_BYTES {
            return Err(TOO_LARGE);
        }
        memory.grow(size.saturating_sub(memory.amount())).map_err(|_| NO_MEMORY)
    }

    /// Returns at least one unread byte.
    async fn fill(&mut self, deadline: Instant) -> Result<&[u8], End> {
        // A timeout alone never fires for a client that always has bytes ready.
        if Instant::now() > deadline {
            return Err(End(Some(TOO_SLOW)));
        }
        match self.closing.run_until_cancelled(timeout_at(deadline, self.stream.fill_buf())).await {
            Some(Ok(Ok(bytes))) if !bytes.is_empty() => Ok(bytes),
            Some(Ok(_)) => Err(End(None)),
            Some(Err(_)) => Err(End(Some(TOO_SLOW))),
            None => Err(End(Some(Reply::new(421, "4.3.2 the gateway is stopping; connect again")))),
        }
    }
}

#[cfg(test)]
mod tests;
