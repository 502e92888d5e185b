//! Forwards call frames between the sessions of one room, on the room's leader.
//!
//! ```text
//!  (unknown) ──connect──► connected ──leave──► (unknown): peers get LEFT
//!      │                   │     ▲
//!      │         disconnect│     │connect: peers get RESEND
//!      │                   ▼     │
//!      └─────────────────►  away ──expire, participant left──► (unknown): peers get LOST
//!   addressed under a new leader
//! ```
//!
//! Two sessions become peers when one sends a frame to the other. Frames for a session that is away are dropped.

mod directory;
mod mailbox;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use conclave_proto::status::ApiError;
use conclave_proto::v1::{CallFrame, CallSignal, Toolkit};

use crate::{Address, signal, signal_in_reply};
pub use directory::Directory;
pub use mailbox::{Mailbox, Overrun, StreamNumbers};

/// A session with this many peers cannot make a new leader wait for further unknown addresses.
const MAX_AWAITED_PEERS: usize = 16_384;

/// The memory that a mailbox or a directory may use.
pub trait Allowance: std::fmt::Debug + Send {
    fn set_used(&mut self, bytes: usize);

    fn is_used_up(&self) -> bool;
}

/// Has no limit.
impl Allowance for () {
    fn set_used(&mut self, _: usize) {}

    fn is_used_up(&self) -> bool {
        false
    }
}

#[derive(Debug, Default)]
pub struct Router {
    pub toolkits: Directory,
    members: BTreeMap<Address, Member>,
    /// True while sessions of the previous leader may still arrive.
    is_taking_over: bool,
}

#[derive(Debug, Default)]
struct Member {
    /// `None` while the session is away.
    mailbox: Option<Arc<Mailbox>>,
    /// Number of the session's newest stream; 0 if it has had none on this leader.
    stream: u64,
    peers: BTreeSet<Address>,
}

/// The result of looking for a toolkit.
#[derive(Debug)]
pub enum Lookup {
    Found(Arc<Toolkit>),
    /// The toolkit is registered, but no provider is connected.
    Away,
    Missing,
}

/// Counts of forwarded frames, for metrics.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Traffic {
    pub opened: u64,
    pub failed: u64,
    pub data_bytes: u64,
    pub dropped: u64,
}

impl Router {
    /// Returns the router of a new leader, which waits for unknown sessions until [`Router::finish_takeover`].
    pub fn taking_over() -> Self {
        Router { is_taking_over: true, ..Default::default() }
    }

    /// Gives up on the sessions that have not arrived from the previous leader.
    pub fn finish_takeover(&mut self) {
        self.is_taking_over = false;
        let awaited = self.members.iter().filter(|(_, member)| member.stream == 0);
        for address in awaited.map(|(address, _)| *address).collect::<Vec<_>>() {
            self.remove(address, CallSignal::Lost);
        }
    }

    /// Delivers a session's frames to `mailbox` from now on, unless the session has a newer stream.
    pub fn connect(&mut self, mailbox: &Arc<Mailbox>) {
        let member = self.members.entry(mailbox.address).or_default();
        if member.stream >= mailbox.stream {
            return;
        }
        member.stream = mailbox.stream;
        member.mailbox = Some(mailbox.clone());
        for peer in self.members[&mailbox.address].peers.iter().filter_map(|peer| self.mailbox(*peer)) {
            peer.notify(signal(CallSignal::Resend, mailbox.address));
        }
    }

    /// Marks a session as away because its stream broke. Returns the arguments for [`Router::expire`].
    pub fn disconnect(&mut self, mailbox: &Mailbox) -> Option<(Address, u64)> {
        self.member_of(mailbox)?.mailbox = None;
        Some((mailbox.address, mailbox.stream))
    }

    /// Removes a session that has not connected again since `stream` broke.
    pub fn expire(&mut self, address: Address, stream: u64) {
        if self.members.get(&address).is_some_and(|member| member.stream == stream) {
            self.remove(address, CallSignal::Lost);
        }
    }

    /// Removes a session that was closed.
    pub fn leave(&mut self, mailbox: &Mailbox) {
        if self.member_of(mailbox).is_some() {
            self.remove(mailbox.address, CallSignal::Left);
        }
    }

    /// Removes the toolkits of a session whose participant has left. Also removes the session if it is away.
    pub fn participant_left(&mut self, address: Address) {
        let had_toolkits = self.toolkits.remove_session(address);
        match self.mailbox(address) {
            Some(mailbox) if had_toolkits => mailbox.notify(signal(CallSignal::Withdrawn, address)),
            Some(_) => {}
            None => self.remove(address, CallSignal::Lost),
        }
    }

    /// Registers a valid toolkit whose provider, identity and address are set. The session must have connected.
    pub fn register(&mut self, toolkit: Toolkit) -> Result<(), ApiError> {
        if !self.members.contains_key(&Address(toolkit.address)) {
            return Err(ApiError::no_leader());
        }
        self.toolkits.insert(toolkit)
    }

    /// Finds the newest toolkit of a connected session. An empty `provider` finds public toolkits.
    pub fn find(&self, provider: &str, name: &str) -> Lookup {
        let is_connected = |toolkit: &Toolkit| self.mailbox(Address(toolkit.address)).is_some();
        match self.toolkits.named(provider, name).max_by_key(|(number, toolkit)| (is_connected(toolkit), *number)) {
            Some((_, toolkit)) if is_connected(toolkit) => Lookup::Found(toolkit.clone()),
            Some(_) => Lookup::Away,
            None => Lookup::Missing,
        }
    }

    /// Forwards valid frames of the session that reads `sender`. Ignores the frames of a replaced stream.
    pub fn forward(&mut self, sender: &Arc<Mailbox>, frames: Vec<CallFrame>) -> Traffic {
        let mut traffic = Traffic::default();
        if self.member_of(sender).is_none() {
            return traffic;
        }
        for mut frame in frames {
            let peer = Address(frame.peer);
            let is_close = frame.signal != 0;
            let is_lost = !is_close && !self.link(sender.address, peer);
            let Some(receiver) = self.mailbox(peer) else {
                if frame.open.is_some() {
                    sender.notify(signal_in_reply(CallSignal::Undelivered, &frame));
                }
                if is_lost {
                    sender.notify(signal(CallSignal::Lost, peer));
                }
                continue;
            };
            traffic.opened += u64::from(frame.open.is_some());
            traffic.failed += u64::from(frame.end.as_ref().is_some_and(|end| end.failure != 0));
            traffic.data_bytes += frame.item.as_ref().map_or(0, |item| item.data.len() as u64);
            frame.peer = sender.address.0;
            traffic.dropped += u64::from(!receiver.deliver(frame, sender));
        }
        traffic
    }

    /// Tells the session that reads `sender` that its frame was not forwarded.
    pub fn refuse(sender: &Mailbox, frame: &CallFrame, error: ApiError) {
        let refusal = signal_in_reply(CallSignal::Refused, frame);
        sender.notify(CallFrame { sequence: frame.sequence, status: Some(error.into()), ..refusal });
    }

    /// Makes two sessions peers. Returns false if `peer` is neither known nor awaited.
    fn link(&mut self, sender: Address, peer: Address) -> bool {
        let peers = &self.members[&sender].peers;
        if peers.contains(&peer) {
            return true;
        }
        let exists = self.members.contains_key(&peer) || (self.is_taking_over && peers.len() < MAX_AWAITED_PEERS);
        if exists {
            self.members.entry(peer).or_default().peers.insert(sender);
            self.members.entry(sender).or_default().peers.insert(peer);
        }
        exists
    }

    fn remove(&mut self, address: Address, reason: CallSignal) {
        self.toolkits.remove_session(address);
        for peer in self.members.remove(&address).unwrap_or_default().peers {
            let Some(peer) = self.members.get_mut(&peer) else { continue };
            peer.peers.remove(&address);
            if let Some(mailbox) = &peer.mailbox {
                mailbox.forget(address);
                mailbox.notify(signal(reason, address));
            }
        }
    }

    fn member_of(&mut self, mailbox: &Mailbox) -> Option<&mut Member> {
        self.members.get_mut(&mailbox.address).filter(|member| member.stream == mailbox.stream)
    }

    fn mailbox(&self, address: Address) -> Option<&Arc<Mailbox>> {
        self.members.get(&address)?.mailbox.as_ref()
    }
}
