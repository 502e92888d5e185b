//! Ensures that a repeated tool call takes effect only once. The first call stores its answer in the same commit as its
//! writes.

use std::time::Duration;

use futures::future::try_join_all;
use serde_json::json;

use crate::actor::Actor;
use crate::error::{Code, Error, Result};
use crate::names::digest;
use crate::records::{PERSON, Receipt, key};
use crate::room::revision_of;
use crate::tools::{Answer, Arguments};
use crate::transaction::Transaction;

const RECEIPT_TTL: Duration = Duration::from_secs(10 * 60);

/// A way to recognise a repeated call.
#[derive(Clone, Copy, PartialEq)]
enum Match {
    /// The bridge sent the same `Conclave-Call` header as in an earlier call.
    CallId,
    /// The agent passed the same idempotency key in the argument `key` as in an earlier call.
    Key,
    /// The call has the same tool and arguments as the agent's last `send` or `add_task`, and the agent has received no
    /// message since. Such a call counts as a repetition, because language models rarely pass the idempotency argument
    /// `key`.
    Words,
}

/// The receipts that one call looks up and writes. A receipt stores a call's answer, so that a repeated call returns
/// the same answer without a second effect.
pub(crate) struct Receipts {
    /// Digest of the tool's name and arguments.
    words: String,
    keys: Vec<(Match, String)>,
}

impl Receipts {
    pub fn new(agent: &str, tool: &str, arguments: &Arguments, call_id: Option<&str>) -> Receipts {
        let key_of = |parts: &[&str]| key::receipt(format!("{agent}/{}", digest(parts)));
        let mut keys = Vec::from_iter(call_id.map(|id| (Match::CallId, key_of(&["call", tool, id]))));
        if matches!(tool, "send" | "add_task") {
            let chosen = arguments.text("key").filter(|key| !key.is_empty());
            keys.extend(chosen.map(|key| (Match::Key, key_of(&["key", tool, key]))));
            // A person who says "yes" twice means it twice.
            if !agent.starts_with(PERSON) {
                keys.push((Match::Words, key::receipt(format!("{agent}/last"))));
            }
        }
        Receipts { words: digest(&[tool, &arguments.to_string()]), keys }
    }

    /// Returns the stored answer if this call repeats an earlier call. Otherwise adds conditions to `transaction`, so
    /// that it fails if another call stores such an answer in the meantime.
    pub async fn find(&self, actor: &Actor, transaction: &mut Transaction) -> Result<Option<Answer>> {
        let found = try_join_all(self.keys.iter().map(|(_, key)| actor.meshwork.room.get::<Receipt>(key))).await?;
        let given = actor.meshwork.read(|board| board.given(&actor.agent));
        for ((kind, key), receipt) in self.keys.iter().zip(found) {
            transaction.require(key, revision_of(receipt.as_ref()));
            let Some(stored) = receipt else { continue };
            let Receipt { words, given: given_then, envelope, mut answer } = stored.value;
            if *kind == Match::Words && (words != self.words || given_then != given) {
                continue;
            }
            if *kind == Match::Key && words != self.words {
                let message = "key was used for a call with other arguments, so nothing was done; leave it out";
                return Err(Error::new(Code::KeyReused, message).with("field", "key"));
            }
            if let Some(name) = envelope {
                let meshwork = &actor.meshwork;
                meshwork.mirror.barrier().await?;
                // If the message has been dropped from the history, its id is no longer known. Return the revision at
                // which the earlier call's answer was stored instead. That number sorts among the other message ids
                // just as the real id would.
                answer.insert(
                    "id".into(),
                    json!(meshwork.read(|board| board.message_id_by_record_name(&name)).unwrap_or(stored.revision)),
                );
            }
            if *kind != Match::CallId {
                answer.insert("duplicate".into(), json!(true));
            }
            return Ok(Some(answer));
        }
        Ok(None)
    }

    /// Adds writes to `transaction` that store `answer`, so that a repeated call gets the same answer. `lacks_id` is
    /// true if the transaction also stores a message, whose id must be added to the answer later.
    pub fn store(&self, actor: &Actor, answer: &Answer, lacks_id: bool, transaction: &mut Transaction) {
        let given = actor.meshwork.read(|board| board.given(&actor.agent));
        for (_, key) in &self.keys {
            let envelope = transaction.envelope_name.clone().filter(|_| lacks_id);
            let receipt = Receipt { words: self.words.clone(), given, envelope, answer: answer.clone() };
            transaction.put_with_ttl(key, &receipt, RECEIPT_TTL);
        }
    }
}
