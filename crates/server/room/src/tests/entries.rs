//! Tests of key-value state, grouped by feature.

mod add;
mod conditions;
mod cost;
mod delete_prefix;
mod expiry;
mod levels;
mod limits;
mod pages;
mod put_and_delete;
mod retries;
mod room_deletion;
mod trimming;
