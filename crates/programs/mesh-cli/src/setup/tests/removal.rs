//! Tests `setup --remove` after several runs of `setup`, and after the user has edited the files.

use std::fs;

use serde_json::json;

use super::{Home, read, write};
use crate::editors::EDITORS;
use crate::setup::{Format, Options, Request, parts};
use crate::workspace::Workspace;

const ALL_OPTIONS: Options = Options { http: false, approve: true, hook: true };

#[test]
fn remove_deletes_the_files_and_folders_that_setup_created_for_all_editors() {
    let home = Home::new();
    let before = home.snapshot();
    for editor in &EDITORS {
        home.install(&Request { options: ALL_OPTIONS, ..home.request_for_agent_workspace(editor.name, "backend") })
            .unwrap();
    }
    let folder = home.request_for_agent_workspace("codex", "backend").folder;
    Home::commit(parts::uninstall(&home.machine, &folder, None)).unwrap();
    assert_eq!(home.snapshot(), before);
    assert_eq!(Home::commit(parts::uninstall(&home.machine, &folder, None)).unwrap(), "");
}

#[test]
fn removing_one_of_two_editors_makes_the_other_the_default_editor_of_the_workspace() {
    let home = Home::new();
    let [cursor, codex] = ["cursor", "codex"].map(|editor| home.request(editor));
    home.install(&cursor).unwrap();
    home.install(&codex).unwrap();
    home.remove(&codex).unwrap();
    assert!(home.entry(&cursor).is_some() && !home.project.join(".codex").exists());
    assert_eq!(Workspace::read(&home.project).unwrap().unwrap().editor.as_deref(), Some("cursor"));
}

#[test]
fn file_shared_by_two_agents_is_restored_whichever_agent_is_removed_first() {
    for order in [[0, 1], [1, 0]] {
        let home = Home::new();
        let requests = ["backend", "tester"].map(|agent| home.request_for_agent_workspace("cline", agent));
        write(&home.file(&requests[0]), "{ \"mcpServers\": {   } } // mine");
        let before = home.snapshot();
        for request in &requests {
            home.install(request).unwrap();
        }
        assert_eq!(home.install(&requests[0]).unwrap(), "");
        home.remove(&requests[order[0]]).unwrap();
        assert!(home.entry(&requests[order[0]]).is_none() && home.entry(&requests[order[1]]).is_some());
        home.remove(&requests[order[1]]).unwrap();
        assert_eq!(home.snapshot(), before);
    }
}

#[test]
fn remove_restores_the_original_files_after_two_setups_with_different_options() {
    let home = Home::new();
    let request = home.request("claude-code");
    write(&home.file(&request), "{ }");
    write(&home.project.join(".claude/settings.json"), "{\"permissions\": {\"allow\": [\"Read\"]}}");
    let before = home.snapshot();
    home.install(&Request { options: ALL_OPTIONS, ..home.request("claude-code") }).unwrap();
    home.install(&Request { options: Options { http: true, ..ALL_OPTIONS }, ..home.request("claude-code") }).unwrap();
    home.remove(&request).unwrap();
    assert_eq!(home.snapshot(), before);
}

#[test]
fn remove_keeps_the_users_own_rules_in_settings_that_were_edited_after_setup() {
    let home = Home::new();
    let settings = home.project.join(".claude/settings.json");
    write(&settings, "{\n  \"permissions\": {\"allow\": [\"Read\", \"mcp__mesh__meshcode_wait\"]}\n}\n");
    let request = Request { options: ALL_OPTIONS, ..home.request("claude-code") };
    home.install(&request).unwrap();
    write(&settings, read(&settings).replace("\"Read\"", "\"Read\", \"Edit\""));
    home.remove(&request).unwrap();
    let expected = json!({"permissions": {"allow": ["Read", "Edit", "mcp__mesh__meshcode_wait"]}});
    assert_eq!(serde_json::from_str::<serde_json::Value>(&read(&settings)).unwrap(), expected);
}

#[test]
fn removal_keeps_the_users_additions_to_files_that_setup_created() {
    let home = Home::new();
    let request = home.request_for_agent_workspace("codex", "backend");
    home.install(&request).unwrap();
    let instructions = request.folder.join("AGENTS.md");
    write(&instructions, read(&instructions) + "Write tests.\n");
    let file = home.file(&request);
    write(&file, format!("# above\n{}\n[mcp_servers.mine]\ncommand = \"x\"\n", read(&file)));
    home.remove(&request).unwrap();
    assert_eq!(read(&instructions), "Write tests.\n");
    assert_eq!(read(&file), "# above\n\n[mcp_servers.mine]\ncommand = \"x\"\n");
    assert!(!request.folder.join("CLAUDE.md").exists() && Workspace::read(&request.folder).unwrap().is_none());
}

#[test]
fn removal_deletes_a_user_edited_server_entry_but_keeps_another_server_of_the_same_name() {
    let home = Home::new();
    let request = home.request("cursor");
    let file = home.file(&request);
    home.install(&request).unwrap();
    write(&file, read(&file).replace("\"50\"", "\"70\""));
    home.remove(&request).unwrap();
    assert!(!file.exists());

    home.install(&request).unwrap();
    let replaced = r#"{"mcpServers": {"mesh": {"command": "other"}}}"#;
    write(&file, replaced);
    home.remove(&request).unwrap();
    assert_eq!(read(&file), replaced);
}

#[test]
fn setup_never_overwrites_an_older_backup_and_can_be_undone_without_its_own_backup() {
    let home = Home::new();
    let request = home.request("cursor");
    let file = home.file(&request);
    write(&file, "{\"a\": 1}");
    write(&file.with_added_extension("before-conclave"), "older");
    home.install(&request).unwrap();
    fs::remove_file(file.with_added_extension("before-conclave.2")).unwrap();
    home.remove(&request).unwrap();
    assert_eq!(Format::Json.read(&read(&file)).unwrap(), json!({"a": 1}));
    assert_eq!(read(&file.with_added_extension("before-conclave")), "older");
}

#[test]
fn setup_recreates_a_deleted_workspace_and_removal_works_without_the_workspace() {
    let home = Home::new();
    let before = home.snapshot();
    let request = home.request_for_agent_workspace("claude-code", "backend");
    home.install(&request).unwrap();
    let installed = home.snapshot();
    fs::remove_dir_all(&request.folder).unwrap();
    home.install(&request).unwrap();
    assert_eq!(home.snapshot(), installed);
    fs::remove_dir_all(&request.folder).unwrap();
    home.remove(&request).unwrap();
    assert_eq!(home.snapshot(), before);
}

#[test]
fn failed_file_write_rolls_back_the_earlier_writes() {
    let home = Home::new();
    let request = home.request("vscode");
    let plan = parts::install(&home.machine, &home.program, &request);
    write(&home.project.join(".vscode"), "a file where the folder is needed");
    let before = home.snapshot();
    assert!(Home::commit(plan).unwrap_err().to_string().contains("cannot write"));
    assert_eq!(home.snapshot(), before);
}
