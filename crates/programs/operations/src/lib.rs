//! Serves `ClusterService` inside a gateway. `docs/design/cluster-service.md` describes the design.
//!
//! This crate must not know the storage engine in use, or the gateway's internals. Start at [`Observer`].

mod observer;
mod survey;

mod events;
mod load;
mod status;
mod verdict;
mod zones;

mod backups;
mod hosts;

#[cfg(test)]
mod tests;

use std::sync::Arc;

use conclave_client::ClientError;
use conclave_edge::{ServiceContext, Services, refusal};
use conclave_proto::methods::Call;
use conclave_proto::status::ApiError;
use conclave_proto::v1::ErrorReason;
use conclave_types::Timestamp;

pub use backups::{Backups, CopyRoom, RoomCopy};
pub use observer::Observer;

/// The state behind one gateway's `ClusterService`.
pub struct Operations {
    pub observer: Observer,
    /// `None` without a repository.
    pub backups: Option<Backups>,
}

impl Operations {
    pub fn add_methods(self: &Arc<Self>, services: &mut Services) {
        self.add(services, hosts::get_cluster);
        self.add(services, hosts::watch_cluster);
        self.add(services, hosts::get);
        self.add(services, hosts::drain);
        self.add(services, hosts::resume);
        self.add(services, hosts::remove);
        self.add(services, backups::list);
        self.add(services, backups::list_rooms);
        self.add(services, backups::start);
        self.add(services, backups::verify);
        self.add(services, backups::restore_room);
        self.add(services, backups::cancel);
    }

    fn add<R: Call, F>(self: &Arc<Self>, services: &mut Services, handler: fn(Arc<Self>, ServiceContext, R) -> F)
    where
        F: Future<Output = Answer<R::Response>> + Send + 'static,
    {
        let operations = self.clone();
        services.add("cluster", move |ctx, request| handler(operations.clone(), ctx, request));
    }
}

type Answer<T> = Result<T, ClientError>;

fn error(reason: ErrorReason, message: impl Into<String>) -> ClientError {
    refusal(ApiError::new(reason, message.into()))
}

fn invalid(field: &str, rule: &str) -> ClientError {
    refusal(ApiError::field_invalid(field, rule))
}

fn time(ms: u64) -> Option<prost_types::Timestamp> {
    Some(conclave_proto::time::timestamp(Timestamp(ms)))
}

/// Returns "1 shard" or "2 shards".
fn count(number: usize, noun: &str) -> String {
    format!("{number} {noun}{}", if number == 1 { "" } else { "s" })
}
