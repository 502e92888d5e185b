//! Options of mailboxes and SMTP.

use super::{Kind, Section, Spec};

pub static GATEWAY_SMTP_LISTEN: Spec = Spec {
    section: Section::Gateway,
    name: "smtp_listen",
    flag: "smtp-listen",
    value_name: "HOST:PORT",
    kind: Kind::Text,
    meaning: "Address on which the gateway takes mail over SMTP. Without it, there is no such port.",
    default: None,
    example: "127.0.0.1:2525",
    since: "0.3.0",
};

pub static GATEWAY_SMTP_TLS_CERT: Spec = Spec {
    section: Section::Gateway,
    name: "smtp_tls_cert",
    flag: "smtp-tls-cert",
    value_name: "FILE",
    kind: Kind::Text,
    meaning: "PEM file with the certificate chain for STARTTLS. Without it, tls_cert applies.",
    default: None,
    example: "/etc/conclave/smtp.crt",
    since: "0.3.0",
};

pub static GATEWAY_SMTP_TLS_KEY: Spec = Spec {
    section: Section::Gateway,
    name: "smtp_tls_key",
    flag: "smtp-tls-key",
    value_name: "FILE",
    kind: Kind::Text,
    meaning: "PEM file with the private key for STARTTLS.",
    default: None,
    example: "/etc/conclave/smtp.key",
    since: "0.3.0",
};

pub static GATEWAY_MAIL_DOMAINS: Spec = Spec {
    section: Section::Gateway,
    name: "mail_domains",
    flag: "mail-domains",
    value_name: "DOMAINS",
    kind: Kind::List,
    meaning: "Domains of mailboxes, each as DOMAIN or DOMAIN=PROJECT. Without any, only conclave dev allows new mailboxes.",
    default: None,
    example: "mail.example.com",
    since: "0.3.0",
};

pub static GATEWAY_MAIL_RELAY: Spec = Spec {
    section: Section::Gateway,
    name: "mail_relay",
    flag: "mail-relay",
    value_name: "URL",
    kind: Kind::Text,
    meaning: "URL of the SMTP server for outgoing mail, with its password. Needs mail_domains.",
    default: None,
    example: "smtps://user:password@smtp.example.com",
    since: "0.3.0",
};

pub static GATEWAY_MAIL_PER_HOUR: Spec = Spec {
    section: Section::Gateway,
    name: "mail_per_hour",
    flag: "mail-per-hour",
    value_name: "NUMBER",
    kind: Kind::Integer,
    meaning: "Maximum number of recipients that one mailbox writes to in an hour; 0 forbids sending.",
    default: Some("1000"),
    example: "1000",
    since: "0.3.0",
};

pub static GATEWAY_MAIL_RELAY_CONNECTIONS: Spec = Spec {
    section: Section::Gateway,
    name: "mail_relay_connections",
    flag: "mail-relay-connections",
    value_name: "NUMBER",
    kind: Kind::Integer,
    meaning: "Maximum number of connections from one gateway to the relay: 1 to 1000.",
    default: Some("32"),
    example: "32",
    since: "0.4.0",
};
