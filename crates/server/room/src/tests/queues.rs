//! Queue tests, grouped by operation.

mod consumer_crashes;
mod dead_letters;
mod deleting;
mod groups;
mod leases;
mod move_cancel_purge;
mod reads;
mod sending;
mod settings;
mod settling;
mod time;
