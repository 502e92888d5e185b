//! Flags of the SMTP server and of the relay.

use clap::Args;

use crate::config::options::{self, Spec};

/// Flags shared by `gateway` and `dev`.
#[derive(Debug, Clone, Default, Args)]
pub struct MailFlags {
    /// Address on which the gateway takes mail over SMTP. Without it, there is no such port
    #[arg(long, value_name = "HOST:PORT")]
    pub smtp_listen: Option<String>,
    /// PEM file with the certificate chain for STARTTLS. Without it, the certificate for clients applies
    #[arg(long, value_name = "FILE")]
    pub smtp_tls_cert: Option<String>,
    /// PEM file with the private key for STARTTLS
    #[arg(long, value_name = "FILE")]
    pub smtp_tls_key: Option<String>,
    /// Domains of mailboxes, each as DOMAIN or DOMAIN=PROJECT. Without any, every domain is allowed
    #[arg(long, value_name = "DOMAINS")]
    pub mail_domains: Option<String>,
    /// URL of the SMTP server for outgoing mail, with its password; prefer CONCLAVE_GATEWAY_MAIL_RELAY
    #[arg(long, value_name = "URL")]
    pub mail_relay: Option<String>,
    /// Maximum number of recipients that one mailbox writes to in an hour; 0 forbids sending [default: 1000]
    #[arg(long, value_name = "NUMBER")]
    pub mail_per_hour: Option<String>,
    /// Maximum number of connections from one gateway to the relay: 1 to 1000 [default: 32]
    #[arg(long, value_name = "NUMBER")]
    pub mail_relay_connections: Option<String>,
}

impl MailFlags {
    /// Returns the configuration options that were set on the command line, with their values.
    pub(crate) fn given(&self) -> Vec<(&'static Spec, String)> {
        let pairs = [
            (&options::GATEWAY_SMTP_LISTEN, &self.smtp_listen),
            (&options::GATEWAY_SMTP_TLS_CERT, &self.smtp_tls_cert),
            (&options::GATEWAY_SMTP_TLS_KEY, &self.smtp_tls_key),
            (&options::GATEWAY_MAIL_DOMAINS, &self.mail_domains),
            (&options::GATEWAY_MAIL_RELAY, &self.mail_relay),
            (&options::GATEWAY_MAIL_PER_HOUR, &self.mail_per_hour),
            (&options::GATEWAY_MAIL_RELAY_CONNECTIONS, &self.mail_relay_connections),
        ];
        pairs.into_iter().filter_map(|(spec, text)| Some((spec, text.clone()?))).collect()
    }
}
