//! Kills the gateway and the room's leader right after a mail was accepted.

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use conclave_proto::v1::{CreateMailboxRequest, ReceiveItemsRequest};
use conclave_tests::claims::within;
use conclave_tests::cluster::{Cluster, free_address};
use conclave_tests::web::Web;
use conclave_workload::patience::eventually;
use serde_json::Value;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;

const ADDRESS: &str = "inbox@rooms.test";

#[tokio::test]
async fn accepted_mail_outlives_its_gateway_and_its_leader() -> Result<()> {
    within(Box::pin(run())).await
}

async fn run() -> Result<()> {
    let smtp = free_address()?;
    let settings = [("CONCLAVE_GATEWAY_SMTP_LISTEN", smtp.as_str()), ("CONCLAVE_GATEWAY_MAIL_DOMAINS", "rooms.test")];
    let mut cluster = Cluster::start_with(3, 1, &settings).await?;
    let client = cluster.client_with_room("ada", "lab").await?.with_request_ids();
    let web = Web::new(&cluster.address(), &cluster.token("ada").await?);
    let (parent, address, queue) = ("rooms/lab".into(), ADDRESS.into(), "inbox".into());
    let mailbox = CreateMailboxRequest { parent, address, queue, public: true, ..Default::default() };
    eventually("the mailbox", || async { Ok(client.call(mailbox.clone()).await?) }).await?;

    // The second mail is uploaded in several parts.
    let letters = [1, 100_000].map(|lines| format!("From: a@far.test\r\n\r\n{}", "a line of text\r\n".repeat(lines)));
    let leader = cluster.leader_of("lab").await?;
    for letter in &letters {
        post(&smtp, letter).await?;
    }
    cluster.restart_gateway()?;
    cluster.kill_host(leader)?;

    let inbox = ReceiveItemsRequest { parent: "rooms/lab/queues/inbox".into(), max_items: 9, ..Default::default() };
    let items = eventually("a new leader", || async { Ok(client.call(inbox.clone()).await?) }).await?.deliveries;
    assert_eq!(items.len(), letters.len());
    for (item, letter) in items.iter().zip(&letters) {
        let body: Value = serde_json::from_slice(&item.body)?;
        let path = format!("/v1/rooms/lab/files/{}", body["file"].as_str().context("the item names no file")?);
        let stored = web.send(web.request("GET", &path), Bytes::new()).await?.text;
        ensure!(stored.ends_with(letter.as_str()), "the stored mail differs: {stored:.300}");
    }
    Ok(())
}

/// Returns as soon as the gateway has answered the mail with 250.
async fn post(smtp: &str, letter: &str) -> Result<()> {
    let mut stream = BufReader::new(TcpStream::connect(smtp).await?);
    let (recipient, content) = (format!("RCPT TO:<{ADDRESS}>\r\n"), format!("{letter}.\r\n"));
    for (text, code) in [
        ("", "220"),
        ("HELO client.test\r\n", "250"),
        ("MAIL FROM:<a@far.test>\r\n", "250"),
        (recipient.as_str(), "250"),
        ("DATA\r\n", "354"),
        (content.as_str(), "250"),
    ] {
        stream.write_all(text.as_bytes()).await?;
        let mut reply = String::new();
        stream.read_line(&mut reply).await?;
        ensure!(reply.starts_with(code), "{text:.40} was answered with {reply:?}");
    }
    Ok(())
}
