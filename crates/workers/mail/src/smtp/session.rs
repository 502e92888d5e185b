//! Answers the commands of one SMTP client.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use conclave_types::mail::MAX_MAIL_BYTES;
use smtp_proto::{Error, Request};
use tokio::time::timeout;
use tracing::Instrument;

use super::wire::{End, Wire};
use super::{Server, sign_in};
use crate::envelope::{Envelope, MAX_RECIPIENTS, OPERATION, Sender};
use crate::reply::{NOT_STORED, OK, Reply, TOO_LARGE};
use crate::{address, delivery, repair};

/// Number of permanent refusals after which a connection ends. All recipients of one mail may be unknown.
const MAX_REFUSALS: usize = MAX_RECIPIENTS + 20;
/// Time for storing a mail for all its recipients; below the ten minutes for which mail servers wait.
const DELIVERY_TIMEOUT: Duration = Duration::from_secs(8 * 60);
const OUT_OF_ORDER: Reply = Reply::new(503, "5.5.1 the order is EHLO, AUTH, MAIL, RCPT, DATA");
const UNSUPPORTED: Reply = Reply::new(502, "5.5.1 this command is not supported");

/// The dialogue from the start of a connection, or from the start of TLS, which forgets everything before it.
struct Session<'a> {
    server: &'a Server,
    wire: &'a mut Wire,
    peer: IpAddr,
    offers_tls: bool,
    /// The name in the client's greeting.
    client_name: Option<String>,
    sender: Sender,
    envelope: Option<Envelope>,
}

pub async fn serve(server: Arc<Server>, mut wire: Wire, peer: IpAddr) {
    // The permit only shows the connection in the metrics, because the listener has a lower limit.
    let _counted = server.edge.acquire_wait_permit("", "");
    let greeting = format!("220 {} ESMTP Conclave\r\n", server.options.domains.host_name());
    if wire.write(&greeting).await.is_err() {
        return;
    }
    let mut unused_tls = server.tls.as_ref();
    loop {
        let session = Session {
            server: &server,
            wire: &mut wire,
            peer,
            offers_tls: unused_tls.is_some(),
            client_name: None,
            sender: Sender::Stranger,
            envelope: None,
        };
        let ended = Box::pin(session.run_until_tls()).await;
        if let Err(end) = ended {
            return wire.close(end).await;
        }
        let Some(tls) = unused_tls.take() else { return };
        let Some(encrypted) = wire.start_tls(tls).await else { return };
        wire = encrypted;
    }
}

impl Session<'_> {
    async fn run_until_tls(mut self) -> Result<(), End> {
        let mut refusals = 0;
        while refusals < MAX_REFUSALS {
            let reply = match parse(&self.wire.line().await?) {
                Ok(Request::StartTls) if self.offers_tls => {
                    return self.wire.reply(&Reply::new(220, "2.0.0 start TLS")).await;
                }
                Ok(request) => self.measure(request).await?,
                Err(reply) => reply,
            };
            refusals += usize::from(reply.is_permanent());
            self.wire.reply(&reply).await?;
        }
        Err(End(Some(Reply::new(421, "4.7.0 too many commands were refused"))))
    }

    async fn measure(&mut self, request: Request<String>) -> Result<Reply, End> {
        let name = match request {
            Request::Auth { .. } => "auth",
            Request::Mail { .. } => "mail",
            Request::Rcpt { .. } => "rcpt",
            Request::Data => "data",
            _ => return Box::pin(self.answer(request)).await,
        };
        let operation = self.server.edge.operation(name, &Default::default());
        let reply = Box::pin(self.answer(request)).instrument(operation.span()).await?;
        operation.finish(reply.outcome());
        Ok(reply)
    }

    async fn answer(&mut self, request: Request<String>) -> Result<Reply, End> {
        Ok(match request {
            Request::Helo { host } => self.greet(&host),
            Request::Ehlo { host } => {
                let name = self.greet(&host).text;
                let lines = format!("250-{name}\r\n250-SIZE {MAX_MAIL_BYTES}\r\n250-8BITMIME\r\n250-PIPELINING\r\n");
                self.wire.write(&(lines + "250-SMTPUTF8\r\n250-ENHANCEDSTATUSCODES\r\n")).await?;
                Reply::new(250, if self.offers_tls { "STARTTLS" } else { "AUTH PLAIN LOGIN" })
            }
            Request::Auth { mechanism, initial_response } => self.sign_in(mechanism, &initial_response).await?,
            Request::Mail { from } if from.size > MAX_MAIL_BYTES => TOO_LARGE,
            Request::Mail { from } => self.open_envelope(&address::quoted(&from.address)).await.err().unwrap_or(OK),
            Request::Rcpt { to } => self.add_recipient(address::quoted(&to.address)).await.err().unwrap_or(OK),
            Request::Data => self.receive().await?,
            Request::Rset => {
                self.envelope = None;
                OK
            }
            Request::Noop { .. } => OK,
            Request::Vrfy { .. } => Reply::new(252, "2.5.0 addresses are checked only in RCPT"),
            Request::Quit => return Err(End(Some(Reply::new(221, "2.0.0 goodbye")))),
            // A mail's content follows at once, and must not be read as commands.
            Request::Bdat { .. } => return Err(End(Some(UNSUPPORTED))),
            _ => UNSUPPORTED,
        })
    }

    fn greet(&mut self, name: &str) -> Reply {
        // The name goes into a header.
        self.client_name = Some(name.replace(|c: char| !c.is_ascii_alphanumeric() && !".-:[]".contains(c), "_"));
        self.envelope = None;
        Reply { code: 250, text: self.server.options.domains.host_name().to_owned().into() }
    }

    async fn sign_in(&mut self, mechanism: u64, initial: &str) -> Result<Reply, End> {
        if self.offers_tls {
            return Ok(Reply::new(538, "5.7.11 use STARTTLS before AUTH"));
        }
        if self.client_name.is_none() || self.envelope.is_some() || !matches!(self.sender, Sender::Stranger) {
            return Ok(OUT_OF_ORDER);
        }
        let verified = match sign_in::read_password(self.wire, mechanism, initial).await? {
            Ok(password) => sign_in::verify(self.server, &password).await,
            Err(reply) => Err(reply),
        };
        match verified {
            Ok(caller) => self.sender = Sender::Smtp(Arc::new(caller)),
            Err(reply) => return Ok(reply),
        }
        Ok(Reply::new(235, "2.7.0 signed in"))
    }

    async fn open_envelope(&mut self, from: &str) -> Result<(), Reply> {
        if self.client_name.is_none() || self.envelope.is_some() {
            return Err(OUT_OF_ORDER);
        }
        let (edge, options) = (self.server.edge.clone(), self.server.options.clone());
        self.envelope = Some(Envelope::open(edge, options, self.sender.clone(), from).await?);
        Ok(())
    }

    async fn add_recipient(&mut self, to: String) -> Result<(), Reply> {
        // The parser returns no text for `<Postmaster>`, the only address without a domain.
        let to = if to.is_empty() { format!("postmaster@{}", self.server.options.domains.host_name()) } else { to };
        self.envelope.as_mut().ok_or(OUT_OF_ORDER)?.add_recipient(&to).await
    }

    async fn receive(&mut self) -> Result<Reply, End> {
        let envelope = self.envelope.take_if(|envelope| !envelope.recipients().is_empty());
        let Some(envelope) = envelope else { return Ok(OUT_OF_ORDER) };
        self.wire.reply(&Reply::new(354, "send the mail, and then a line with one dot")).await?;
        let content = match self.wire.content().await? {
            Ok(content) => content,
            Err(reply) => return Ok(reply),
        };
        let source = format!("from {} ([{}])\r\n\t", self.client_name.as_deref().unwrap_or_default(), self.peer);
        let delivering = Box::pin(deliver(&envelope, &source, content.bytes.clone()));
        match timeout(DELIVERY_TIMEOUT, delivering).await.unwrap_or(Err(NOT_STORED)) {
            Ok(id) => {
                self.wire.renew();
                Ok(OK.with(&id))
            }
            Err(reply) => Ok(reply),
        }
    }
}

/// Delivers a mail, unless its sender's credential has expired or was revoked since `AUTH`.
async fn deliver(envelope: &Envelope, source: &str, content: Bytes) -> Result<String, Reply> {
    let content = repair::line_ends(content);
    if content.len() > MAX_MAIL_BYTES {
        return Err(TOO_LARGE);
    }
    if let Sender::Smtp(caller) = &envelope.sender {
        caller.check().await.map_err(sign_in::failure)?;
        if let Some(origin) = &envelope.origin {
            let account = envelope.edge.account_of(caller, &origin.room);
            account.request(OPERATION).map_err(conclave_edge::refusal)?;
            account.received(content.len());
        }
    }
    delivery::deliver(envelope, source, content).await
}

fn parse(line: &[u8]) -> Result<Request<String>, Reply> {
    // The parser would skip a CR inside an address.
    if line.trim_ascii_end().iter().any(|byte| b"\r\0".contains(byte)) {
        return Err(Reply::new(501, "5.5.2 a command must not contain CR or NUL"));
    }
    Request::parse(&mut line.iter()).map(Request::into_owned).map_err(|error| match error {
        Error::SyntaxError { syntax } => Reply::new(501, "5.5.2 the syntax is").with(syntax),
        Error::InvalidSenderAddress | Error::InvalidRecipientAddress => {
            Reply::new(553, "5.1.3 an address must have the form <NAME@DOMAIN>")
        }
        Error::InvalidParameter { param } => Reply::new(501, "5.5.4 invalid parameter").with(param),
        Error::UnsupportedParameter { param } => Reply::new(555, "5.5.4 unsupported parameter").with(&param),
        _ => Reply::new(500, "5.5.2 unknown command"),
    })
}
