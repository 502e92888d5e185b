//! Runs the tests in `tests/mail`, which use Python's own SMTP client and play the relay.

mod failures;

use std::fs;
use std::process::Stdio;

use anyhow::{Result, ensure};
use conclave_proto::v1::ListMailboxesRequest;
use conclave_tests::checkout;
use conclave_tests::claims::within;
use conclave_tests::cluster::{CLUSTER_TOKEN, Cluster, binary, free_address};
use conclave_tests::worker::Worker;
use conclave_tls::Authority;
use conclave_workload::patience::eventually;
use tokio::process::Command;

#[tokio::test]
async fn mail_reaches_queues_and_the_relay_and_bad_mail_is_refused() -> Result<()> {
    within(Box::pin(run())).await
}

async fn run() -> Result<()> {
    let folder = tempfile::tempdir()?;
    let [ca, cert, key] = ["ca.crt", "tls.crt", "tls.key"].map(|name| folder.path().join(name).display().to_string());
    let authority = Authority::new("mail test")?;
    let issued = authority.issue(&["127.0.0.1"])?;
    fs::write(&ca, authority.certificate_pem())?;
    fs::write(&cert, &issued.certificate_pem)?;
    fs::write(&key, &issued.key_pem)?;
    let (smtp, relay) = (free_address()?, format!("smtp://operator:dummy@{}?tls=required", free_address()?));
    let settings = [
        ("CONCLAVE_GATEWAY_SMTP_LISTEN", smtp.as_str()),
        ("CONCLAVE_GATEWAY_SMTP_TLS_CERT", cert.as_str()),
        ("CONCLAVE_GATEWAY_SMTP_TLS_KEY", key.as_str()),
        ("CONCLAVE_GATEWAY_MAIL_DOMAINS", "rooms.test,shop.test=shop"),
        ("CONCLAVE_GATEWAY_MAIL_RELAY", relay.as_str()),
        ("CONCLAVE_GATEWAY_MAIL_PER_HOUR", "100"),
        ("SSL_CERT_FILE", ca.as_str()),
    ];
    let mut cluster = Cluster::start_with(1, 1, &settings).await?;
    let client = cluster.client_with_room("ada", "lab").await?;
    let _worker = Worker::start_and_wait(&cluster, &[]).await?;
    let list = ListMailboxesRequest { parent: "rooms/-".into(), ..Default::default() };
    eventually("the feature level", || async { Ok(client.call(list.clone()).await?) }).await?;

    let mut python = Command::new("python3");
    python.arg("-B").arg(checkout::root().join("tests/mail/test_mail.py"));
    python.env_clear().envs(std::env::var_os("PATH").map(|path| ("PATH", path))).envs(settings);
    python.env("CONCLAVE_BIN", binary()?).env("CONCLAVE_ADDRESS", cluster.address());
    python.env("HOSTS", cluster.host_address(0)).env("CLUSTER_TOKEN", CLUSTER_TOKEN);
    let output = python.stdin(Stdio::null()).kill_on_drop(true).output().await?;
    ensure!(output.status.success(), "{}\n{}", String::from_utf8_lossy(&output.stderr), cluster.last_lines(10));
    let crashes = [cluster.ended()?, cluster.panics()].concat();
    ensure!(crashes.is_empty(), "nodes crashed: {crashes:?}");
    Ok(())
}
