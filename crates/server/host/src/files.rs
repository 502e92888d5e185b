//! The leader's part of files: validating requests, pacing uploads, and answering reads.

pub mod requests;

pub mod pace;
pub mod share;

pub mod download;
pub mod reads;
