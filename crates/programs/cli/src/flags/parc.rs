//! Flags of `conclave parc`.

use clap::{Args, Subcommand};

use super::SecretText;

#[derive(Debug, Clone, Subcommand)]
pub enum ParcCommand {
    /// Copy a room from another parc server, and print its new tokens
    Import(ImportArgs),
}

#[derive(Debug, Clone, Args)]
pub struct ImportArgs {
    /// Id of the room on the other server
    pub room: String,
    /// Base URL of the other server; that of a Conclave gateway ends in /parc
    #[arg(long, value_name = "URL")]
    pub from: String,
    /// The room's room token or view token on the other server
    #[arg(long, value_name = "TOKEN", env = "PARC_TOKEN", hide_env_values = true)]
    pub from_token: SecretText,
    /// Id of the copy [default: the same id]
    #[arg(long = "as", value_name = "ID")]
    pub new_id: Option<String>,
}
