//! Named contexts: each keeps the addresses and credentials of one cluster, so that commands need no flags for them.
//!
//! A context replaces the defaults of a command's flags, so flags and variables take precedence. Server roles have no
//! flag `--context`, and never read the file.
//!
//! Start reading at [`settings`], then [`store`] for the file and [`choice`] for what a command takes from it.

mod choice;
mod dev;
pub mod settings;
mod store;

#[cfg(test)]
mod tests;

use clap::{Arg, Command};

pub use choice::{Choice, Given, choose};
pub use dev::DevContext;
pub use settings::Context;
pub use store::{Contexts, Store};

const FLAG: &str = "context";
/// Title of the connection's flags in the help.
pub const HEADING: &str = "Connection";

/// Adds `--context` to a command that connects to a gateway or to hosts, and puts the connection's flags under one
/// title. Server roles read their variables through [`crate::config`], not through clap, so they do not match.
pub fn add_flag(command: Command) -> Command {
    let is_address = |flag: &&Arg| flag.get_env().is_some() && (flag.get_id() == "address" || flag.get_id() == "hosts");
    let Some(is_global) = command.get_arguments().find(is_address).map(Arg::is_global_set) else { return command };
    let flag = Arg::new(FLAG)
        .long(FLAG)
        .value_name("NAME")
        .env("CONCLAVE_CONTEXT")
        .global(is_global)
        .help("Context that has the address and the credential [default: the current one]");
    command.arg(flag).mut_args(|flag| if is_for_connection(&flag) { flag.help_heading(HEADING) } else { flag })
}

pub fn has_flag(command: &Command) -> bool {
    command.get_arguments().any(|flag| flag.get_id() == FLAG)
}

fn is_for_connection(flag: &Arg) -> bool {
    let id = flag.get_id().as_str();
    flag.get_env().is_some() && (settings::find(id).is_some() || [FLAG, "api_key", "next_token_file"].contains(&id))
}
