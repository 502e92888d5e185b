//! Tests that neither a secret's value nor a key leaks into anything that a cluster stores or shows.

use std::collections::BTreeSet;
use std::io::Write;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use conclave_tests::cluster::Cluster;
use conclave_workload::patience::eventually;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::secrets::shell::Shell;

// Marker strings that the test searches for in files. They contain no repetition, so compression leaves them unchanged
// and the search also finds them in compressed files.
const SECRET_MARKER: &str = "q7Zk2VxN9bTw4LmC8yHs1RdG6pJf3UaE";
const STATE_MARKER: &str = "W5nB0tKc7XgM2vQy9DhL4sFz8jPr1eYu";
const MESSAGE_MARKER: &str = "h3Ai6OwT1kSx8NbV5mZq0GdR7yCl2fJp";

const HOSTS: [usize; 3] = [0, 1, 2];
const ENVIRONMENT: [(&str, &str); 3] =
    [("CONCLAVE_HOST_LOG", "debug"), ("CONCLAVE_GATEWAY_LOG", "debug"), ("CONCLAVE_GATEWAY_METRICS", "true")];
/// File names, and the commands whose output is saved in those files.
const VIEWS: [(&str, &str); 4] = [
    (
        "watch",
        "rooms watch lab --after-revision 0 --until-live --topic documents --topic messages --topic queues \
         --topic state --topic participants",
    ),
    ("state", "room state list lab"),
    ("history", "room state history lab"),
    ("messages", "room messaging follow lab --until-live"),
];
/// Number of trailing hexadecimal digits that are secret in every API key, room key and invite.
const SECRET_DIGITS: usize = 36;
/// Minimum length of a search pattern. A shorter pattern could match by chance.
const MIN_PATTERN_BYTES: usize = 8;

#[tokio::test]
async fn secret_survives_a_restart_and_appears_in_no_file_log_metric_or_event() -> Result<()> {
    let mut cluster = Cluster::start_with(HOSTS.len(), 1, &ENVIRONMENT).await?;
    let operator = Shell::with_cluster_token(&cluster).await?;
    let api_key = operator.run_until_success("keys create").await?;
    let owner = operator.with("CONCLAVE_TOKEN", &api_key);
    owner.run_until_success("rooms create lab").await?;
    owner.run_until_success(&format!("room secrets put lab password {SECRET_MARKER}")).await?;
    owner.run(&format!("room state put lab control {STATE_MARKER}"))?;
    owner.run(&format!("room messaging post lab --text {MESSAGE_MARKER}"))?;
    let invite = owner.run("room keys create lab --name bot --scope secrets.read=password --invite")?;
    let room_key = owner.run(&format!("room keys redeem {invite}"))?;

    let admin = operator.with("CONCLAVE_TOKEN", &cluster.token("admin").await?);
    assert_eq!(admin.refusal("room secrets get lab password")?, "SCOPE_MISSING");
    assert_eq!(admin.refusal("room keys create lab --name admin --scope secrets")?, "SCOPE_MISSING");

    save_command_output_and_metrics(&cluster, &owner, "before").await?;
    cluster.kill_hosts(&HOSTS)?;
    HOSTS.into_iter().try_for_each(|host| cluster.start_host(host))?;
    let bot = operator.with("CONCLAVE_TOKEN", &room_key);
    assert_eq!(bot.run_until_success("room secrets get lab password").await?, SECRET_MARKER);
    save_command_output_and_metrics(&cluster, &owner, "after").await?;
    // Kill the hosts before searching their folders, because a running host could delete a file during the search.
    cluster.kill_hosts(&HOSTS)?;

    let folder = cluster.folder();
    let with_state = folder_entries_containing_patterns(folder, &encodings(STATE_MARKER.as_bytes()))?;
    assert!(["host-0", "host-1", "host-2"].iter().any(|data| with_state.contains(*data)), "{with_state:?}");
    assert!(["after-watch", "after-state", "after-history"].iter().all(|view| with_state.contains(*view)));
    assert!(
        folder_entries_containing_patterns(folder, &encodings(MESSAGE_MARKER.as_bytes()))?.contains("after-messages")
    );
    assert!(cluster.host_log(0).contains("DEBUG"));

    assert_eq!(folder_entries_containing_patterns(folder, &encodings(SECRET_MARKER.as_bytes()))?, BTreeSet::new());
    for (kind, key) in [("API key", api_key), ("invite", invite), ("room key", room_key)] {
        assert_eq!(folder_entries_containing_patterns(folder, &encodings_of_key(&key)?)?, BTreeSet::new(), "{kind}");
    }
    Ok(())
}

/// Saves the output of each command in [`VIEWS`], and the metrics of all nodes. The files go into the cluster's folder,
/// beside the data folders and the logs.
async fn save_command_output_and_metrics(cluster: &Cluster, owner: &Shell, moment: &str) -> Result<()> {
    let save = |name: &str, text: String| std::fs::write(cluster.folder().join(format!("{moment}-{name}")), text);
    for (name, command) in VIEWS {
        save(name, owner.run_until_success(&format!("{command} --output json")).await?)?;
    }
    let gateway = cluster.address().replace("http://", "");
    for (node, address) in HOSTS.map(|host| cluster.host_address(host)).into_iter().chain([&*gateway]).enumerate() {
        save(&format!("metrics-{node}"), eventually("metrics", || metrics(address)).await?)?;
    }
    Ok(())
}

async fn metrics(address: &str) -> Result<String> {
    let mut stream = TcpStream::connect(address).await?;
    stream.write_all(format!("GET /metrics HTTP/1.0\r\nhost: {address}\r\n\r\n").as_bytes()).await?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await?;
    ensure!(answer.contains("# TYPE conclave_"), "{address} serves no metrics: {answer}");
    Ok(answer)
}

/// Returns search patterns that find `bytes` in raw, hexadecimal, `Debug` and base64 form. Base64 needs three patterns,
/// because the encoding depends on the offset (modulo 3) of the bytes inside a longer value.
fn encodings(bytes: &[u8]) -> Vec<Vec<u8>> {
    let hex: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
    let debug = format!("{bytes:?}").replace(['[', ']'], "");
    let base64 = (0..3).map(|skipped| STANDARD.encode(bytes[skipped..].as_chunks::<3>().0.as_flattened()));
    let texts = [hex.to_uppercase(), hex, debug].into_iter().chain(base64).map(String::into_bytes);
    // Split the raw bytes at newlines and NUL bytes, because a grep pattern cannot contain a line end.
    let raw = bytes.split(|byte| matches!(byte, b'\n' | 0)).filter(|part| part.len() >= MIN_PATTERN_BYTES);
    texts.chain(raw.map(<[u8]>::to_vec)).collect()
}

/// Returns grep patterns that find a key's secret part in several encodings. They cover both the hex digits and the
/// bytes that the digits stand for.
fn encodings_of_key(key: &str) -> Result<Vec<Vec<u8>>> {
    let digits = &key[key.len() - SECRET_DIGITS..];
    let bytes = (0..SECRET_DIGITS).step_by(2).map(|at| u8::from_str_radix(&digits[at..at + 2], 16));
    Ok([encodings(digits.as_bytes()), encodings(&bytes.collect::<Result<Vec<u8>, _>>()?)].concat())
}

/// Returns the names of the files and folders in `folder` that contain one of the patterns. Uses grep, because a search
/// in unoptimised test code is too slow for the preallocated files of the Raft log.
fn folder_entries_containing_patterns(folder: &Path, patterns: &[Vec<u8>]) -> Result<BTreeSet<String>> {
    let mut file = tempfile::NamedTempFile::new()?;
    file.write_all(&patterns.join(&b'\n'))?;
    let mut grep = Command::new("grep");
    grep.args(["--recursive", "--files-with-matches", "--fixed-strings", "--file"]).arg(file.path()).arg(".");
    let output = grep.current_dir(folder).env("LC_ALL", "C").output().context("start grep")?;
    // Status 1 means that no file matches.
    ensure!(matches!(output.status.code(), Some(0 | 1)), "grep: {}", String::from_utf8_lossy(&output.stderr));
    let paths = String::from_utf8(output.stdout)?;
    Ok(paths.lines().filter_map(|path| path.split('/').nth(1)).map(str::to_owned).collect())
}
