//! One module for each service or rule. They share one executable, because each executable links the whole product.

mod api;

mod conditions;
mod copied_secrets;
mod crowds;
mod deleted_projects;
mod deleted_records;
mod gateways;
mod jobs;
mod makers;
mod marks;
mod own_rooms;
mod pools;
mod receipts;
mod revocations;
mod room_lives;
mod runs;
mod schedules;
mod signal_links;
mod streams;
mod teams;
mod tethers;
mod trash;
mod usage;
mod waits;
mod watchers;
mod webhooks;
mod year;
