//! Defines the options for TLS. Also defines the option for the probe port, a plain-text port for health checks that
//! cannot use TLS.

use super::{Kind, Section, Spec};

pub static CLUSTER_NODE_TLS_CERT: Spec = Spec {
    section: Section::Cluster,
    name: "node_tls_cert",
    flag: "node-tls-cert",
    value_name: "FILE",
    kind: Kind::Text,
    meaning: "PEM file with this node's certificate chain, for mutual TLS on the hosts' internal port. Each node has \
              its own; a host's must name its advertised address. TLS files are reloaded when they change.",
    default: None,
    example: "/etc/conclave/node/tls.crt",
    since: "0.2.0",
};

pub static CLUSTER_NODE_TLS_KEY: Spec = Spec {
    section: Section::Cluster,
    name: "node_tls_key",
    flag: "node-tls-key",
    value_name: "FILE",
    kind: Kind::Text,
    meaning: "PEM file with the unencrypted private key of node_tls_cert.",
    default: None,
    example: "/etc/conclave/node/tls.key",
    since: "0.2.0",
};

pub static CLUSTER_NODE_TLS_CA: Spec = Spec {
    section: Section::Cluster,
    name: "node_tls_ca",
    flag: "node-tls-ca",
    value_name: "FILE",
    kind: Kind::Text,
    meaning: "PEM file with one or more CA certificates that sign the certificates of all nodes and operators.",
    default: None,
    example: "/etc/conclave/node/ca.crt",
    since: "0.2.0",
};

pub static CLUSTER_NODE_TLS_MODE: Spec = Spec {
    section: Section::Cluster,
    name: "node_tls_mode",
    flag: "node-tls-mode",
    value_name: "MODE",
    kind: Kind::Text,
    meaning: "Use of TLS by a node that has node_tls_cert: accept (serves TLS and plain text, dials plain text), \
              prefer (serves both, dials TLS) or require (only TLS). A running cluster moves to TLS in this order.",
    default: Some("require"),
    example: "require",
    since: "0.2.0",
};

pub static HOST_PROBE_LISTEN: Spec = Spec {
    section: Section::Host,
    name: "probe_listen",
    flag: "probe-listen",
    value_name: "HOST:PORT",
    kind: Kind::Text,
    meaning: "Address of a second, plain-text port that serves only gRPC health, /ready and /metrics: host:port.",
    default: None,
    example: "0.0.0.0:7101",
    since: "0.2.0",
};

pub static GATEWAY_TLS_CERT: Spec = Spec {
    section: Section::Gateway,
    name: "tls_cert",
    flag: "tls-cert",
    value_name: "FILE",
    kind: Kind::Text,
    meaning: "PEM file with the certificate chain that the gateway presents to clients. TLS files are reloaded when \
              they change.",
    default: None,
    example: "/etc/conclave/gateway/tls.crt",
    since: "0.2.0",
};

pub static GATEWAY_TLS_KEY: Spec = Spec {
    section: Section::Gateway,
    name: "tls_key",
    flag: "tls-key",
    value_name: "FILE",
    kind: Kind::Text,
    meaning: "PEM file with the unencrypted private key of tls_cert.",
    default: None,
    example: "/etc/conclave/gateway/tls.key",
    since: "0.2.0",
};

pub static GATEWAY_TLS_CLIENT_CA: Spec = Spec {
    section: Section::Gateway,
    name: "tls_client_ca",
    flag: "tls-client-ca",
    value_name: "FILE",
    kind: Kind::Text,
    meaning: "PEM file with one or more CA certificates. If set, a TLS client must present a certificate that one of \
              them has signed, in addition to its token.",
    default: None,
    example: "/etc/conclave/gateway/client-ca.crt",
    since: "0.2.0",
};

pub static GATEWAY_TLS_ACCEPT_PLAIN: Spec = Spec {
    section: Section::Gateway,
    name: "tls_accept_plain",
    flag: "tls-accept-plain",
    value_name: "BOOL",
    kind: Kind::Boolean,
    meaning: "Also serves plain text on the TLS port, while clients move to TLS. A plain-text client needs no \
              certificate.",
    default: Some("false"),
    example: "false",
    since: "0.2.0",
};

pub static GATEWAY_PROBE_LISTEN: Spec = Spec {
    section: Section::Gateway,
    name: "probe_listen",
    flag: "probe-listen",
    value_name: "HOST:PORT",
    kind: Kind::Text,
    meaning: "Address of a second, plain-text port that serves only gRPC health and, if enabled, /metrics: \
              host:port.",
    default: None,
    example: "0.0.0.0:7081",
    since: "0.2.0",
};
