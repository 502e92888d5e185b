//! Carries messages from one meshwork to another, exactly once and in order. Both meshworks must have agreed to a link
//! between them.
//!
//! A commit cannot span two rooms. The sender's commit therefore puts the message into an outbox in the sender's room.
//! Any gateway can then copy the message to the target room, in a second commit. The second commit also updates a
//! record in the target room, which says how far the outbox has been copied. The commit requires that this record is
//! unchanged, so a second attempt to copy the same message fails. A gateway can thus die at any point without losing or
//! duplicating a message.

use conclave_proto::v1::Entry;

use crate::actor::Actor;
use crate::error::{Code, Error, Result};
use crate::limits::MAX_OUTBOX_MESSAGES;
use crate::meshwork::Meshwork;
use crate::names::{self, random_id};
use crate::records::{Message, Outgoing, key};
use crate::room::Stored;
use crate::transaction::Transaction;

/// Opens the meshwork `name`. Fails unless that meshwork and `own` have each requested a link to the other.
pub(crate) async fn open_linked_meshwork(own: &Meshwork, name: &str) -> Result<Meshwork> {
    let not_linked = || {
        let name = names::shorten(name, 64);
        Error::new(Code::NotLinked, format!("there is no link to {name:?}; the owners of both call meshcode_link"))
    };
    let wanted_id = own.read(|board| board.links.get(name).map(|link| link.value.clone())).ok_or_else(not_linked)?;
    let (other, identity) = match Meshwork::open(own.room.sibling(name)).await {
        Err(error) if error.code == Code::MeshworkUnknown => return Err(not_linked()),
        opened => opened?,
    };
    let own_id = own.identity()?.id;
    let wants_us = other.read(|board| board.links.get(own.name()).is_some_and(|link| link.value == own_id));
    if identity.id == wanted_id && wants_us { Ok(other) } else { Err(not_linked()) }
}

/// Adds to `transaction` the writes that send `message` to `agent`. The agent belongs to `target`, another meshwork
/// that is linked to the sender's.
pub(crate) async fn send(
    actor: &Actor,
    target: &Meshwork,
    agent: &str,
    message: &Message,
    transaction: &mut Transaction,
) -> Result<()> {
    let own = &actor.meshwork;
    // The error for an unknown name does not list the people of the other team.
    let agent =
        target.read(|board| board.recipient(agent).or_else(|_| board.agent(agent).map(|_| agent.to_owned())))?;
    target.read(|board| board.check_inbox_has_space(&agent))?;
    let outbox = key::outgoing(format!("{}/", target.identity()?.id));
    if own.room.list(&outbox, true, MAX_OUTBOX_MESSAGES).await?.len() >= MAX_OUTBOX_MESSAGES {
        deliver(own.name(), target).await?;
    }
    let source = own.identity()?.id;
    own.read(|board| {
        board.check_inbox_has_space(&message.to[0])?;
        board.store(message, None, transaction);
        // Each meshwork numbers its messages independently. If this message is a reply, translate `reply_to` to the id
        // that the original message has in the target meshwork.
        let answered = message.reply_to.and_then(|id| board.letter(id)).map(|letter| &letter.envelope);
        let answered = answered.filter(|letter| letter.from.split('/').next() == Some(target.name()));
        let message = Message {
            from: format!("{}/{}", own.name(), actor.agent),
            to: [agent],
            reply_to: answered.and_then(|letter| letter.origin),
            ..message.clone()
        };
        transaction.put_record_referencing_posted_message(&format!("{outbox}{}", random_id()), |offset| Outgoing {
            source,
            offset,
            message,
        });
        Ok(())
    })
}

/// Moves messages from the outbox of the meshwork `source` to the meshwork `target`, if they are addressed to `target`.
pub(crate) async fn deliver(source: &str, target: &Meshwork) -> Result<()> {
    let Some(source_id) = target.read(|board| board.links.get(source).map(|link| link.value.clone())) else {
        return Ok(());
    };
    let source = target.room.sibling(source);
    let outbox = key::outgoing(format!("{}/", target.identity()?.id));
    // List the whole outbox before sorting it by revision. With a partial list, a later message could be copied first,
    // and the target would then skip the earlier message as already received.
    let mut entries: Vec<Entry> = source.list(&outbox, true, usize::MAX).await?;
    entries.sort_unstable_by_key(|entry| entry.revision);
    let received = format!("received/{source_id}");
    for entry in entries {
        let key = format!("{outbox}{}", entry.key);
        // If the message is no longer in the outbox, another gateway has already delivered it.
        let Some(Stored { value, revision, .. }) = source.get::<Outgoing>(&key).await? else { continue };
        if value.source != source_id {
            continue;
        }
        let copy = target.change_board(|board, transaction| {
            if board.counter(&received) < revision {
                board.set_counter(&received, revision, transaction);
                board.store(&value.message, Some(revision.saturating_sub(value.offset)), transaction);
            }
            Ok(())
        });
        copy.await?;
        let mut removal = Transaction::default();
        removal.delete(&key);
        removal.commit(&source).await?;
    }
    Ok(())
}
