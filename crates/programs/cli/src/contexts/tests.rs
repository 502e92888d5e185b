//! Tests the file of contexts, and what commands take from it. `tests/manual/pages/cli.sh` tests the variables.

use std::fs;
use std::os::unix::fs::PermissionsExt;

use anyhow::Result;
use tempfile::TempDir;

use super::*;
use crate::flags::Command;
use crate::grammar::Parsed;

const FILE: &str = r#"current = "home"
[contexts.home]
address = "https://home:1"
token = "home-token"
tls_ca = "ca.pem"
project = "shop"
hosts = "home:2,home:3"
cluster_token = "home-cluster-token"
[contexts.work]
address = "https://work:1"
token = "work-token"
"#;

fn store(content: &str) -> (TempDir, Store) {
    let folder = TempDir::new().unwrap();
    let store = Store::new(folder.path().into());
    fs::write(store.path(), content).unwrap();
    (folder, store)
}

fn parse(line: &str) -> Parsed {
    Parsed::new(format!("conclave {line}").split(' ').map(Into::into).collect()).unwrap()
}

fn choice(store: &Store, line: &str) -> Result<Choice> {
    choose(&parse(line).given().unwrap(), Ok(store.clone()))
}

/// Returns the ids of the flags that get a value from a context.
fn taken(store: &Store, line: &str) -> String {
    choice(store, line).unwrap().defaults.iter().map(|(id, _)| *id).collect::<Vec<_>>().join(" ")
}

fn refusal(store: &Store, line: &str) -> String {
    format!("{:#}", choice(store, line).err().unwrap())
}

fn command(store: &Store, line: &str) -> Command {
    parse(line).finish(&choice(store, line).unwrap().defaults).unwrap().command
}

fn context(address: &str) -> Context {
    Context([("address".to_owned(), address.to_owned())].into())
}

#[test]
fn flags_take_precedence_over_the_named_context_and_that_over_the_current_one() {
    let (_folder, store) = store(FILE);
    for (line, address, token) in [
        ("room queue list lab", "https://home:1", Some("home-token")),
        ("room queue list lab --context work", "https://work:1", Some("work-token")),
        ("--context work room queue list lab", "https://work:1", Some("work-token")),
        ("room --token own queue list lab", "https://home:1", Some("own")),
        ("room queue list lab --address https://home:1/", "https://home:1/", Some("home-token")),
        ("room queue list lab --address https://other:1", "https://other:1", None),
        ("room --address http://home:1 queue list lab", "http://home:1", None),
    ] {
        let Command::Room { client, .. } = command(&store, line) else { panic!("another command") };
        assert_eq!((client.address.as_str(), client.token.as_deref()), (address, token), "{line}");
    }
}

#[test]
fn operator_commands_take_hosts_cluster_token_and_project() {
    let (folder, store) = store(FILE);
    let Command::Leader(leader) = command(&store, "leader --room lab") else { panic!("another command") };
    assert_eq!(leader.operator.hosts().unwrap().len(), 2);
    assert_eq!(leader.operator.token().unwrap(), "home-cluster-token".parse().unwrap());
    assert_eq!(leader.project.to_string(), "shop");
    let Command::Keys { flags, .. } = command(&store, "keys list") else { panic!("another command") };
    assert!(flags.operator.token().is_ok());
    assert_eq!(flags.client.tls_ca, Some(folder.path().join("ca.pem")));
    assert!(!taken(&store, "backup restore-room --room a --to b --repository r").contains("project"));
}

#[test]
fn command_that_names_another_cluster_takes_nothing_and_can_say_why() {
    let (_folder, store) = store(FILE);
    for line in [
        "rooms list --address https://other:1",
        // The cluster token would sign an operator's token for this address.
        "keys list --address https://other:1",
        "keys list --hosts other:2",
        "status --hosts home:2,other:2",
    ] {
        assert_eq!(taken(&store, line), "", "{line}");
        assert!(choice(&store, line).unwrap().explanation.unwrap().contains("home is not used"), "{line}");
    }
    assert!(choice(&store, "rooms list --context home --address other:1").unwrap().notice.is_some());
    assert!(taken(&store, "status --hosts home:3").contains("cluster_token"));

    let mut given = parse("node remove a").given().unwrap();
    given.address_variable = Some("https://other:1".to_owned());
    assert!(choose(&given, Ok(store)).unwrap().defaults.is_empty());
}

#[test]
fn own_credential_is_never_outranked_by_one_of_the_context() {
    let (_folder, store) = store(FILE);
    for line in ["keys list --token weak", "keys list --api-key key", "status --cluster-token-file file"] {
        assert_eq!(taken(&store, line), "address tls_ca hosts", "{line}");
    }
    for line in ["keys list --token home-token", "token create --name ann --token unused"] {
        assert!(taken(&store, line).contains("cluster_token"), "{line}");
    }
}

#[test]
fn damaged_file_is_named_without_its_secrets_and_spares_commands_with_their_own_address() {
    for content in [
        FILE.replace("\"home-token\"", "home-token"),
        FILE.replace("\ntoken = \"home", "\ntokn = \"home"),
        FILE.replace("home-cluster-token", "home-token"),
        FILE.replace("address = \"https://home:1\"", ""),
        FILE.replace("hosts = \"home:2,home:3\"", ""),
        "[contexts]\nhome = \"home-token\"".to_owned(),
    ] {
        let (_folder, store) = store(&content);
        let error = refusal(&store, "rooms list");
        assert!(error.starts_with(store.path().to_str().unwrap()) && error.contains("\nremedy: "), "{error}");
        assert!(!error.contains("home-token"), "{error}");
        for line in ["rooms list --address a:1 --token own", "status --hosts a:1 --cluster-token-file file"] {
            let choice = choice(&store, line).unwrap();
            assert!(choice.defaults.is_empty() && choice.notice.is_none() && choice.explanation.is_none());
        }
    }
}

#[test]
fn damaged_file_is_not_overwritten() {
    let (_folder, store) = store("current = ");
    assert!(store.update(|_| Ok(())).is_err());
    assert_eq!(fs::read_to_string(store.path()).unwrap(), "current = ");
}

#[test]
fn unknown_context_is_refused_and_a_missing_file_is_empty() {
    let (_folder, store) = store(FILE);
    assert!(refusal(&store, "rooms list --context hom").contains("no context \"hom\""));
    fs::remove_file(store.path()).unwrap();
    assert_eq!(taken(&store, "rooms list"), "");
}

#[test]
fn file_saved_by_a_windows_editor_is_read() {
    let (_folder, store) = store(&format!("\u{feff}{}", FILE.replace('\n', "\r\n")));
    assert_eq!(taken(&store, "rooms list --context work"), "address token");
}

#[test]
fn only_the_owner_can_read_a_written_file() {
    let (_folder, store) = store(FILE);
    fs::set_permissions(store.path(), fs::Permissions::from_mode(0o644)).unwrap();
    store.update(|file| Ok(file.contexts.insert("new.one".into(), context("a:1")))).unwrap();
    assert_eq!(fs::metadata(store.path()).unwrap().permissions().mode() & 0o777, 0o600);
    assert_eq!(store.read().unwrap().contexts.len(), 3);
}

#[test]
fn folder_is_the_first_absolute_one_of_xdg_and_home() {
    let path = |xdg: &str, home: &str| {
        Store::in_configuration_folder(Some(xdg.into()), Some(home.into())).map(|store| store.path())
    };
    assert_eq!(path("/xdg", "/home"), Some("/xdg/conclave/contexts.toml".into()));
    assert_eq!(path("", "/home"), Some("/home/.config/conclave/contexts.toml".into()));
    assert_eq!(path(".", ""), None);
}

#[test]
fn dev_keeps_the_current_context_and_a_users_own_context_named_dev() {
    let (_folder, store) = store(&FILE.replace("contexts.work", "contexts.dev"));
    let dev = DevContext::write(&store, context("a:1")).unwrap();
    assert_eq!((dev.name.as_str(), dev.other_current.as_deref()), ("dev-2", Some("home")));
    let file = store.read().unwrap();
    assert_eq!((file.current.as_deref(), file.contexts["dev"].address()), (Some("home"), "https://work:1"));
}

#[test]
fn context_of_an_ended_dev_is_refused_until_the_next_one_replaces_it() {
    let (_folder, store) = store("");
    let dev = DevContext::write(&store, context("a:1")).unwrap();
    assert!(taken(&store, "rooms list").contains("address"));
    drop(dev);
    assert!(refusal(&store, "rooms list").contains("`conclave dev` that has ended"));
    assert_eq!(taken(&store, "rooms list --token own"), "");

    let dev = DevContext::write(&store, context("b:1")).unwrap();
    assert_eq!((dev.name.as_str(), dev.other_current.as_deref()), ("dev", None));
    assert_eq!(choice(&store, "rooms list").unwrap().defaults[0].1, "b:1");
}
