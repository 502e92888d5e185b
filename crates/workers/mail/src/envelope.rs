//! Decides who may write to whom.
//!
//! | recipient | takes mail from |
//! | --- | --- |
//! | a public mailbox | any sender |
//! | another mailbox | a sender that [may use](Sender::may_use) that mailbox |
//! | an address outside the cluster | a sender that writes from a mailbox that it may use |

use std::sync::Arc;

use conclave_auth::Claims;
use conclave_client::ClientError;
use conclave_edge::{Caller, Edge};
use conclave_types::{QueueName, RoomName};

use crate::directory::{Directory, Mailbox};
use crate::reply::{NO_MAILBOX, Reply};
use crate::{Options, address};

/// The number that RFC 5321 requires of a server. One commit can hold a write for each.
pub const MAX_RECIPIENTS: usize = 100;

/// The name of a mail in quotas and in the audit.
pub const OPERATION: &str = "mail";

#[derive(Clone)]
pub enum Sender {
    Stranger,
    /// An SMTP client that has signed in.
    Smtp(Arc<Caller>),
    /// A caller of `SendMail`.
    Api(Arc<Claims>),
}

/// The sender of one mail, and the recipients that it may write to.
pub struct Envelope {
    pub edge: Edge,
    pub options: Arc<Options>,
    pub sender: Sender,
    /// The address for bounces; empty in a bounce.
    pub from: String,
    /// The mailbox of `from`, if the sender has proved that it may use it.
    pub origin: Option<Mailbox>,
    /// Each address, which may have a tag, and its mailbox.
    pub local: Vec<(String, Mailbox)>,
    pub remote: Vec<String>,
}

impl Sender {
    /// True if the sender's credential could send an item to the mailbox's queue.
    pub fn may_use(&self, mailbox: &Mailbox) -> bool {
        let is_allowed = match self {
            Sender::Stranger => false,
            Sender::Smtp(caller) => {
                caller.covers(&mailbox.room)
                    && mailbox.queue.parse().is_ok_and(|queue| caller.rights().may_send_to_queue(&queue))
            }
            Sender::Api(claims) => {
                mailbox.room.parse::<RoomName>().is_ok_and(|room| claims.covers_room(&room))
                    && mailbox.queue.parse::<QueueName>().is_ok_and(|queue| claims.may_send_to_queue(&queue))
            }
        };
        is_allowed && self.name_in(&mailbox.project).is_some()
    }

    /// Records a refusal in the audit of the sender's project, or for a stranger in that of the mailbox.
    pub fn denied(&self, edge: &Edge, mailbox: Option<&Mailbox>, reply: Reply) -> Reply {
        let account = match (self, mailbox) {
            (Sender::Smtp(caller), _) => edge.account_of(caller, ""),
            (Sender::Api(claims), _) => edge.account(claims.project.as_str(), "", claims.participant.as_str()),
            (Sender::Stranger, Some(mailbox)) => edge.account(&mailbox.project, "", ""),
            (Sender::Stranger, None) => return reply,
        };
        let own =
            mailbox.filter(|mailbox| matches!(self, Sender::Stranger) || self.name_in(&mailbox.project).is_some());
        account.denied(
            OPERATION,
            &own.map(|mailbox| mailbox.clone().into_message().name).unwrap_or_default(),
            &reply.text,
        );
        reply
    }

    /// Returns the sender's participant name, if its credential belongs to `project`.
    pub fn name_in(&self, project: &str) -> Option<&str> {
        match self {
            Sender::Smtp(caller) if caller.project == project => Some(caller.name.as_str()),
            Sender::Api(claims) if claims.project.as_str() == project => Some(claims.participant.as_str()),
            _ => None,
        }
    }
}

impl Envelope {
    pub async fn open(edge: Edge, options: Arc<Options>, sender: Sender, from: &str) -> Result<Envelope, Reply> {
        if !from.is_empty() && !address::is_valid(from) {
            return Err(Reply::new(553, "5.1.7 the sender must have the form NAME@DOMAIN"));
        }
        // A stranger may name any sender, because forwarded mail comes back with the cluster's own addresses.
        let origin = if matches!(sender, Sender::Stranger) { None } else { find(&edge, &options, from).await? };
        // A caller of the API always names a mailbox, which may have lost its room or its domain.
        if !origin.as_ref().map_or(!matches!(sender, Sender::Api(_)), |mailbox| sender.may_use(mailbox)) {
            let reply = Reply::new(550, "5.7.1 sending from a mailbox needs queues.send for its queue, in its room");
            return Err(sender.denied(&edge, origin.as_ref(), reply));
        }
        Ok(Envelope { edge, options, sender, from: from.to_owned(), origin, local: Vec::new(), remote: Vec::new() })
    }

    pub fn recipients(&self) -> Vec<&str> {
        self.remote.iter().chain(self.local.iter().map(|(to, _)| to)).map(String::as_str).collect()
    }

    pub async fn add_recipient(&mut self, to: &str) -> Result<(), Reply> {
        if !address::is_valid(to) {
            return Err(Reply::new(553, "5.1.3 a recipient must have the form NAME@DOMAIN"));
        }
        if self.recipients().iter().any(|known| known.eq_ignore_ascii_case(to)) {
            return Ok(());
        }
        if self.recipients().len() >= MAX_RECIPIENTS {
            return Err(Reply::new(452, "4.5.3 a mail has at most 100 recipients; send another to the rest"));
        }
        let mut found = find(&self.edge, &self.options, to).await?.map(|mailbox| (mailbox.address.clone(), mailbox));
        for base in address::untagged(to) {
            if found.is_none() {
                found = find(&self.edge, &self.options, &base).await?.map(|mailbox| (to.to_owned(), mailbox));
            }
        }
        let denied =
            |mailbox: Option<&Mailbox>, text| Err(self.sender.denied(&self.edge, mailbox, Reply::new(550, text)));
        match found {
            Some((to, mailbox)) if mailbox.public || self.sender.may_use(&mailbox) => self.local.push((to, mailbox)),
            Some((_, mailbox)) => {
                return denied(Some(&mailbox), "5.7.1 the mailbox is private: sign in with a token of its room");
            }
            // The relay would send such a mail back here.
            None if self.options.domains.contain(to) => return Err(NO_MAILBOX),
            None if self.origin.is_none() => {
                return denied(None, "5.7.1 no such mailbox; to relay, sign in and send from your own mailbox");
            }
            None if self.options.relay.is_none() => {
                return Err(Reply::new(550, "5.3.5 no such mailbox, and the operator has not set gateway.mail_relay"));
            }
            None => self.remote.push(to.to_owned()),
        }
        Ok(())
    }
}

async fn find(edge: &Edge, options: &Options, address: &str) -> Result<Option<Mailbox>, Reply> {
    match find_any(edge, options, address).await? {
        Some(mailbox) if mailbox.paused => Err(Reply::new(450, "4.2.1 the mailbox is paused; try again later")),
        found => Ok(found),
    }
}

/// Returns the mailbox of an address, also a paused one, unless it has lost its room or its domain.
pub async fn find_any(edge: &Edge, options: &Options, address: &str) -> Result<Option<Mailbox>, ClientError> {
    let Some(address) = address::of_mailbox(address) else { return Ok(None) };
    let Some(stored) = Directory::of(edge).get(&address).await? else { return Ok(None) };
    let works = options.domains.keep(&address, &stored.value.project) && stored.value.find_room(edge).await?.is_some();

    Ok(works.then_some(stored.value))
}
