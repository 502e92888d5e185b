//! Tests of the state machine: one module per feature, plus invariant checks over random command sequences.

mod audit;
mod harness;

mod activity;
mod archives;
mod changes;
mod commits;
mod documents;
mod entries;
mod files;
mod former_documents;
mod local;
mod message_pages;
mod messages;
mod next_advance;
mod outbox;
mod output;
mod queues;
mod request_filter;
mod requests;
mod room_keys;
mod room_lives;
mod rooms;
mod secrets;
mod sessions;
mod timer_turns;
mod trash;
mod unique_numbers;
mod unique_offsets;
mod versions;
mod waits;
mod warm;

mod document_model;
mod entry_model;
mod message_model;
mod queue_model;
mod replay;
mod session_model;
mod speed;
