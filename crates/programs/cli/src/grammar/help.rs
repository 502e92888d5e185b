//! Groups the subcommands in the help of the commands that have many.

use std::fmt::Write;

use clap::Command;

/// A title, and the names of its subcommands.
type Group = (&'static str, &'static str);

pub(super) const GROUPS: &[(&str, &[Group])] = &[
    (
        "",
        &[
            ("Start", "dev console context completions version"),
            ("Rooms and their data", "rooms room pools trash"),
            ("Automation", "schedules webhooks mailboxes services runs routes mesh parc"),
            ("Access", "token keys participants revocations providers"),
            ("Tenants", "projects quota usage model-usage audit"),
            ("Servers", "host gateway worker tables"),
            ("Operations", "status node leader regroup cluster-token backup recover doctor"),
        ],
    ),
    (
        "room",
        &[
            ("Work", "queue jobs streams container"),
            ("Data", "state documents files sql table memory commit history"),
            ("Participants", "participants messaging tools"),
            ("Access", "secrets keys"),
        ],
    ),
    (
        "room queue",
        &[
            ("Send and receive", "send receive tail ack nack extend"),
            ("Look", "peek search causes get-item size stats"),
            ("Move and discard", "cancel redrive move purge"),
            ("Manage", "list get create update delete open close pause resume"),
        ],
    ),
];

/// Replaces clap's list of subcommands, which has no groups.
pub(super) fn group(command: Command, path: &str) -> Command {
    let Some((_, groups)) = GROUPS.iter().find(|(of, _)| *of == path) else { return command };
    let (header, literal) = (command.get_styles().get_header(), command.get_styles().get_literal());
    let width = command.get_subcommands().map(|subcommand| subcommand.get_name().len()).max().unwrap_or_default();
    let mut list = String::new();
    for (title, names) in *groups {
        // The titles are indented less than the names, so a program that reads the section `Commands` skips them.
        // Writing to a string does not fail.
        let _ = writeln!(list, "\n {header}{title}{header:#}");
        for subcommand in names.split(' ').filter_map(|name| command.find_subcommand(name)) {
            let about = subcommand.get_about().map(ToString::to_string).unwrap_or_default();
            let _ = writeln!(list, "  {literal}{:width$}{literal:#}  {about}", subcommand.get_name());
        }
    }
    let template = format!(
        "{{about-with-newline}}\n{{usage-heading}} {{usage}}\n\n{header}Commands:{header:#}\n{list}\n\
         {header}Options:{header:#}\n{{options}}{{after-help}}"
    );
    command.help_template(template)
}
