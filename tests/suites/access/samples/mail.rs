//! Sample requests of `MailboxService`.

use anyhow::{Context, Result};
use conclave_client::Client;
use conclave_proto::methods::Scope;
use conclave_proto::v1::*;

use super::{Sample, sample};
use crate::access::fixture::PROJECT_ID;

pub(super) async fn samples(client: &Client, room: &str) -> Result<Vec<Sample>> {
    let create = |name: &str| {
        let address = format!("{name}.{}@rooms.test", room.replace('/', "."));
        request!(CreateMailboxRequest { parent: room, address: address, queue: PROJECT_ID })
    };
    let mailbox = client.call(create("old")).await?.mailbox.context("no mailbox")?;
    let name = &mailbox.name;
    let send = request!(SendMailRequest { name: name, recipients: vec![mailbox.address.clone()] });
    Ok(vec![
        sample(create("new")),
        sample(request!(ListMailboxesRequest { parent: room })).not_needing_existing_room(),
        sample(request!(GetMailboxRequest { name: name })).naming_record(),
        sample(request!(UpdateMailboxRequest { name: name })).naming_record(),
        sample(request!(DeleteMailboxRequest { name: name })).naming_record(),
        sample(request!(ListSentMailRequest { parent: name })).naming_record(),
        sample(send).needing(Scope::QueuesSend).naming_record(),
    ])
}
