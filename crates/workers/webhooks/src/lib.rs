//! Webhooks in both directions. This crate is only a client of `conclave.v1`.
//!
//! [`outgoing`] posts the events of rooms to web servers, and [`incoming`] sends requests to queues. Both keep
//! [`secrets`], and know the signatures of [`standard`] webhooks.

mod outgoing;

mod incoming;

mod made;
mod secrets;
mod standard;

use conclave_edge::Services;
use conclave_records::trash::Kind;
use conclave_worker::Worker;

pub use incoming::receive::{PATHS, service};
pub use incoming::verify::{Request as SignedRequest, Verified};
pub use outgoing::deliver::Options;

/// The name of both services in the scope `manage`.
const SERVICE: &str = "webhooks";

/// Serves `WebhookService` and `IncomingWebhookService`, and the part of `ListMade` that the cluster table lacks.
pub fn add_methods(services: &mut Services) {
    outgoing::service::add_methods(services);
    incoming::add_methods(services);
    services.add(SERVICE, made::list);
}

/// Lets the worker deliver events, and delete the webhooks of deleted rooms.
pub fn add_jobs(worker: &mut Worker, options: Options) {
    outgoing::add_jobs(worker, options);
    incoming::add_jobs(worker);
}

/// Keeps the webhooks of what is in the trash.
pub fn keepers() -> [Kind; 2] {
    [Kind::of::<outgoing::trash::Webhooks>(), Kind::of::<incoming::trash::IncomingWebhooks>()]
}

/// Brings back the webhooks of a restored room or project, with their secrets.
pub async fn restore(transfer: &mut conclave_records::restore::Transfer) -> conclave_records::Result<()> {
    Box::pin(outgoing::restore(transfer)).await?;
    Box::pin(incoming::restore(transfer)).await
}
