//! Rewrites a command line that names a command in another place of the tree, or gives the room in the other way.

use std::ffi::OsString;

use clap::{Args, Command};

use super::{find, join};
use crate::flags::ProjectFlags;

/// Pairs of commands: a word that the first does not know is looked up in the second.
pub(super) const NEIGHBOURS: &[(&str, &str)] = &[
    ("", "room"),
    ("room", "rooms"),
    ("rooms", "room"),
    ("host", "node"),
    ("tables", "room table"),
    ("participants", "room participants"),
];

/// A command, words after it, and the line that they stand for. `|` separates alternatives. The first match counts.
pub(super) const SHORTCUTS: &[(&str, &str, &str)] = &[
    ("", "cluster status|get", "status"),
    ("", "incoming-webhooks|incoming-webhook", "webhooks incoming"),
    ("audit", "list", "audit"),
    ("model-usage", "list", "model-usage"),
    ("revocations", "list", "revocations"),
    ("usage", "list", "usage"),
    // The released `room messaging list` lists participants, so `messages` cannot be an alias.
    ("room", "messages|message list", "room messaging history"),
    ("room", "messages|message create", "room messaging post"),
    ("room", "messages|message", "room messaging"),
    ("room", "events|event list", "room history events"),
    ("room", "events|event watch", "rooms watch"),
    ("room", "events|event", "room history events"),
    ("room", "images|image", "room container image"),
    ("room", "mailboxes|mailbox", "mailboxes"),
    ("room", "routes|route", "routes"),
    ("room", "runs|run", "runs"),
    ("room", "schedules|schedule", "schedules"),
    ("room", "services|service", "services"),
    ("room", "trash", "trash"),
    ("room", "webhooks|webhook", "webhooks"),
    ("rooms", "restore|undelete", "trash restore"),
    // `create` never replaces.
    ("room files", "create", "room files put --if-absent"),
    ("room secrets", "create", "room secrets put --if-version=0"),
    ("room state", "create", "room state put --if-absent"),
    ("room state", "update", "room state put --if-present"),
    ("services", "create", "services deploy --if-absent"),
];

pub(super) struct Guess {
    pub arguments: Vec<OsString>,
    /// True if a neighbour or a shortcut applies.
    pub names_other_command: bool,
}

pub(super) fn rewrite(root: &Command, arguments: &[OsString]) -> Guess {
    let (program, arguments) = arguments.split_at(arguments.len().min(1));
    let Start { words, mut flags, rest } = Start::of(arguments);
    let (mut path, mut words) = (String::new(), words.as_slice());
    let mut names_other_command = false;
    while let Some((line, used)) = step(root, &path, words).or_else(|| step_to_neighbour(root, &path, words)) {
        let (added, names): (Vec<&str>, Vec<&str>) = line.split(' ').partition(|word| word.starts_with('-'));
        let is_subcommand = find(root, &path).is_some_and(|command| command.find_subcommand(words[0]).is_some());
        names_other_command |= !is_subcommand;
        flags.extend(added.into_iter().map(OsString::from));
        (path, words) = (names.join(" "), &words[used..]);
    }
    let mut tail: Vec<OsString> = words.iter().map(OsString::from).chain(flags).chain(rest.iter().cloned()).collect();
    if let Some(command) = find(root, &path) {
        place_room(command, &path, &mut tail);
    }
    let arguments = program.iter().cloned().chain(path.split_whitespace().map(OsString::from)).chain(tail).collect();
    Guess { arguments, names_other_command }
}

/// Returns the line that the first words lead to from the command at `path`, and the number of those words.
fn step(root: &Command, path: &str, words: &[&str]) -> Option<(String, usize)> {
    if let Some(subcommand) = find(root, path)?.find_subcommand(words.first()?) {
        return Some((join(path, subcommand.get_name()), 1));
    }
    SHORTCUTS.iter().filter(|(from, ..)| *from == path).find_map(|(_, phrase, line)| {
        let phrase: Vec<&str> = phrase.split(' ').collect();
        let fits = |(choices, word): (&&str, &&str)| choices.split('|').any(|choice| choice == *word);
        phrase.iter().zip(words.get(..phrase.len())?).all(fits).then(|| ((*line).to_owned(), phrase.len()))
    })
}

fn step_to_neighbour(root: &Command, path: &str, words: &[&str]) -> Option<(String, usize)> {
    NEIGHBOURS.iter().filter(|(from, _)| *from == path).find_map(|(_, neighbour)| step(root, neighbour, words))
}

/// A command line, split at its first flag that does not concern the connection or the output.
struct Start<'a> {
    words: Vec<&'a str>,
    /// The flags between the words, with their values.
    flags: Vec<OsString>,
    rest: &'a [OsString],
}

impl<'a> Start<'a> {
    fn of(arguments: &'a [OsString]) -> Start<'a> {
        let common = common_flags();
        let mut start = Start { words: Vec::new(), flags: Vec::new(), rest: arguments };
        while let Some(word) = start.rest.first().and_then(|word| word.to_str()) {
            let mut length = 1;
            if is_flag(word) {
                let Some(found) = flag_length(&common, word).filter(|length| *length <= start.rest.len()) else {
                    break;
                };
                length = found;
                start.flags.extend_from_slice(&start.rest[..length]);
            } else {
                start.words.push(word);
            }
            start.rest = &start.rest[length..];
        }
        start
    }
}

/// Returns a command with the flags that may stand before a subcommand.
fn common_flags() -> Command {
    crate::contexts::add_flag(super::spellings::apply(ProjectFlags::augment_args(Command::new("common")), ""))
}

fn is_flag(word: &str) -> bool {
    word.starts_with('-') && word != "-"
}

/// Returns the number of arguments that the flag `word` takes up with its value, or `None` if `command` lacks it.
fn flag_length(command: &Command, word: &str) -> Option<usize> {
    let (flag, has_value) = match word.strip_prefix("--") {
        Some(long) => {
            let name = long.split('=').next()?;
            let aliases = |flag: &clap::Arg| flag.get_all_aliases().unwrap_or_default().contains(&name);
            (command.get_arguments().find(|flag| flag.get_long() == Some(name) || aliases(flag))?, name != long)
        }
        None => {
            let short = word.chars().nth(1)?;
            (command.get_arguments().find(|flag| flag.get_short() == Some(short))?, word.len() > 2)
        }
    };
    Some(if flag.get_action().takes_values() && !has_value { 2 } else { 1 })
}

/// Turns `--room ROOM` into the first operand of a command that takes the room so. For outgoing webhooks, whose room is
/// optional and therefore a flag, turns a surplus first operand into `--room`.
fn place_room(command: &Command, path: &str, tail: &mut Vec<OsString>) {
    let common = common_flags();
    let (mut operands, mut room_flag) = (Vec::new(), None);
    let mut index = 0;
    while let Some(word) = tail.get(index).map(|word| word.to_string_lossy()).filter(|word| word != "--") {
        if word == "--room" || word.starts_with("--room=") {
            room_flag = Some(index);
        }
        if is_flag(&word) {
            index += flag_length(command, &word).or_else(|| flag_length(&common, &word)).unwrap_or(1);
        } else {
            operands.push(index);
            index += 1;
        }
    }
    let takes_operand = command.get_positionals().next().is_some_and(|first| first.get_id() == "room");
    let takes_flag = flag_length(command, "--room").is_some();
    match room_flag {
        Some(index) if takes_operand && !takes_flag => {
            let room = match tail[index].to_str().and_then(|flag| flag.strip_prefix("--room=")) {
                Some(room) => OsString::from(room),
                None if operands.contains(&(index + 1)) => tail.remove(index + 1),
                None => return,
            };
            tail.remove(index);
            tail.insert(0, room);
        }
        None if takes_flag && path.starts_with("webhooks ") && operands.len() > command.get_positionals().count() => {
            tail.insert(operands[0], "--room".into());
        }
        _ => {}
    }
}
