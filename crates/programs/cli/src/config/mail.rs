//! Configuration of mailboxes, the SMTP server and the relay.

use std::path::PathBuf;
use std::sync::Arc;

use conclave_mail::{Domains, Options, Relay};

use super::parse::{self, Rule};
use super::{Address, ConfigError, Layers, options, tls};
use crate::flags::MailFlags;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MailConfig {
    pub listen: Option<Address>,
    /// The certificate and the key for STARTTLS, if they are not those of the gateway's other port.
    pub tls: Option<(PathBuf, PathBuf)>,
    pub options: Arc<Options>,
}

impl MailConfig {
    pub(super) fn from_layers(layers: &Layers) -> Result<MailConfig, ConfigError> {
        MailConfig::load(layers, Domains::default())
    }

    fn load(layers: &Layers, default_domains: Domains) -> Result<MailConfig, ConfigError> {
        let (cert, key) = (&options::GATEWAY_SMTP_TLS_CERT, &options::GATEWAY_SMTP_TLS_KEY);
        let tls = match layers.optional(cert, parse::file)?.or(layers.optional(key, parse::file)?) {
            Some(_) => Some((layers.required(cert, parse::file)?, layers.required(key, parse::file)?)),
            None => None,
        };
        let domains =
            layers.optional(&options::GATEWAY_MAIL_DOMAINS, str::parse::<Domains>)?.unwrap_or(default_domains);
        let connections = layers.required(&options::GATEWAY_MAIL_RELAY_CONNECTIONS, |text| {
            text.parse()
                .ok()
                .filter(|count| (1..=1_000).contains(count))
                .ok_or_else(|| "a number from 1 to 1000".to_owned())
        })?;
        let relay = layers.optional(&options::GATEWAY_MAIL_RELAY, |url| Relay::new(url, &domains, connections))?;
        if relay.is_some() && domains.is_empty() {
            return Err(ConfigError::Conflict {
                problem: "with gateway.mail_relay, any project could send from any address".to_owned(),
                remedy: "list your domains in gateway.mail_domains".to_owned(),
            });
        }
        let per_hour = layers.required(&options::GATEWAY_MAIL_PER_HOUR, count)?;
        let listen = layers.optional(&options::GATEWAY_SMTP_LISTEN, parse::address)?;
        Ok(MailConfig { listen, tls, options: Arc::new(Options { domains, relay, per_hour }) })
    }

    /// Reads the flags, and the one variable that holds a password.
    pub(super) fn for_dev(flags: &MailFlags, mut environment: Vec<(String, String)>) -> Result<Self, ConfigError> {
        environment.retain(|(name, _)| *name == options::GATEWAY_MAIL_RELAY.variable());
        let layers = Layers::gather(None, &environment, flags.given())?;
        layers.optional(&options::GATEWAY_SMTP_LISTEN, super::dev::loopback)?;
        MailConfig::load(&layers, Domains::unrestricted())
    }

    /// Fails if other machines would send their tokens in plain text to a gateway that has no other certificate.
    pub(super) fn require_tls_or_loopback(&self) -> Result<(), ConfigError> {
        let Some(listen) = self.listen.as_ref().filter(|_| self.tls.is_none()) else { return Ok(()) };
        let remedy = "set gateway.smtp_tls_cert and gateway.smtp_tls_key";
        tls::require_loopback_for_plain_text(listen, &options::GATEWAY_SMTP_LISTEN, &options::GATEWAY_INSECURE, remedy)
    }
}

fn count(text: &str) -> Result<u32, Rule> {
    text.parse().map_err(|_| format!("a number from 0 to {}", u32::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_dev_allows_all_domains_without_a_list() {
        let gateway = MailConfig::from_layers(&Layers::gather(None, &[], Vec::new()).unwrap()).unwrap();
        let dev = MailConfig::for_dev(&MailFlags::default(), Vec::new()).unwrap();
        assert_eq!([&gateway.options.domains, &dev.options.domains], [&Domains::default(), &Domains::unrestricted()]);
    }

    #[test]
    fn unsafe_and_incomplete_settings_name_the_remedy_and_never_the_password() {
        for (option, value, remedy) in [
            (&options::GATEWAY_MAIL_RELAY, "smtp://relay.test", "mail_domains"),
            (&options::GATEWAY_MAIL_RELAY, "smtp://ada:opensesame@relay.test", "tls=required"),
            (&options::GATEWAY_SMTP_TLS_CERT, "smtp.crt", "smtp_tls_key"),
            (&options::GATEWAY_SMTP_LISTEN, "0.0.0.0:2525", "smtp_tls_cert"),
            (&options::GATEWAY_MAIL_DOMAINS, "@a.test", "DOMAIN=PROJECT"),
        ] {
            let layers = Layers::gather(None, &[], vec![(option, value.to_owned())]).unwrap();
            let loaded = MailConfig::from_layers(&layers).and_then(|config| config.require_tls_or_loopback());
            let error = loaded.unwrap_err().to_string();
            assert!(error.contains(remedy) && !error.contains("opensesame"), "{error}");
        }
    }
}
