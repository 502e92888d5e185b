//! Counts an HTTP/2 connection, which outlives its requests and may carry those of many callers, as behind a proxy.
//!
//! It counts for the first caller whose share has room, until it closes. Later callers use it for free.

use std::sync::{Arc, OnceLock};

use tokio::sync::Notify;

use crate::{Budget, Exceeded, Held};

/// Clones stand for the same connection.
#[derive(Clone, Default)]
pub struct SharedConnection(Arc<Shared>);

#[derive(Default)]
struct Shared {
    held: OnceLock<Held>,
    refused: Notify,
}

impl SharedConnection {
    /// Number of HTTP/1 connections whose buffers take as much memory.
    pub const WEIGHT: usize = 2;

    pub fn is_counted(&self) -> bool {
        self.0.held.get().is_some()
    }

    /// Returns once a caller's share has had no room for this connection.
    pub async fn refused(&self) {
        self.0.refused.notified().await;
    }

    pub(crate) fn count(&self, connections: &Budget, project: &str, participant: &str) -> Result<(), Exceeded> {
        if !self.is_counted() {
            let held = connections.share(project, participant).take(Self::WEIGHT);
            // Another caller may have been faster.
            let _ = self.0.held.set(held.inspect_err(|_| self.0.refused.notify_one())?);
        }
        Ok(())
    }
}
