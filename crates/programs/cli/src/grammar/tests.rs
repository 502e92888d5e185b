//! Walks the tree of commands, and tries the guesses that the grammar promises.

use clap::ValueEnum;
use clap::error::ErrorKind;

use super::*;

/// Returns the visible commands below the root with their paths, parents first.
pub(super) fn visible(command: &Command, path: &str) -> Vec<(String, Command)> {
    let shown = command.get_subcommands().filter(|command| !command.is_hide_set() && command.get_name() != "help");
    let with_descendants = |command: &Command| {
        let path = join(path, command.get_name());
        [vec![(path.clone(), command.clone())], visible(command, &path)].concat()
    };
    shown.flat_map(with_descendants).collect()
}

/// Leaves out `mesh`, whose verbs are those of the program `conclave-mesh`.
fn walk() -> Vec<(String, Command)> {
    visible(&command(), "").into_iter().filter(|(path, _)| !path.starts_with("mesh")).collect()
}

fn words(line: &str) -> Vec<OsString> {
    std::iter::once("conclave").chain(line.split_whitespace()).map(OsString::from).collect()
}

/// Returns the path of the command that the words name.
fn resolve(root: &Command, line: &str) -> Option<String> {
    let guess = guesses::rewrite(root, &words(line)).arguments;
    let names = guess[1..].iter().filter_map(|word| word.to_str()).filter(|word| !word.starts_with('-'));
    let path = names.collect::<Vec<_>>().join(" ");
    find(root, &path).map(|_| path)
}

fn meaning(line: &str) -> String {
    let parsed = Parsed::new(words(line)).and_then(|parsed| parsed.finish(&[]));
    format!("{:?}", parsed.unwrap_or_else(|error| panic!("{line}: {error}")).command)
}

fn refusal(line: &str) -> clap::Error {
    Parsed::new(words(line)).err().unwrap_or_else(|| panic!("{line} is accepted"))
}

#[test]
fn tree_passes_the_checks_of_clap() {
    command().debug_assert();
}

#[test]
fn tables_name_only_commands_that_exist() {
    let root = command();
    let aliases = spellings::ALIASES.iter().map(|(path, _)| *path);
    let neighbours = guesses::NEIGHBOURS.iter().flat_map(|(from, to)| [*from, *to]);
    let shortcuts = guesses::SHORTCUTS.iter().flat_map(|(from, _, line)| [*from, line.split(" -").next().unwrap()]);
    let paths: Vec<String> = walk().into_iter().map(|(path, _)| path).collect();
    for path in aliases.chain(neighbours).chain(shortcuts) {
        assert!(path.is_empty() || paths.iter().any(|known| known == path), "{path}");
    }
    for (path, groups) in help::GROUPS {
        let mut grouped: Vec<&str> = groups.iter().flat_map(|(_, names)| names.split(' ')).collect();
        let shown = find(&root, path).unwrap().get_subcommands().filter(|command| !command.is_hide_set());
        let mut shown: Vec<&str> = shown.map(Command::get_name).collect();
        grouped.sort_unstable();
        shown.sort_unstable();
        assert_eq!(grouped, shown, "the groups in the help of {path:?}");
    }
}

/// Every command that has subcommands, with the common verbs for the operations that its resource has.
const VERBS: &[(&str, &str)] = &[
    ("backup", "list create delete"),
    ("cluster-token", ""),
    ("context", "list get create update delete"),
    ("doctor", ""),
    ("keys", "list create delete"),
    ("mailboxes", "list get create update delete"),
    ("node", "list delete"),
    ("parc", ""),
    ("participants", "list watch"),
    ("pools", "list get update"),
    ("projects", "list get create update delete"),
    ("providers", "list update delete"),
    ("quota", "list update delete"),
    ("regroup", ""),
    ("room", "list get create update delete watch"),
    ("room container", "list get create delete"),
    ("room container image", "list delete"),
    ("room documents", "list get create update delete watch"),
    ("room files", "list get create update delete watch"),
    ("room history", "list"),
    ("room jobs", "list get delete watch"),
    ("room keys", "list create delete"),
    ("room memory", "list get create delete"),
    ("room messaging", "list watch"),
    ("room participants", "list watch"),
    ("room queue", "list get create update delete watch"),
    ("room secrets", "list get create update delete"),
    ("room sql", "list get create delete"),
    ("room state", "list get create update delete watch"),
    ("room streams", "list get delete watch"),
    ("room table", "list get create update delete watch"),
    ("room table branch", "list create delete"),
    ("room tools", "list"),
    ("rooms", "list get create update delete watch"),
    ("routes", "list get create update delete"),
    ("runs", "list get create delete"),
    ("schedules", "list get create update delete"),
    ("services", "list get create update delete"),
    ("token", "get create delete"),
    ("trash", "list"),
    ("webhooks", "list get create update delete"),
    ("webhooks incoming", "list get create update delete"),
];

/// Names of groups that have no other number.
const UNCOUNTABLE: [&str; 10] =
    ["cluster-token", "doctor", "history", "incoming", "messaging", "parc", "regroup", "sql", "state", "trash"];

fn other_number(noun: &str) -> String {
    match noun {
        "mailboxes" => "mailbox".to_owned(),
        "memory" => "memories".to_owned(),
        "branch" => "branches".to_owned(),
        _ => noun.strip_suffix('s').map_or(format!("{noun}s"), str::to_owned),
    }
}

#[test]
fn every_resource_takes_its_common_verbs_in_singular_and_plural() {
    let root = command();
    for (path, command) in walk().iter().filter(|(_, command)| command.has_subcommands()) {
        let (_, verbs) = VERBS.iter().find(|(of, _)| of == path).unwrap_or_else(|| panic!("VERBS lacks {path}"));
        let noun = command.get_name();
        let other = format!("{}{}", path.strip_suffix(noun).unwrap(), other_number(noun));
        for verb in verbs.split_whitespace() {
            let found = resolve(&root, &format!("{path} {verb}"));
            assert!(found.is_some(), "{path} {verb}");
            if !UNCOUNTABLE.contains(&noun) {
                assert_eq!(resolve(&root, &format!("{other} {verb}")), found, "{other} {verb}");
            }
        }
    }
}

#[test]
fn help_shows_one_spelling_of_every_command_and_common_flag() {
    const OTHER_NAMES: [&str; 7] = ["max", "count", "expires", "expiry", "lifetime", "watch", "output-format"];
    for (path, command) in walk() {
        assert_eq!(command.get_visible_aliases().count(), 0, "{path}");
        assert!(!["show", "follow", "describe", "ls", "rm"].contains(&command.get_name()), "{path}");
        for flag in command.get_arguments() {
            let Some(name) = flag.get_long() else { continue };
            assert!(!OTHER_NAMES.contains(&name), "{path} --{name}");
            assert!(flag.get_visible_aliases().unwrap_or_default().is_empty(), "{path} --{name}");
            match name {
                "output" => assert_eq!(flag.get_short(), Some('o'), "{path}"),
                "follow" => assert_eq!(flag.get_short(), Some('f'), "{path}"),
                _ => {}
            }
        }
    }
}

/// An unset shell variable gives an empty value, which the API would read as all rooms or all participants.
#[test]
fn flag_that_names_a_room_or_a_participant_refuses_an_empty_value() {
    for (path, command) in walk() {
        let with_value = command.get_arguments().filter(|flag| flag.get_action().takes_values());
        for name in with_value.filter_map(|flag| flag.get_long()) {
            if ["room", "rooms", "participant", "provider"].contains(&name) {
                let kind = refusal(&format!("{path} --{name}=")).kind();
                assert!(
                    matches!(kind, ErrorKind::InvalidValue | ErrorKind::ValueValidation),
                    "{path} --{name}: {kind}"
                );
            }
        }
    }
}

#[test]
fn only_commands_that_connect_take_a_context() {
    let mut root = command();
    root.build();
    let local =
        ["dev", "host", "gateway", "worker", "tables", "doctor", "recover", "context", "completions", "version"];
    let offline = ["list", "verify", "restore", "restore-file", "prune"].map(|verb| format!("backup {verb}"));
    for (path, command) in visible(&root, "").iter().filter(|(_, command)| !command.has_subcommands()) {
        let first = path.split(' ').next().unwrap();
        let connects = !local.contains(&first) && first != "mesh" && !offline.contains(path);
        assert_eq!(contexts::has_flag(command), connects, "{path}");
    }
    assert!(!contexts::has_flag(find(&root, "container-tool").unwrap()));
}

#[test]
fn guess_or_released_spelling_means_the_same_as_the_shown_one() {
    for (guess, shown) in [
        ("room list", "rooms list"),
        ("rooms queues list lab", "room queue list lab"),
        ("queues list --room lab", "room queue list lab"),
        ("room queue peek jobs --max 3 --room=lab", "room queue peek lab jobs --limit 3"),
        ("host list --hosts a:1", "node list --hosts a:1"),
        ("tables list lab", "room table list lab"),
        ("room --address http://a:1 -o json list", "rooms list --address http://a:1 --output json"),
        ("-ojson --token list room list", "rooms list --token list --output json"),
        ("room schedules list lab", "schedules list lab"),
        ("room trash list --room lab", "trash list lab"),
        ("rooms restore lab", "trash restore lab"),
        ("usage list 2030", "usage 2030"),
        ("webhooks get lab hook", "webhooks get hook --room lab"),
        ("webhooks create --url http://a lab hook", "webhooks create hook --room lab --url http://a"),
        ("webhooks incoming get --room lab hook", "webhooks incoming get lab hook"),
        ("room messages list lab", "room messaging history lab"),
        ("room messaging list lab", "room messaging recipients lab"),
        ("room sync show lab notes", "room documents get lab notes"),
        ("room table delete lab t --where true", "room table delete-rows lab t --where true"),
        ("room queue stats lab jobs --watch", "room queue stats lab jobs -f"),
        ("keys create --expires 1h", "keys create --ttl 1h"),
        ("room state create lab key 1", "room state put lab key 1 --if-absent"),
        ("room files create lab a.txt", "room files put lab a.txt --if-absent"),
        ("room secrets create lab name value", "room secrets put lab name value --if-version 0"),
        ("services create lab a.yaml", "services deploy lab a.yaml --if-absent"),
    ] {
        assert_eq!(meaning(guess), meaning(shown), "{guess}");
    }
}

#[test]
fn servers_start_as_released() {
    for (line, role) in [("tables", "Tables("), ("tables --hosts list", "Tables("), ("host --data list", "Host(")] {
        assert!(meaning(line).starts_with(role), "{line}");
    }
}

#[test]
fn guess_that_could_destroy_more_than_it_says_is_refused() {
    for line in ["room table delete lab t", "room tables delete lab t", "tables delete lab t"] {
        assert!(refusal(line).to_string().contains("delete-rows --where"), "{line}");
    }
    for line in ["providers create a --file f", "rooms delete --room a b", "room projects delete a --yes"] {
        refusal(line);
    }
}

#[test]
fn version_help_and_completions_are_printed() {
    assert_eq!(refusal("--version").kind(), ErrorKind::DisplayVersion);
    assert!(refusal("room list --help").to_string().contains("Usage: conclave rooms list"));
    assert!(refusal("--help").to_string().contains("\n Servers\n  host "));
    for shell in clap_complete::Shell::value_variants() {
        assert!(String::from_utf8(completions(*shell)).unwrap().contains("documents"), "{shell}");
    }
}
