//! Tests the flags of the commands for projects, credentials and secrets.

use super::*;

fn command(arguments: &str) -> Command {
    parse(&format!("conclave {arguments}")).unwrap_or_else(|error| panic!("{arguments}: {error}")).command
}

#[test]
fn project_flags_are_accepted_before_and_after_the_subcommand() {
    for line in ["keys --project shop --hosts a:1 list", "keys list --project shop --hosts a:1"] {
        let Command::Keys { flags, .. } = command(line) else { panic!("another command") };
        assert_eq!(flags.project.unwrap().as_str(), "shop");
        assert_eq!(flags.operator.hosts().unwrap()[0].to_string(), "a:1");
    }
}

#[test]
fn token_create_uses_the_default_project_only_if_no_api_key_is_given() {
    let project = |flags: &str| match command(&format!("token create --name ann{flags}")) {
        Command::Token { command: TokenCommand::Create(create) } => create.project.map(|project| project.to_string()),
        _ => panic!("another command"),
    };
    assert_eq!(project("").as_deref(), Some("default"));
    assert_eq!(project(" --api-key k"), None);
    assert_eq!(project(" --api-key k --project shop").as_deref(), Some("shop"));
}

#[test]
fn debug_output_of_flags_omits_keys_and_secret_values() {
    for line in [
        "keys list --api-key HIDDEN",
        "keys revoke ck_id_HIDDEN",
        "token revoke HIDDEN",
        "token inspect HIDDEN",
        "room keys redeem HIDDEN",
        "room secrets put lab name HIDDEN",
    ] {
        assert!(!format!("{:?}", command(line)).contains("HIDDEN"), "{line}");
    }
}

#[test]
fn missing_or_contradictory_arguments_are_refused() {
    command("token revoke --id a --expire-time 2030-01-31T09:00:00Z");
    for line in [
        "token revoke",
        "token revoke a --id b",
        "token revoke a --file b",
        "token revoke a --expire-time 2030-01-31T09:00:00Z",
        "providers put login",
        "room keys redeem",
        "room keys create lab --name ann",
        "room keys create lab --name ann --scope sync --invite-prefix mc_inv_",
        "room secrets put lab name",
        "room secrets put lab name value --file -",
    ] {
        assert!(parse(&format!("conclave {line}")).is_err(), "{line}");
    }
}

#[test]
fn empty_etag_is_refused() {
    for verb in ["update", "delete"] {
        let error = Cli::try_parse_from(["conclave", "rooms", verb, "lab", "--etag", ""]).unwrap_err().to_string();
        assert!(error.contains("--etag") && error.contains("must not be empty"), "{error}");
    }
}

#[test]
fn usage_of_put_shows_the_value_last() {
    for (noun, expected) in [("state", "<ROOM> <KEY> <VALUE|"), ("secrets", "<ROOM> <NAME> <VALUE|")] {
        let help = parse(&format!("conclave room {noun} put --help")).unwrap_err().to_string();
        assert!(help.contains(expected), "{help}");
    }
}

#[test]
fn usage_of_restore_shows_the_version_last() {
    let help = parse("conclave room sync restore --help").unwrap_err().to_string();
    assert!(help.contains("<ROOM> <DOCUMENT> <VERSION|"), "{help}");
}
