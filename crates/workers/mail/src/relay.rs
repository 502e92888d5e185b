//! Hands mail to the operator's relay, which queues, signs and delivers it.

use std::fmt;

use std::sync::Arc;
use std::time::Duration;

use conclave_edge::Outcome;
use conclave_edge::budget::Turns;
use conclave_network::WarningRateLimiter;
use lettre::transport::smtp::extension::ClientId;
use lettre::{Address, AsyncSmtpTransport, AsyncTransport, Tokio1Executor};
use tokio::time::timeout;

use crate::Domains;
use crate::delivery::Mail;
use crate::envelope::Envelope;
use crate::reply::Reply;

/// Time for one mail. It is below the minute for which common SMTP libraries wait for an answer.
const TIMEOUT: Duration = Duration::from_secs(50);
/// Codes that concern the operator's account at the relay, and not the mail.
const ACCOUNT_CODES: std::ops::Range<u16> = 530..540;
/// The code after which the recipients go in several mails (RFC 5321, 4.5.3.1.10).
pub const TOO_MANY_RECIPIENTS: u16 = 452;
const UNAVAILABLE: Reply = Reply::new(451, "4.4.1 the relay is not available; try again later");

/// A mail server, given by a URL that may hold a password.
#[derive(Clone)]
pub struct Relay(Arc<Shared>);

struct Shared {
    url: String,
    transport: AsyncSmtpTransport<Tokio1Executor>,
    connections: Turns,
    warnings: WarningRateLimiter,
}

/// Sends the mail to all `recipients`, or to none.
pub async fn send(envelope: &Envelope, recipients: &[String], mail: &Mail) -> Result<(), Reply> {
    let relay = envelope.options.relay.as_ref().ok_or(UNAVAILABLE)?;
    if let Err(error) = Box::pin(envelope.edge.require_effects()).await {
        return Err(UNAVAILABLE.with(&error.message));
    }
    let operation = envelope.edge.operation("relay", &Default::default());
    let project = envelope.origin.as_ref().map_or("", |mailbox| &mailbox.project);
    let content = [mail.received.as_bytes(), &mail.content[..]].concat();
    let sent = relay.send(project, &envelope.from, recipients, &content).await;
    operation.finish(sent.as_ref().map_or_else(Reply::outcome, |()| Outcome::Ok));
    sent
}

impl Relay {
    async fn send(&self, project: &str, from: &str, recipients: &[String], content: &[u8]) -> Result<(), Reply> {
        let recipients = recipients.iter().map(|to| parse(to)).collect::<Result<Vec<Address>, Reply>>()?;
        let envelope = lettre::address::Envelope::new(Some(parse(from)?), recipients).map_err(|_| UNAVAILABLE)?;
        let sending = async {
            let _connection = self.0.connections.take(project).await;
            let Err(error) = self.0.transport.send_raw(&envelope, content).await else { return Ok(()) };
            // The error does not say which command has failed. If a dialogue without a mail fails too, the mail is not the cause.
            if (error.is_permanent() || error.is_client()) && self.0.transport.test_connection().await.is_err() {
                return Err((None, error.to_string()));
            }
            // The library's own refusal means that the relay lacks an extension for this mail.
            Err((error.status().map(u16::from).or(error.is_client().then_some(554)), error.to_string()))
        };
        let (code, error) = match timeout(TIMEOUT, sending).await {
            Ok(Ok(())) => return Ok(()),
            Ok(Err(failure)) => failure,
            Err(elapsed) => (None, elapsed.to_string()),
        };
        match code.filter(|code| !ACCOUNT_CODES.contains(code)) {
            Some(500..) => Err(Reply::new(554, "5.0.0 the relay refused the mail").with(&error)),
            Some(code) => Err(Reply::new(
                if code == TOO_MANY_RECIPIENTS { code } else { 450 },
                "4.0.0 the relay asks to try again later",
            )
            .with(&error)),
            None => {
                if self.0.warnings.allows_warning() {
                    tracing::warn!(error, "cannot hand mail to the relay: check gateway.mail_relay");
                }
                Err(UNAVAILABLE)
            }
        }
    }
}

fn parse(address: &str) -> Result<Address, Reply> {
    address.parse().map_err(|_| Reply::new(553, "5.1.3 the address is not valid outside the cluster").with(address))
}

impl Relay {
    /// The error is the rule that `url` breaks. A path in it names the gateway in its greeting.
    pub fn new(url: &str, domains: &Domains, max_connections: u16) -> Result<Relay, String> {
        let url = url.trim();
        let rule = "smtps://[USER:PASSWORD@]HOST[:PORT], the same with smtp:// and ?tls=required for STARTTLS, or \
                    smtp://HOST[:PORT] for plain text without a password";
        let is_encrypted = url.starts_with("smtps://") || url.ends_with("?tls=required");
        if url.contains('@') && !is_encrypted {
            return Err(rule.to_owned());
        }
        let builder = AsyncSmtpTransport::<Tokio1Executor>::from_url(url).map_err(|_| rule.to_owned())?;
        let has_name = url.split('/').nth(3).is_some_and(|path| !path.is_empty() && !path.starts_with('?'));
        let transport =
            if has_name { builder } else { builder.hello_name(ClientId::Domain(domains.host_name().into())) }.build();
        let (connections, warnings) = (Turns::new(max_connections.into()), WarningRateLimiter::default());
        Ok(Relay(Arc::new(Shared { url: url.to_owned(), transport, connections, warnings })))
    }
}

impl PartialEq for Relay {
    fn eq(&self, other: &Relay) -> bool {
        self.0.url == other.0.url
    }
}

impl Eq for Relay {}

impl fmt::Debug for Relay {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Relay").finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpListener;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn silent_relay_defers_the_mail() {
        let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let relay = Relay::new(&format!("smtp://{}", silent.local_addr().unwrap()), &Domains::default(), 1).unwrap();
        assert_eq!(relay.send("shop", "a@a.test", &["b@b.test".into()], b"A: b\r\n").await, Err(UNAVAILABLE));
    }

    #[test]
    fn password_never_travels_in_plain_text() {
        for url in ["smtp://a:b@relay.test", "smtp://a:b@relay.test?tls=opportunistic", "https://relay.test", ""] {
            assert!(Relay::new(url, &Domains::default(), 1).is_err(), "{url}");
        }
    }
}
