//! Implements `conclave mailboxes …`.

use anyhow::{Context, Result};
use conclave_client::Client;
use conclave_proto::v1;
use conclave_types::limits::MAX_PAGE_SIZE;
use serde_json::{Value, json};

use super::access_output::{self, optional, time};
use super::{payload, rooms};
use crate::flags::{ClientFlags, MailboxArgs, MailboxesCommand, Output, SendMailArgs};

const COLUMNS: [&str; 8] =
    ["address", "room", "queue", "public", "annotations", "create_time", "paused", "save_attachments"];
const SENT_COLUMNS: [&str; 6] = ["mail_id", "send_time", "participant", "recipient", "code", "reason"];

pub async fn run(flags: &ClientFlags, command: MailboxesCommand) -> Result<()> {
    let (client, output) = (flags.connect().await?, flags.output);
    let mailbox = match command {
        MailboxesCommand::List { room } => {
            return list(&client, output, room.as_ref().map_or_else(|| "rooms/-".to_owned(), rooms::name)).await;
        }
        MailboxesCommand::Send(arguments) => return send(&client, output, arguments).await,
        MailboxesCommand::Sent { target, limit } => return sent(&client, output, &target, limit).await,
        MailboxesCommand::Delete(target) => {
            client.call(v1::DeleteMailboxRequest { name: name(&target), ..Default::default() }).await?;
            return access_output::one(output, &["address", "deleted"], vec![json!(target.mailbox), json!(true)]);
        }
        MailboxesCommand::Pause(ref target) | MailboxesCommand::Resume(ref target) => {
            let paused = Some(matches!(command, MailboxesCommand::Pause(_)));
            client.call(v1::UpdateMailboxRequest { name: name(target), paused, ..Default::default() }).await?.mailbox
        }
        MailboxesCommand::Get(target) => client.call(v1::GetMailboxRequest { name: name(&target) }).await?.mailbox,
        MailboxesCommand::Create { target, queue, public, save_attachments, annotations } => {
            let (parent, address) = (rooms::name(&target.room), target.mailbox);
            let annotations = annotations.into_iter().collect();
            client
                .call(v1::CreateMailboxRequest {
                    parent,
                    address,
                    queue,
                    public,
                    save_attachments,
                    annotations,
                    ..Default::default()
                })
                .await?
                .mailbox
        }
        MailboxesCommand::Update { target, move_to: new_room, queue, public, save_attachments, annotations } => {
            let (name, annotations) = (name(&target), annotations.into_iter().collect());
            let request = v1::UpdateMailboxRequest {
                name,
                new_room,
                queue,
                public,
                save_attachments,
                annotations,
                update_mask: None,
                ..Default::default()
            };
            client.call(request).await?.mailbox
        }
    };
    access_output::one(output, &COLUMNS, record(mailbox.context("the answer has no mailbox")?))
}

async fn list(client: &Client, output: Output, parent: String) -> Result<()> {
    let request = v1::ListMailboxesRequest { parent, page_size: MAX_PAGE_SIZE, page_token: String::new() };
    let records = client.list_all(request, |page| page.mailboxes.into_iter().map(record).collect()).await?;
    access_output::list(output, &COLUMNS, records)
}

async fn send(client: &Client, output: Output, arguments: SendMailArgs) -> Result<()> {
    let raw = arguments.file.map(|path| payload::read_file(&path).with_context(|| path.display().to_string()));
    let raw = raw.transpose()?;
    anyhow::ensure!(raw.as_ref().is_none_or(|raw| !raw.is_empty()), "the file is empty: give a message with headers");
    let request = v1::SendMailRequest {
        name: name(&arguments.target),
        recipients: arguments.to,
        subject: arguments.subject.unwrap_or_default(),
        text: arguments.text.unwrap_or_default(),
        in_reply_to: arguments.in_reply_to.unwrap_or_default(),
        raw: raw.unwrap_or_default(),
        ..Default::default()
    };
    let mail_id = client.call(request).await?.mail_id;
    access_output::one(output, &["mail_id"], vec![json!(mail_id)])
}

async fn sent(client: &Client, output: Output, target: &MailboxArgs, limit: u32) -> Result<()> {
    let mut request = v1::ListSentMailRequest { parent: name(target), ..Default::default() };
    let mut records: Vec<Vec<Value>> = Vec::new();
    loop {
        request.page_size = (limit - records.len() as u32).min(MAX_PAGE_SIZE);
        let page = client.call(request.clone()).await?;
        for v1::SentMail { mail_id, send_time, participant, recipient, code, reason, .. } in page.sent {
            let (send_time, reason) = (time(send_time), optional(&reason));
            records.push(vec![json!(mail_id), send_time, json!(participant), json!(recipient), json!(code), reason]);
        }
        if page.next_page_token.is_empty() {
            break;
        }
        if records.len() >= limit as usize {
            eprintln!("There may be more than {limit} results: raise --limit to see them.");
            break;
        }
        request.page_token = page.next_page_token;
    }
    access_output::list(output, &SENT_COLUMNS, records)
}

fn name(target: &MailboxArgs) -> String {
    format!("{}/mailboxes/{}", rooms::name(&target.room), target.mailbox)
}

fn record(
    v1::Mailbox { address, room, queue, public, save_attachments, annotations, create_time, paused, .. }: v1::Mailbox,
) -> Vec<Value> {
    vec![
        json!(address),
        json!(room),
        json!(queue),
        json!(public),
        json!(annotations),
        time(create_time),
        json!(paused),
        json!(save_attachments),
    ]
}
