//! Closes the HTTP/2 connections that count against no participant's share, so that their number is bounded too.

use std::future::pending;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use conclave_budget::SharedConnection;
use http::{Request, Version};
use tokio::time::sleep;

/// Time within which a connection to a crowded gateway must carry a call with a credential.
const FIRST_CALL_WITHIN: Duration = Duration::from_secs(5);
/// Time for the answers of a connection that is being closed.
const CLOSES_WITHIN: Duration = Duration::from_secs(1);

/// One connection of either version of HTTP.
#[derive(Clone, Default)]
pub struct Account {
    shared: SharedConnection,
    /// The requests of HTTP/1 count by themselves.
    is_http1: Arc<AtomicBool>,
}

impl Account {
    pub fn note_request<B>(&self, request: &mut Request<B>) {
        if request.version() >= Version::HTTP_2 {
            request.extensions_mut().insert(self.shared.clone());
        } else {
            self.is_http1.store(true, Ordering::Relaxed);
        }
    }

    /// Returns once the connection should take no further calls.
    pub async fn wait_until_unwanted(&self, is_crowded: impl FnOnce() -> bool) {
        let is_idle_in_a_crowd = async {
            sleep(FIRST_CALL_WITHIN).await;
            is_crowded()
        };
        tokio::select! {
            () = self.shared.refused() => {}
            true = is_idle_in_a_crowd => {}
        }
        self.stay_if_counted().await;
    }

    /// Returns once an unwanted connection has had time for its answers, unless a caller has taken it on meanwhile.
    pub async fn wait_for_last_answers(&self) {
        sleep(CLOSES_WITHIN).await;
        self.stay_if_counted().await;
    }

    async fn stay_if_counted(&self) {
        if self.shared.is_counted() || self.is_http1.load(Ordering::Relaxed) {
            pending().await
        }
    }
}
