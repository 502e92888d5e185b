//! One module for each service or rule. They share one executable, because each executable links the whole product.

mod gateways;
mod runs;
mod schedules;
mod usage;
mod watchers;
mod webhooks;
