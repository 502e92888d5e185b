//! Tests the commands for projects, credentials and secrets against a real cluster, and checks that secrets are neither
//! stored nor shown in plain text.

mod commands;
mod leaks;
mod shell;
