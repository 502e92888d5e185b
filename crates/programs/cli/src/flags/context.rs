//! Flags of `conclave context …` and `conclave console`.

use std::path::PathBuf;

use clap::builder::PossibleValuesParser;
use clap::{Arg, ArgMatches, Args, Command, FromArgMatches, Subcommand};

use super::{ClientFlags, Output, SecretText};
use crate::contexts::{Context, settings};

#[derive(Debug, Clone, Subcommand)]
pub enum ContextCommand {
    /// Store an address and a credential under a name; becomes the current context if no other is
    #[command(mut_arg("address", |address| address.required(true)))]
    Create(ContextChange),
    /// Make a context the current one
    Use {
        /// Name of the context
        name: String,
    },
    /// List the contexts, without their credentials
    List {
        /// Output format
        #[arg(long, value_enum, default_value_t = Output::Table)]
        output: Output,
    },
    /// Print the settings of a context
    Get {
        /// Name of the context [default: CONCLAVE_CONTEXT, or else the current one]
        name: Option<String>,
        /// Also print the credentials
        #[arg(long)]
        show_credentials: bool,
        /// Output format
        #[arg(long, value_enum, default_value_t = Output::Table)]
        output: Output,
    },
    /// Print an `export` line with a context's address and token, for programs that use a client library
    Env {
        /// Name of the context [default: CONCLAVE_CONTEXT, or else the current one]
        name: Option<String>,
    },
    /// Change the settings that are given
    Update {
        #[command(flatten)]
        change: ContextChange,
        /// Setting to remove, named like its flag; may be repeated
        #[arg(long, value_name = "SETTING", hide_possible_values = true, value_parser = removable_settings())]
        unset: Vec<String>,
    },
    /// Forget a context; its credentials stay valid
    Delete {
        /// Name of the context
        name: String,
    },
}

#[derive(Debug, Clone, Args)]
pub struct ContextChange {
    /// Name of the context: 1 to 63 letters, digits, hyphens, underscores and dots
    #[arg(value_parser = parse_name)]
    pub name: String,
    #[command(flatten)]
    pub settings: SettingFlags,
    /// File from which --token is read now, which keeps it out of the shell's history; - is standard input
    #[arg(long, value_name = "FILE", conflicts_with = "token")]
    pub token_file: Option<PathBuf>,
}

/// One flag for each setting. These flags read no variables, so a context holds only what its command line shows.
#[derive(Debug, Clone)]
pub struct SettingFlags(pub Context);

impl Args for SettingFlags {
    fn augment_args(command: Command) -> Command {
        let flag = |setting: &settings::Setting| {
            let flag = Arg::new(setting.key).long(setting.flag?).value_name(setting.value_name).help(setting.help);
            Some(if setting.key == "token" { flag.alias("api-key") } else { flag })
        };
        command.args(settings::ALL.iter().filter_map(flag))
    }

    fn augment_args_for_update(command: Command) -> Command {
        SettingFlags::augment_args(command)
    }
}

impl FromArgMatches for SettingFlags {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let keys = settings::ALL.iter().filter(|setting| setting.flag.is_some()).map(|setting| setting.key);
        let values = keys.filter_map(|key| Some((key.to_owned(), matches.get_one::<String>(key)?.clone())));
        Ok(SettingFlags(Context(values.collect())))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        self.0.0.extend(SettingFlags::from_arg_matches(matches)?.0.0);
        Ok(())
    }
}

#[derive(Debug, Clone, Args)]
pub struct ConsoleArgs {
    #[command(flatten)]
    pub client: ClientFlags,
    /// Link that the context of `conclave dev` supplies; its token also has an operator's rights
    #[arg(long, hide = true)]
    pub console_link: Option<SecretText>,
}

fn removable_settings() -> PossibleValuesParser {
    PossibleValuesParser::new(settings::ALL.iter().filter_map(|setting| setting.flag).filter(|flag| *flag != "address"))
}

fn parse_name(text: &str) -> Result<String, &'static str> {
    let is_valid = text.len() <= 63
        && text.starts_with(|first: char| first.is_ascii_alphanumeric())
        && text.chars().all(|character| character.is_ascii_alphanumeric() || "-_.".contains(character));
    match is_valid {
        true => Ok(text.to_owned()),
        false => {
            Err("must be 1 to 63 letters, digits, hyphens, underscores and dots, and start with a letter or digit")
        }
    }
}
