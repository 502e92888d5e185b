//! Selects queue items by text, by original queue and by the cause of their failure.

use conclave_proto::v1;
use conclave_proto::v1::failed_delivery::Kind;
use conclave_types::QueueName;

use crate::faults::Fault;

const MAX_TEXT_BYTES: usize = 256;
/// Fits the longest kind of failure and the longest reason.
const MAX_CAUSE_BYTES: usize = 512;
const KINDS: [(Kind, &str); 3] =
    [(Kind::Nacked, "nacked"), (Kind::Rejected, "rejected"), (Kind::LeaseEnded, "lease-ended")];

/// An empty field selects every item.
pub struct Filter {
    /// In lower case.
    text: String,
    source_queue: String,
    cause: String,
}

impl Filter {
    pub fn new(text: &str, source_queue: &str, cause: &str) -> Result<Filter, Fault> {
        for (field, limit, value) in [("text", MAX_TEXT_BYTES, text), ("cause", MAX_CAUSE_BYTES, cause)] {
            if value.len() > limit {
                return Err(Fault::too_large(field, limit, value.len()));
            }
        }
        if !source_queue.is_empty() && source_queue.parse::<QueueName>().is_err() {
            return Err(Fault::field_invalid("source_queue", "must be the name of a queue, without its room"));
        }
        if !cause.is_empty() && !KINDS.iter().any(|(_, name)| cause.split(':').next() == Some(name)) {
            let rule = "must be nacked, rejected or lease-ended, followed by a colon and the reason if there is one";
            return Err(Fault::field_invalid("cause", rule));
        }
        Ok(Filter { text: text.to_lowercase(), source_queue: source_queue.to_owned(), cause: cause.to_owned() })
    }

    pub fn selects(&self, item: &v1::QueueItem) -> bool {
        let dead = item.dead_letter.as_ref();
        (self.source_queue.is_empty() || dead.is_some_and(|dead| dead.queue == self.source_queue))
            && (self.cause.is_empty() || dead.is_some_and(|dead| cause_of(dead) == self.cause))
            && (self.text.is_empty() || item.content.as_ref().is_some_and(|content| self.finds_text(content)))
    }

    fn finds_text(&self, content: &v1::NewItem) -> bool {
        let has_text = |value: &str| value.to_lowercase().contains(&self.text);
        content.headers.values().chain([&content.group, &content.message_id]).any(|value| has_text(value))
            || has_text(&String::from_utf8_lossy(&content.body))
    }
}

/// Names the way in which a dead letter's last delivery failed.
pub fn cause_of(dead: &v1::DeadLetter) -> String {
    let last = dead.failures.last();
    let kind = KINDS.iter().find(|(kind, _)| last.is_some_and(|last| last.kind() == *kind));
    let (_, name) = kind.unwrap_or(&KINDS[2]);
    match last {
        Some(last) if !last.reason.is_empty() => format!("{name}:{}", last.reason),
        _ => (*name).to_owned(),
    }
}
