//! Queue tests, grouped by operation.

mod carrying;
mod consumer_crashes;
mod dead_letters;
mod deleting;
mod groups;
mod leases;
mod reads;
mod sending;
mod settings;
mod settling;
mod time;
