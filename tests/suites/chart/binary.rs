//! Checks the settings in the manifests against the options of the binary.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use conclave_tests::checkout::root;
use conclave_tests::cluster::{CLUSTER_TOKEN, binary};
use conclave_tls::Authority;
use serde_json::Value;

use crate::chart::kit::{CASES, GENERATED, golden, kit, output, values};
use crate::chart::manifest::{environment, named, role, write_secret};

/// Options of the binary that the chart never sets. Instead of `cluster.token`, the chart passes the token as a file.
/// The URL of the relay has a password, and comes from a Secret.
const NOT_USED: [&str; 2] = ["cluster.token", "gateway.mail_relay"];

/// Options that only the Docker back end reads.
const DOCKER_ONLY: [&str; 5] = [
    "containers.capabilities",
    "containers.socket",
    "containers.folder",
    "containers.processes",
    "containers.packet_filter",
];

/// Options that come with their keys from a Secret, through `gateways.extraEnvFrom`.
const FROM_SECRET: [&str; 3] = ["gateway.openai_", "gateway.anthropic_", "gateway.livekit_"];

/// Returns all options of the binary, such as `host.listen`, from the sample configuration. Another test checks that
/// the sample is complete.
fn options() -> Result<BTreeSet<String>> {
    let sample = fs::read_to_string(root().join("deploy/conclave.toml"))?;
    let (mut section, mut options) = ("", BTreeSet::new());
    for line in sample.lines() {
        if let Some(name) = line.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')) {
            section = name;
        } else if let Some((name, _)) = line.strip_prefix('#').and_then(|rest| rest.split_once(" = "))
            && !name.contains(' ')
        {
            options.insert(format!("{section}.{name}"));
        }
    }
    Ok(options)
}

#[test]
fn chart_sets_no_unknown_option_and_can_set_every_option_that_it_needs() -> Result<()> {
    let Some(kit) = kit("chart_sets_no_unknown_option_and_can_set_every_option_that_it_needs") else { return Ok(()) };
    let mut set = BTreeSet::new();
    let containers = kit.manifests(&["--values", &values("containers")])?;
    let cases = [kit.read(&golden("everything"))?, kit.read(&golden("tls-secrets"))?, containers];
    let roles = ["host", "gateway", "worker", "tables"];
    for (manifests, name) in cases.iter().flat_map(|case| roles.map(|name| (case, name))) {
        let (container, pod) = role(manifests, name)?;
        for (variable, _) in environment(container, &pod)? {
            if let Some((section, option)) = variable.strip_prefix("CONCLAVE_").and_then(|rest| rest.split_once('_')) {
                set.insert(format!("{section}.{option}").to_lowercase());
            }
        }
    }
    let mut options = options()?;
    options.retain(|option| !FROM_SECRET.iter().any(|start| option.starts_with(start)));
    for option in NOT_USED.into_iter().chain(DOCKER_ONLY) {
        ensure!(options.remove(option), "{option} is no option any more");
    }
    let unknown: Vec<_> = set.difference(&options).collect();
    ensure!(unknown.is_empty(), "the binary has no {unknown:?}");
    let missing: Vec<_> = options.difference(&set).collect();
    ensure!(missing.is_empty(), "add {missing:?} to `config` in values.schema.json and in ci/everything.yaml");
    Ok(())
}

#[test]
fn the_binary_accepts_the_settings_in_the_manifests() -> Result<()> {
    let Some(kit) = kit("the_binary_accepts_the_settings_in_the_manifests") else { return Ok(()) };
    let folder = tempfile::tempdir()?;
    let token = folder.path().join("token");
    fs::write(&token, CLUSTER_TOKEN)?;
    let listener = std::net::TcpListener::bind("127.0.0.1:0")?;
    let taken = listener.local_addr()?;
    let [listen, probe_listen] = ["listen", "probe-listen"].map(|flag| format!("--{flag}={taken}"));
    for case in CASES.into_iter().chain([GENERATED]) {
        let manifests = kit.manifests(&["--values", &values(case)])?;
        // Give each process a flag that makes it fail, but only after it has accepted its settings. The host gets a
        // data folder that it cannot open, and the others get an address that they cannot bind. If a process fails for
        // that planned reason, its settings were valid.
        for (name, flags, stopped_by) in [
            ("host", ["--listen=127.0.0.1:0", "--data=/dev/null/data"], "/dev/null/data"),
            ("gateway", [listen.as_str(), "--log=info"], "Choose another --listen"),
            ("worker", [probe_listen.as_str(), "--log=info"], "Choose another --probe-listen"),
            ("tables", ["--tables-program=/dev/null/engine", "--log=info"], "/dev/null/engine does not exist"),
        ] {
            let (container, pod) = role(&manifests, name)?;
            let mounts = folder.path().join(case).join(name);
            write_certificates(&manifests, &pod, &mounts)?;
            let mut command = Command::new(binary()?);
            command.arg(name).args(flags).env_clear();
            for (variable, value) in environment(container, &pod)? {
                match value.strip_prefix("/etc/conclave-tls/") {
                    Some(file) => command.env(variable, mounts.join(file)),
                    None if variable.ends_with("_PROBE_LISTEN") => command.env(variable, "127.0.0.1:0"),
                    None if variable.ends_with("_NEXT_TOKEN_FILE") => command.env(variable, &token),
                    None => command.env(variable, value),
                };
            }
            command.env("CONCLAVE_CLUSTER_TOKEN_FILE", &token);
            // These stand for the object store's Secret. The process ends before it makes a request.
            command.envs([("AWS_ACCESS_KEY_ID", "test"), ("AWS_SECRET_ACCESS_KEY", "test")]);
            command.env("AWS_ENDPOINT", format!("https://{taken}"));
            let complaint = output(&mut command).err().context("it ran")?.to_string();
            ensure!(complaint.contains(stopped_by), "{case}: {name} says: {complaint}");
        }
    }
    Ok(())
}

/// Writes the files that `pod` would find in `/etc/conclave-tls` to `mounts`. Uses the certificates that the chart has
/// generated, and issues a certificate where the manifests have none.
fn write_certificates(manifests: &[Value], pod: &str, mounts: &Path) -> Result<()> {
    let authority = Authority::new("chart test")?;
    let service = pod.replace("-host-0", "-hosts");
    let issued = authority.issue(&[format!("{pod}.{service}").as_str()])?;
    let node = if pod.contains("-host-") { pod } else { "conclave-gateway-node" };
    for (mount, owner) in [("nodes", node), ("clients", "conclave-gateway"), ("client-ca", "conclave-gateway")] {
        let folder = mounts.join(mount);
        fs::create_dir_all(&folder)?;
        if let Ok(secret) = named(manifests, "Secret", &format!("{owner}-generated-tls")) {
            write_secret(secret, &folder)?;
        } else {
            fs::write(folder.join("ca.crt"), authority.certificate_pem())?;
            fs::write(folder.join("tls.crt"), &issued.certificate_pem)?;
            fs::write(folder.join("tls.key"), &issued.key_pem)?;
        }
    }
    Ok(())
}
