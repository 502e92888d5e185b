//! The section `queues` of a token's `api` grant.

use serde::{Deserialize, Deserializer, Serialize};

use crate::claims::{QueueRights, Queues};

/// A list of names, or null for all queues.
type Names = Option<Vec<String>>;

/// An absent `send`, `receive` or `list` grants all queues, as in MeshAgent. Beside `submit`, `signal` or `list_only`
/// it grants none, because those fields would otherwise restrict nothing.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct QueuesSection {
    #[serde(deserialize_with = "present")]
    send: Option<Names>,
    #[serde(deserialize_with = "present")]
    receive: Option<Names>,
    #[serde(deserialize_with = "present", skip_serializing_if = "Option::is_none")]
    read: Option<Names>,
    #[serde(deserialize_with = "present")]
    list: Option<bool>,
    #[serde(deserialize_with = "present", skip_serializing_if = "Option::is_none")]
    submit: Option<Names>,
    #[serde(deserialize_with = "present", skip_serializing_if = "Option::is_none")]
    signal: Option<Names>,
    #[serde(skip_serializing_if = "Option::is_none")]
    list_only: Names,
    /// True if a name that ends in `*` is a prefix. Otherwise such a name is literal.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    patterns: bool,
}

impl QueuesSection {
    /// Returns `None` if a name is invalid.
    pub fn rights(&self) -> Option<QueueRights> {
        let is_open = self.submit.is_none() && self.signal.is_none() && self.list_only.is_none();
        let implied = if is_open { Queues::All } else { Queues::None };
        let parse = |field: &Option<Names>, absent: &Queues| match field {
            None => Some(absent.clone()),
            Some(None) => Some(Queues::All),
            Some(Some(names)) if names.is_empty() => Some(Queues::None),
            Some(Some(names)) => {
                let queues = Queues::Only(names.iter().map(|name| name.parse().ok()).collect::<Option<_>>()?);
                Some(if self.patterns { queues.into_patterns() } else { queues })
            }
        };
        Some(QueueRights {
            send: parse(&self.send, &implied)?,
            receive: parse(&self.receive, &implied)?,
            submit: parse(&self.submit, &Queues::None)?,
            signal: parse(&self.signal, &Queues::None)?,
            read: parse(&self.read, &Queues::None)?,
            list: self.list.unwrap_or(is_open),
            list_only: parse(&self.list_only.clone().map(Some), &Queues::None)?,
        })
    }

    /// Writes `send`, `receive` and `list` always, and the other fields only where they grant something.
    pub fn of(QueueRights { send, submit, signal, receive, read, list, list_only }: &QueueRights) -> QueuesSection {
        let if_granted = |queues: &Queues| (*queues != Queues::None).then(|| names(queues));
        QueuesSection {
            send: Some(names(send)),
            receive: Some(names(receive)),
            read: if_granted(read),
            list: Some(*list),
            submit: if_granted(submit),
            signal: if_granted(signal),
            list_only: if_granted(list_only).flatten(),
            patterns: [send, submit, signal, receive, read, list_only]
                .iter()
                .any(|queues| matches!(queues, Queues::Patterns(_))),
        }
    }
}

fn names(queues: &Queues) -> Names {
    match queues {
        Queues::All => None,
        Queues::None => Some(Vec::new()),
        Queues::Only(names) | Queues::Patterns(names) => Some(names.iter().map(ToString::to_string).collect()),
    }
}

/// Tells a null from an absent field.
fn present<'de, D: Deserializer<'de>, T: Deserialize<'de>>(deserializer: D) -> Result<Option<T>, D::Error> {
    T::deserialize(deserializer).map(Some)
}
