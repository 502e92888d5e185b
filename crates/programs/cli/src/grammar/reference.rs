//! Generates `docs/commands.md` from the tree of commands, and `docs/options.md` from the options' `Spec`s.

use std::collections::BTreeMap;
use std::path::Path;

use clap::{Arg, Command};

use super::tests::visible;
use super::{command, find, help};
use crate::config::options::{self, Section};
use crate::contexts;

const COMMANDS: &str = "# Commands

Generated from the command line's definition by a test; edit the comments in `crates/programs/cli/src/flags`.

[The command line](cli.md) explains the grammar and contexts.
Commands that talk to a cluster also take those [flags for the connection](#connection) that they need.
The flags of the servers are in [Options](options.md).
`-o json` or `--output json` prints JSON, wherever a command's `--help` shows that flag.
";

const OPTIONS: &str = "# Options

Generated from `crates/programs/cli/src/config/options` by a test; edit the descriptions there.

`conclave host`, `gateway`, `worker` and `tables` read these options.
A flag takes precedence over a variable, and a variable over the TOML file that `--config` or `CONCLAVE_CONFIG` names.
In flags and variables, the items of a list are separated by commas.
[`deploy/conclave.toml`](../deploy/conclave.toml) is a sample of the file.
";

/// Commands whose flags are options of the servers.
const SERVERS: [&str; 7] = ["host", "gateway", "worker", "tables", "doctor host", "doctor gateway", "doctor tables"];

fn row<const N: usize>(cells: [&str; N]) -> String {
    format!("| {} |\n", cells.map(|cell| cell.replace('|', "\\|").replace('\n', " ")).join(" | "))
}

fn head<const N: usize>(titles: [&str; N]) -> String {
    format!("\n{}{}", row(titles), row(["---"; N]))
}

/// Escapes the characters that Markdown would interpret outside of code spans.
fn prose(text: &str) -> String {
    let escape = |(index, part): (usize, &str)| match index % 2 {
        0 => part.replace('*', "\\*").replace('<', "\\<"),
        _ => part.to_owned(),
    };
    text.split('`').enumerate().map(escape).collect::<Vec<_>>().join("`")
}

fn commands_page() -> String {
    let mut root = command();
    root.build();
    let mut page = COMMANDS.to_owned() + &head(["Topic", "Commands"]);
    let (_, groups) = help::GROUPS[0];
    for (title, names) in groups {
        let links: Vec<String> = names.split(' ').map(|name| format!("[{name}](#conclave-{name})")).collect();
        page += &row([title, &links.join(", ")]);
    }
    let mut connection = BTreeMap::new();
    for name in groups.iter().flat_map(|(_, names)| names.split(' ')) {
        let first = find(&root, name).unwrap();
        for (path, command) in [vec![(name.to_owned(), first.clone())], visible(first, name)].concat() {
            let flags = command.get_arguments().filter(|flag| is_for_connection(flag));
            connection.extend(flags.map(|flag| (flag.get_id().to_string(), argument_row(flag))));
            page += &section(&path, command);
        }
    }
    page + "\n## Connection\n" + &head(["Flag", "Meaning"]) + &connection.into_values().collect::<String>()
}

fn is_for_connection(flag: &Arg) -> bool {
    flag.get_help_heading() == Some(contexts::HEADING)
}

fn section(path: &str, mut command: Command) -> String {
    let level = if path.contains(' ') { "###" } else { "##" };
    let about = command.get_long_about().or(command.get_about()).map(ToString::to_string).unwrap_or_default();
    let mut text = format!("\n{level} conclave {path}\n\n{}.\n", prose(about.trim_end_matches('.')));
    let notes = command.get_after_help().map(|notes| format!("\n```text\n{}\n```\n", notes.to_string().trim_end()));
    if SERVERS.contains(&path) {
        return text + "Its flags are in [Options](options.md).\n";
    }
    if !command.has_subcommands() {
        text += &format!("\n```text\n{}\n```\n", command.render_usage().to_string().trim_start_matches("Usage: "));
        let is_own = |flag: &&Arg| {
            !flag.is_hide_set() && !is_for_connection(flag) && !matches!(flag.get_long(), Some("help" | "output"))
        };
        let operands = command.get_positionals().filter(|operand| operand.get_help().is_some());
        let flags = command.get_arguments().filter(|flag| !flag.is_positional());
        let rows: String = operands.chain(flags).filter(is_own).map(argument_row).collect();
        if !rows.is_empty() {
            text += &(head(["Argument", "Meaning"]) + &rows);
        }
    }
    text + &notes.unwrap_or_default()
}

fn argument_row(argument: &Arg) -> String {
    let takes_value = argument.get_action().takes_values();
    let short = argument.get_short().map(|short| format!("-{short}, ")).unwrap_or_default();
    let mut meaning = prose(&argument.get_help().map(ToString::to_string).unwrap_or_default());
    let values = argument.get_possible_values();
    let values: Vec<&str> = values.iter().filter(|value| !value.is_hide_set()).map(|value| value.get_name()).collect();
    if takes_value && !values.is_empty() {
        meaning += &format!(" [values: `{}`]", values.join("`, `"));
    }
    if let Some(default) = argument.get_default_values().first().filter(|default| takes_value && !default.is_empty()) {
        meaning += &format!(" [default: `{}`]", default.display());
    }
    if let Some(variable) = argument.get_env() {
        meaning += &format!(" [variable: `{}`]", variable.display());
    }
    row([&format!("`{short}{argument}`"), meaning.trim()])
}

fn options_page() -> String {
    let mut page = OPTIONS.to_owned();
    for section in Section::ALL {
        page += &format!("\n## {}\n\n{}\n", section.name(), section.description());
        page += &head(["Option, flag and variable", "Meaning", "Default", "Since"]);
        for spec in options::ALL.iter().filter(|spec| spec.section == section) {
            let names = format!("`{}`<br>`--{}`<br>`{}`", spec.field(), spec.flag, spec.variable());
            let default = spec.default.filter(|default| !default.is_empty());
            let default = default.map_or("none".to_owned(), |default| format!("`{default}`"));
            page += &row([&names, &prose(spec.meaning), &default, spec.since]);
        }
    }
    page
}

/// Fails if the page in `docs/` differs from `page`. `CONCLAVE_REWRITE=1` overwrites the file instead.
fn compare(name: &str, page: &str) {
    // Checkouts may share a target folder, so a path from `env!` could point to another checkout.
    let path = Path::new(&std::env::var("CARGO_MANIFEST_DIR").unwrap()).join("../../../docs").join(name);
    if std::env::var_os("CONCLAVE_REWRITE").is_some() {
        std::fs::write(&path, page).unwrap();
    }
    let committed = std::fs::read_to_string(&path).unwrap_or_default();
    assert!(committed == page, "docs/{name} is out of date: run `cargo xtask fix`");
}

#[test]
fn commands_reference_matches_the_tree() {
    compare("commands.md", &commands_page());
}

#[test]
fn options_reference_matches_the_specs() {
    compare("options.md", &options_page());
}
