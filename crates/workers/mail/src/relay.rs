//! Hands mail to the operator's relay, which queues, signs and delivers it.

use std::fmt;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use conclave_network::WarningRateLimiter;
use lettre::{Address, AsyncSmtpTransport, AsyncTransport, Tokio1Executor};
use tokio::sync::Semaphore;
use tokio::time::timeout;

use crate::delivery::Mail;
use crate::envelope::Envelope;
use crate::reply::Reply;

/// Maximum number of connections from one gateway to the relay.
const MAX_CONNECTIONS: usize = 32;
/// Time for one mail. It is below the minute for which common SMTP libraries wait for an answer.
const TIMEOUT: Duration = Duration::from_secs(50);
/// Codes that concern the operator's account at the relay, and not the mail.
const ACCOUNT_CODES: std::ops::Range<u16> = 530..540;
const UNAVAILABLE: Reply = Reply::new(451, "4.4.1 the relay is not available; try again later");

/// A mail server, given by a URL that may hold a password.
#[derive(Clone)]
pub struct Relay(Arc<Shared>);

struct Shared {
    url: String,
    transport: AsyncSmtpTransport<Tokio1Executor>,
    connections: Semaphore,
    warnings: WarningRateLimiter,
}

/// Sends the mail to all `recipients`, or to none.
pub async fn send(envelope: &Envelope, recipients: &[String], mail: &Mail) -> Result<(), Reply> {
    let relay = envelope.options.relay.as_ref().ok_or(UNAVAILABLE)?;
    if let Err(error) = Box::pin(envelope.edge.require_effects()).await {
        return Err(UNAVAILABLE.with(&error.message));
    }
    relay.send(&envelope.from, recipients, &[mail.received.as_bytes(), &mail.content[..]].concat()).await
}

impl Relay {
    async fn send(&self, from: &str, recipients: &[String], content: &[u8]) -> Result<(), Reply> {
        let recipients = recipients.iter().map(|to| parse(to)).collect::<Result<Vec<Address>, Reply>>()?;
        let envelope = lettre::address::Envelope::new(Some(parse(from)?), recipients).map_err(|_| UNAVAILABLE)?;
        let sending = async {
            let _connection = self.0.connections.acquire().await;
            self.0.transport.send_raw(&envelope, content).await
        };
        let (code, error) = match timeout(TIMEOUT, sending).await {
            Ok(Ok(_)) => return Ok(()),
            Ok(Err(error)) => (error.status().map(u16::from), error.to_string()),
            Err(elapsed) => (None, elapsed.to_string()),
        };
        match code.filter(|code| !ACCOUNT_CODES.contains(code)) {
            Some(500..) => Err(Reply::new(554, "5.0.0 the relay refused the mail").with(&error)),
            Some(_) => Err(Reply::new(450, "4.0.0 the relay asks to try again later").with(&error)),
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

impl FromStr for Relay {
    type Err = String;

    fn from_str(url: &str) -> Result<Relay, String> {
        let url = url.trim();
        let rule = "smtps://[USER:PASSWORD@]HOST[:PORT], the same with smtp:// and ?tls=required for STARTTLS, or \
                    smtp://HOST[:PORT] for plain text without a password";
        let is_encrypted = url.starts_with("smtps://") || url.ends_with("?tls=required");
        if url.contains('@') && !is_encrypted {
            return Err(rule.to_owned());
        }
        let transport = AsyncSmtpTransport::<Tokio1Executor>::from_url(url).map_err(|_| rule.to_owned())?.build();
        let (connections, warnings) = (Semaphore::new(MAX_CONNECTIONS), WarningRateLimiter::default());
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
        let relay: Relay = format!("smtp://{}", silent.local_addr().unwrap()).parse().unwrap();
        assert_eq!(relay.send("a@a.test", &["b@b.test".into()], b"A: b\r\n").await, Err(UNAVAILABLE));
    }

    #[test]
    fn password_never_travels_in_plain_text() {
        for url in ["smtp://a:b@relay.test", "smtp://a:b@relay.test?tls=opportunistic", "https://relay.test", ""] {
            assert!(url.parse::<Relay>().is_err(), "{url}");
        }
    }
}
