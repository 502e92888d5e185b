//! Runs a write at most once for each request id, and gives its answer to every repeated call.
//!
//! A **receipt** is an expiring entry in the project's system room `receipts`:
//!
//! ```text
//! absent ──first call──► digest of the request ──success──► digest and encrypted answer
//!    ▲                        │        └──unknown outcome, or a crash──► stays; repeats get OUTCOME_UNKNOWN
//!    └────────refusal─────────┘
//! ```

use std::time::Duration;

use conclave_auth::{RootKey, ServiceCall, digest};
use conclave_client::ClientError;
use conclave_proto::envelope::peek_resource_name;
use conclave_proto::status::ApiError;
use conclave_proto::v1::{ErrorReason, PutEntryRequest};
use conclave_types::ProjectId;
use conclave_types::limits::MAX_REQUEST_ID_BYTES;
use tokio::time::{Instant, sleep};
use tracing::Instrument;

use super::{Answer, ServiceContext, refusal};
use crate::{Room, Transaction};

/// Time for which an answer is kept, as long as hosts keep theirs.
const KEPT_FOR: Duration = Duration::from_mins(10);
/// The same for a call without an answer. The slowest calls take ten minutes.
const OPEN_FOR: Duration = Duration::from_mins(30);
/// Time for which a repeated call waits for the first one.
const WAIT: Duration = Duration::from_secs(8);
const POLL: Duration = Duration::from_millis(100);

pub(super) struct Receipt {
    room: Room,
    key: String,
    /// Includes the caller's rights, because the answer may contain a secret.
    request: String,
    project: ProjectId,
    root_key: RootKey,
}

impl Receipt {
    pub fn new(ctx: &ServiceContext, call: &ServiceCall, id: &str, request: &[u8]) -> Result<Receipt, ClientError> {
        if id.len() > MAX_REQUEST_ID_BYTES {
            return Err(refusal(ApiError::too_large("request_id", MAX_REQUEST_ID_BYTES, id.len())));
        }
        let resource = peek_resource_name(request).map_err(refusal)?.unwrap_or_default();
        let scopes = ctx.claims.rights.to_scopes().join("\n");
        Ok(Receipt {
            room: ctx.room("receipts"),
            key: digest(&[ctx.claims.participant.as_str(), call.method.name, resource, id].map(str::as_bytes)),
            request: digest(&[request, scopes.as_bytes()]),
            project: ctx.claims.project.clone(),
            root_key: call.root_key.clone(),
        })
    }

    pub fn answer_once(self, work: Answer) -> Answer {
        // The task outlives a client that hangs up, so that its retry finds the answer. `OPEN_FOR` bounds it.
        let task = tokio::spawn(tokio::time::timeout(OPEN_FOR, self.run(work)).in_current_span());
        Box::pin(async { task.await.ok().and_then(Result::ok).ok_or_else(unknown)? })
    }

    async fn run(self, work: Answer) -> Result<Vec<u8>, ClientError> {
        let deadline = Instant::now() + WAIT;
        while !self.open().await? {
            while let Some(entry) = self.room.entry(&self.key).await? {
                let reused =
                    || refusal(ApiError::field_invalid("request_id", "was used for another request: choose a new one"));
                let answer = entry.value.strip_prefix(self.request.as_bytes()).ok_or_else(reused)?;
                if !answer.is_empty() || Instant::now() >= deadline {
                    return self.root_key.decrypt_receipt(&self.project, &self.key, answer).ok_or_else(unknown);
                }
                sleep(POLL).await;
            }
        }
        let answer = work.await;
        if let Err(error) = self.close(&answer).await {
            tracing::debug!(%error, "a receipt stays open, so repeated calls get no answer");
        }
        answer
    }

    /// Returns false if an earlier call has the receipt.
    async fn open(&self) -> Result<bool, ClientError> {
        let mut transaction = Transaction::default();
        transaction.require(&self.key, 0);
        self.put(&mut transaction, &[], OPEN_FOR);
        Ok(transaction.commit(&self.room).await?.is_some())
    }

    async fn close(&self, answer: &Result<Vec<u8>, ClientError>) -> Result<(), ClientError> {
        let mut transaction = Transaction::default();
        match answer {
            Ok(answer) => {
                let mut nonce = [0; _];
                getrandom::fill(&mut nonce).map_err(|_| unknown())?;
                self.put(
                    &mut transaction,
                    &self.root_key.encrypt_receipt(&self.project, &self.key, nonce, answer),
                    KEPT_FOR,
                );
            }
            Err(ClientError { reason: None | Some(ErrorReason::OutcomeUnknown | ErrorReason::Internal), .. }) => {}
            Err(_) => transaction.delete(&self.key),
        }
        transaction.commit(&self.room).await.map(drop)
    }

    fn put(&self, transaction: &mut Transaction, answer: &[u8], ttl: Duration) {
        let value = [self.request.as_bytes(), answer].concat().into();
        transaction.put_entry(&self.key, PutEntryRequest { value, ttl: ttl.try_into().ok(), ..Default::default() });
    }
}

fn unknown() -> ClientError {
    refusal(ApiError::outcome_unknown())
}
