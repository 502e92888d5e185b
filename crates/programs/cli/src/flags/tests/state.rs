//! Tests the parsing of `conclave room state …`.

use super::*;

fn state(line: &str) -> StateCommand {
    let parsed = parse(&format!("conclave room state {line}")).unwrap_or_else(|error| panic!("{line}: {error}"));
    let Command::Room { command: RoomCommand::State { command }, .. } = parsed.command else {
        panic!("another command")
    };
    command
}

#[test]
fn every_state_subcommand_has_valid_examples_in_its_help() {
    let cli = Cli::command();
    let group = cli.find_subcommand("room").and_then(|room| room.find_subcommand("state")).expect("room state");
    for command in group.get_subcommands() {
        let help = command.get_after_help().expect("examples").to_string();
        for example in help.lines().skip(1) {
            let before_redirection = example.split(" > ").next().unwrap_or_default().trim();
            assert!(before_redirection.starts_with(&format!("conclave room state {} ", command.get_name())));
            assert!(parse(before_redirection).is_ok(), "{example}: {:?}", parse(before_redirection).err());
        }
    }
}

#[test]
fn state_flags_are_accepted_including_those_missing_from_the_help_examples() {
    for line in [
        "room state get my-room a --for-update --field create-revision",
        "room state put my-room a --json {} --if-present --previous --output json",
        "room state put my-room a --text=--b --if-unchanged= --since 4",
        "room state put my-room a --file - --ttl 8784h",
        "room state put my-room a -5",
        "room state add my-room a 2 --ttl 1ms --if-revision 0 --previous",
        "room state delete my-room a --if-present --field revision",
        "room state watch my-room --after-revision 3 --until-live",
        "room state limits my-room --max-bytes 1048576 --max-change-bytes 17179869184",
        "rooms watch my-room --topic state",
    ] {
        let parsed = parse(&format!("conclave {line}"));
        assert!(parsed.is_ok(), "{line}: {:?}", parsed.err());
    }
}

#[test]
fn state_add_accepts_negative_numbers_and_adds_one_by_default() {
    for (line, delta) in [
        ("add my-room a", 1),
        ("add my-room a -1", -1),
        ("add my-room a --if-present -20 --previous", -20),
        ("add my-room a -9223372036854775808", i64::MIN),
    ] {
        let StateCommand::Add(add) = state(line) else { panic!("another command") };
        assert_eq!(add.delta, delta, "{line}");
    }
}

#[test]
fn invalid_state_arguments_are_rejected_with_a_message_that_states_the_rule() {
    let long = "x".repeat(513);
    for (line, rule) in [
        ("get my-room a\u{7}b", "without control characters"),
        (&format!("get my-room {long}"), "1 to 512 bytes"),
        (&format!("list my-room {long}"), "at most 512 bytes"),
        ("put my-room a", "required"),
        ("put my-room a b --file c", "cannot be used with"),
        ("put my-room a --json {", "must be JSON"),
        ("put my-room a b --header novalue", "must be key=value"),
        ("put my-room a b --ttl 0s", "must be 1ms to 8784h"),
        ("put my-room a b --ttl 876000h", "must be 1ms to 8784h"),
        ("put my-room a b --if-absent --if-revision 3", "cannot be used with"),
        ("put my-room a b --if-present --if-unchanged c --since 3", "cannot be used with"),
        ("put my-room a b --if-unchanged c", "--since"),
        ("put my-room a b --since 3", "--if-unchanged"),
        ("put my-room a b --if-absent --since 3", "cannot be used with"),
        ("put my-room a b --previous --field revision", "cannot be used with"),
        ("add my-room a 1.5", "invalid digit"),
        ("add my-room a 9223372036854775808", "too large"),
        ("watch my-room a --key b", "cannot be used with"),
        ("history my-room a --key b", "cannot be used with"),
        ("limits my-room --max-entries 0", "0 is not in"),
        ("limits my-room --max-change-bytes 1000", "1000 is not in"),
    ] {
        let error = parse(&format!("conclave room state {line}")).expect_err(line).to_string();
        assert!(error.contains(rule), "{line}: {error}");
    }
}
