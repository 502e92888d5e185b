//! Checks the scopes of queues.

use std::collections::BTreeSet;

use conclave_types::QueueName;

use super::{Claims, Rights};

/// Permissions on queues. The default grants none.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct QueueRights {
    /// Queues that the participant may send to, configure and delete, and whose items it may cancel.
    pub send: Queues,
    /// Queues that the participant may only send to.
    pub submit: Queues,
    /// Queues whose jobs the participant may signal, including those of other senders.
    pub signal: Queues,
    /// Queues whose items the participant may receive and acknowledge.
    pub receive: Queues,
    /// Queues whose items the participant may look at, in addition to those of `receive`.
    pub read: Queues,
    /// Allows listing queues and reading their details, including their sizes.
    pub list: bool,
    /// The queues that the participant may list without `list`.
    pub list_only: Queues,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum Queues {
    #[default]
    None,
    All,
    Only(BTreeSet<QueueName>),
    /// Like `Only`, but a name that ends in `*` is a prefix. At least one does.
    Patterns(BTreeSet<QueueName>),
}

impl Queues {
    /// Lets the names that end in `*` match as prefixes.
    #[must_use]
    pub fn into_patterns(self) -> Queues {
        match self {
            Queues::Only(names) if names.iter().any(|name| name.as_str().ends_with('*')) => Queues::Patterns(names),
            unchanged => unchanged,
        }
    }

    fn hold(&self, queue: &QueueName) -> bool {
        match self {
            Queues::None => false,
            Queues::All => true,
            Queues::Only(names) => names.contains(queue),
            Queues::Patterns(names) => {
                let mut prefixes = names.iter().filter_map(|name| name.as_str().strip_suffix('*'));
                names.contains(queue) || prefixes.any(|prefix| queue.as_str().starts_with(prefix))
            }
        }
    }
}

impl Rights {
    /// Scope `queues.send`.
    pub fn may_send_to_queue(&self, queue: &QueueName) -> bool {
        self.admin || self.queues.send.hold(queue)
    }

    /// Scope `queues.submit`, which `queues.send` includes.
    pub fn may_submit_to_queue(&self, queue: &QueueName) -> bool {
        self.may_send_to_queue(queue) || self.queues.submit.hold(queue)
    }

    /// Scope `queues.signal`, which no other scope of queues includes.
    pub fn may_signal_queue(&self, queue: &QueueName) -> bool {
        self.admin || self.queues.signal.hold(queue)
    }

    /// Scope `queues.receive`.
    pub fn may_receive_from_queue(&self, queue: &QueueName) -> bool {
        self.admin || self.queues.receive.hold(queue)
    }

    /// Scope `queues.read`, which `queues.receive` includes.
    pub fn may_read_queue(&self, queue: &QueueName) -> bool {
        self.may_receive_from_queue(queue) || self.queues.read.hold(queue)
    }

    /// Scope `queues.list` for this queue.
    pub fn may_list_queue(&self, queue: &QueueName) -> bool {
        self.admin || self.queues.list || self.queues.list_only.hold(queue)
    }
}

impl Claims {
    pub fn may_send_to_queue(&self, queue: &QueueName) -> bool {
        self.rights.may_send_to_queue(queue)
    }

    pub fn may_receive_from_queue(&self, queue: &QueueName) -> bool {
        self.rights.may_receive_from_queue(queue)
    }

    /// Scope `queues.list` for all queues.
    pub fn may_list_queues(&self) -> bool {
        self.rights.admin || self.rights.queues.list
    }

    pub fn may_list_any_queue(&self) -> bool {
        self.may_list_queues() || self.rights.queues.list_only != Queues::None
    }
}
