//! Takes the new tokens that a client sends in its pings, so that its session outlasts each of them.

use std::future::pending;
use std::time::Duration;

use conclave_proto::envelope::{Body, ClientEnvelope, body};
use conclave_proto::v1::Ping;
use prost::Message;
use tokio::sync::watch;

use crate::auth::{Authority, Caller};

/// Bounds the verifications that one session can cause. Of the tokens in this time, the newest counts.
const PAUSE: Duration = Duration::from_millis(100);
/// No credential is longer.
const MAX_TOKEN_BYTES: usize = 16 << 10;

pub fn token_in(envelope: &ClientEnvelope<'_>) -> Option<String> {
    let Some(Body { field: body::PING, message }) = envelope.body else { return None };
    Ping::decode(message).ok().map(|ping| ping.token).filter(|token| (1..=MAX_TOKEN_BYTES).contains(&token.len()))
}

/// Ignores a bad token. The client learns the reason when it reconnects with that token.
pub async fn run(authority: Option<&Authority>, caller: &Caller, mut tokens: watch::Receiver<String>) -> ! {
    while let Some(authority) = authority
        && tokens.changed().await.is_ok()
    {
        let token = tokens.borrow_and_update().clone();
        if let Ok(newer) = Box::pin(authority.authenticate(&token)).await {
            caller.prolong(&newer);
        }
        tokio::time::sleep(PAUSE).await;
    }
    pending().await
}
