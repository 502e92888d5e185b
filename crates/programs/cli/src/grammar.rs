//! Gives all commands one grammar, and parses the command line.
//!
//! [`crate::flags`] defines each command. This module passes over the whole tree of commands: [`spellings`] adds hidden
//! aliases and gives the common flags one name, and [`help`] groups the help. [`guesses`] rewrites command lines that an
//! alias cannot express, such as `room list` for `rooms list`.

mod guesses;
mod help;
mod spellings;

#[cfg(test)]
mod reference;
#[cfg(test)]
mod tests;

use std::ffi::OsString;

use clap::{ArgMatches, Command, CommandFactory, FromArgMatches};

use crate::contexts;
use crate::flags::Cli;

/// Returns the tree of commands as users see it.
pub fn command() -> Command {
    shape(Cli::command(), "")
}

/// Returns the script that completes commands and flags in `shell`.
pub fn completions(shell: clap_complete::Shell) -> Vec<u8> {
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut command(), "conclave", &mut script);
    script
}

fn shape(command: Command, path: &str) -> Command {
    // `conclave-mesh` has the same verbs as `conclave mesh`, and the two must not differ.
    if path == "mesh" || command.is_hide_set() {
        return command;
    }
    let command = contexts::add_flag(spellings::apply(command, path));
    let command = command.mut_subcommands(|subcommand| {
        let path = join(path, subcommand.get_name());
        shape(subcommand, &path)
    });
    help::group(command, path)
}

/// Appends a word to a path, which is the names of a command and its parents, without `conclave`.
fn join(path: &str, word: &str) -> String {
    if path.is_empty() { word.to_owned() } else { format!("{path} {word}") }
}

fn find<'a>(root: &'a Command, path: &str) -> Option<&'a Command> {
    path.split_whitespace().try_fold(root, |command, word| command.find_subcommand(word))
}

/// A valid command line.
pub struct Parsed {
    arguments: Vec<OsString>,
    tree: Command,
    matches: ArgMatches,
}

impl Parsed {
    /// Parses `arguments`, of which the first is the program. A line that is valid as it stands is never rewritten,
    /// except that `usage list` and its like do not take `list` for an operand.
    pub fn new(arguments: Vec<OsString>) -> Result<Parsed, clap::Error> {
        let mut tree = command();
        let guess = guesses::rewrite(&tree, &arguments);
        if !guess.names_other_command {
            match tree.try_get_matches_from_mut(&arguments) {
                Ok(matches) => return Ok(Parsed { arguments, tree, matches }),
                Err(error) if !error.use_stderr() || guess.arguments == arguments => return Err(error),
                Err(_) => {}
            }
        }
        let matches = tree.try_get_matches_from_mut(&guess.arguments)?;
        Ok(Parsed { arguments: guess.arguments, tree, matches })
    }

    /// Returns what the flags and variables say about the connection, or `None` if the command takes no context.
    pub fn given(&self) -> Option<contexts::Given> {
        let (mut command, mut matches) = (&self.tree, &self.matches);
        let mut path = String::new();
        while let Some((name, inner)) = matches.subcommand() {
            (command, matches) = (command.find_subcommand(name)?, inner);
            path = join(&path, name);
        }
        contexts::has_flag(command).then(|| contexts::Given::new(path, matches))
    }

    /// Returns the command to run. `defaults` replace the defaults of the connection's flags, by the flags' ids.
    pub fn finish(mut self, defaults: &[(&'static str, String)]) -> Result<Cli, clap::Error> {
        if !defaults.is_empty() {
            // Without its feature `string`, clap takes only static texts. This runs once in a process.
            let defaults: Vec<_> = defaults.iter().map(|(id, value)| (*id, &*value.clone().leak())).collect();
            self.matches = with_defaults(command(), &defaults).try_get_matches_from(&self.arguments)?;
        }
        Cli::from_arg_matches_mut(&mut self.matches).map_err(|error| error.format(&mut self.tree))
    }
}

fn with_defaults(command: Command, defaults: &[(&'static str, &'static str)]) -> Command {
    if !contexts::has_flag(&command) {
        return command.mut_subcommands(|subcommand| with_defaults(subcommand, defaults));
    }
    command.mut_args(|flag| match defaults.iter().find(|(id, _)| flag.get_id() == *id) {
        Some((_, value)) => flag.default_value(*value),
        None => flag,
    })
}
