use conclave_tls::Authority;

use super::*;
use crate::config::{GatewayConfig, HostConfig, load_gateway, load_host};
use crate::flags::{GatewayFlags, HostFlags};

/// Environment variables, written as `NAME=value` without the prefix `CONCLAVE_` and separated by spaces.
const NODE_TLS: &str = "CLUSTER_NODE_TLS_CERT=n.pem CLUSTER_NODE_TLS_KEY=n.key CLUSTER_NODE_TLS_CA=ca.pem";
const GATEWAY_TLS: &str = "GATEWAY_TLS_CERT=g.pem GATEWAY_TLS_KEY=g.key";

fn environment(variables: &str) -> Vec<(String, String)> {
    let all = format!("CLUSTER_TOKEN=correct-horse-battery GATEWAY_HOSTS=127.0.0.1:7100 {variables}");
    let pairs = all.split_whitespace().map(|pair| pair.split_once('=').unwrap());
    pairs.map(|(name, value)| (format!("CONCLAVE_{name}"), value.to_owned())).collect()
}

fn host(variables: &str) -> Result<HostConfig, String> {
    load_host(&HostFlags::default(), &environment(variables)).map_err(|error| error.to_string())
}

fn gateway(variables: &str) -> Result<GatewayConfig, String> {
    load_gateway(&GatewayFlags::default(), &environment(variables)).map_err(|error| error.to_string())
}

#[test]
fn error_for_incomplete_tls_options_names_the_missing_option() {
    for (variables, missing) in [
        ("CLUSTER_NODE_TLS_CERT=n.pem", "cluster.node_tls_key"),
        ("CLUSTER_NODE_TLS_CERT=n.pem CLUSTER_NODE_TLS_KEY=n.key", "cluster.node_tls_ca"),
        ("CLUSTER_NODE_TLS_MODE=prefer", "cluster.node_tls_cert"),
        ("GATEWAY_TLS_CERT=g.pem", "gateway.tls_key"),
        ("GATEWAY_TLS_CLIENT_CA=ca.pem", "gateway.tls_cert"),
        ("GATEWAY_TLS_ACCEPT_PLAIN=true", "gateway.tls_cert"),
    ] {
        let error = gateway(variables).unwrap_err();
        assert!(error.starts_with(&format!("{missing} is not set")), "{error}");
    }
    assert!(host("CLUSTER_NODE_TLS_MODE=always").unwrap_err().ends_with("must be accept, prefer or require"));
}

#[test]
fn host_on_a_non_loopback_address_must_either_require_tls_or_set_the_insecure_option() {
    let open = format!("HOST_LISTEN=10.0.0.1:7100 HOST_PROBE_LISTEN=0.0.0.0:7101 {NODE_TLS}");
    assert_eq!(host(&open).unwrap().node_tls.unwrap().mode, NodeTlsMode::Require);
    for mode in ["accept", "prefer"] {
        let moving = format!("{open} CLUSTER_NODE_TLS_MODE={mode}");
        assert!(host(&moving).unwrap_err().contains("set host.insecure"), "{mode}");
        assert!(host(&format!("{moving} HOST_INSECURE=true")).is_ok(), "{mode}");
    }
}

#[test]
fn gateway_with_tls_needs_insecure_only_if_plain_text_leaves_the_machine() {
    let remote = "GATEWAY_HOSTS=10.0.0.1:7100";
    for (variables, needs_insecure) in [
        ("GATEWAY_LISTEN=0.0.0.0:7080".to_owned(), false),
        ("GATEWAY_TLS_ACCEPT_PLAIN=true".to_owned(), false),
        ("GATEWAY_LISTEN=0.0.0.0:7080 GATEWAY_TLS_ACCEPT_PLAIN=true".to_owned(), true),
        (remote.to_owned(), true),
        (format!("{remote} {NODE_TLS} CLUSTER_NODE_TLS_MODE=accept"), true),
        (format!("{remote} {NODE_TLS} CLUSTER_NODE_TLS_MODE=prefer"), false),
    ] {
        let variables = format!("{GATEWAY_TLS} {variables}");
        let refusal = gateway(&variables).err();
        assert_eq!(refusal.is_some(), needs_insecure, "{variables}");
        assert!(refusal.is_none_or(|error| error.contains("set gateway.insecure")), "{variables}");
        assert!(gateway(&format!("{variables} GATEWAY_INSECURE=true")).is_ok(), "{variables}");
    }
}

#[test]
fn unusable_file_is_reported_with_option_path_and_cause() {
    let folder = tempfile::tempdir().unwrap();
    let [cert, key] = ["g.pem", "g.key"].map(|name| folder.path().join(name));
    let authority = Authority::new("test").unwrap();
    std::fs::write(&cert, authority.issue(&["localhost"]).unwrap().certificate_pem).unwrap();
    std::fs::write(&key, authority.issue(&["localhost"]).unwrap().key_pem).unwrap();
    let expected = format!("gateway.tls_key (--tls-key): the key file {} does not match", key.display());
    let error =
        GatewayTlsConfig { cert, key, client_ca: None, plain_text: PlainTextPolicy::Refuse }.load().unwrap_err();
    assert!(error.to_string().starts_with(&expected), "{error}");
}
