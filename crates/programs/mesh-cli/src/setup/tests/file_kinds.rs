//! Tests the setup of every editor on many forms of existing configuration file, such as empty files and files with
//! comments.

use std::fs;

use super::{Home, read, write};
use crate::editors::EDITORS;
use crate::setup::{Format, Request};

// In the sample files, SERVERS stands for the key under which the editor lists its MCP servers, and OURS for the name
// of the entry that `setup` writes. Every comment in a sample contains the word "keep".
const JSON_COMMON: &str = "// keep 1\n{\n  \"z\": \"größe\", /* keep 2 */\n  \"SERVERS\": {\n    // keep 3\n    \
                           \"other\": {\"command\": \"x\"} // keep 4\n  }\n}\n";
const JSON_SAMPLES: [(&str, &str); 11] = [
    ("empty", ""),
    ("only white space", " \n\n"),
    ("only comments", "// keep 1\n/* keep 2 */\n"),
    ("only a comment without a line ending", "// keep"),
    ("empty object", "{}"),
    ("one line", r#"{"SERVERS":{"other":{"command":"x"}},"z":1}"#),
    ("no servers", "{\n    \"inputs\": []\n}\n"),
    ("only a comment in the servers", "{\n  \"SERVERS\": {\n    // keep\n  }\n}\n"),
    ("trailing commas", "{\n  \"SERVERS\": {\n    \"other\": {\"args\": [\"x\",],},\n  },\n}\n"),
    ("servers twice", "{\n  \"SERVERS\": {},\n  \"SERVERS\": {\"other\": {}}\n}\n"),
    ("foreign entry", "{\n  \"SERVERS\": {\n    // keep\n    \"OURS\": {\"command\": \"foreign\"}\n  }\n}\n"),
];
const TOML_COMMON: &str = "# keep 1\nmodel = \"größe\" # keep 2\n\n[SERVERS.other]\n  command = 'x'\n\n# keep 3\n\
                           [[profiles]]\ntext = \"\"\"\na\nb\"\"\"\n# keep 4\n";
const TOML_SAMPLES: [(&str, &str); 10] = [
    ("empty", ""),
    ("only comments", "# keep 1\n# keep 2\n"),
    ("one line", "model = \"x\""),
    ("empty table", "[SERVERS] # keep\n"),
    ("inline servers", "SERVERS = { other = { command = \"x\" } } # keep\n"),
    ("inline entries", "[SERVERS]\n# keep\nother = { command = \"x\", args = [\"y\",] }\n"),
    ("dotted keys", "SERVERS.other.command = \"x\" # keep\n"),
    ("foreign entry", "# keep\n[SERVERS.OURS]\ncommand = \"foreign\"\n[SERVERS.OURS.env]\nA = \"b\"\n[z]\na = 1\n"),
    ("foreign inline entry", "[SERVERS]\n# keep 1\nOURS = { command = \"foreign\" } # keep 2\n"),
    ("foreign dotted entry", "[SERVERS]\nOURS.command = \"foreign\"\n"),
];

/// Calls `check` for each editor and each sample text, with a home folder in which the editor's configuration file
/// contains that text.
fn for_each_sample_config_file(check: impl Fn(&Home, &Request, &str, &str)) {
    for editor in &EDITORS {
        let (common, special) = match editor.format {
            Format::Toml => (TOML_COMMON, TOML_SAMPLES.as_slice()),
            _ => (JSON_COMMON, JSON_SAMPLES.as_slice()),
        };
        let variants = [
            ("comments", common.to_owned()),
            ("CRLF", common.replace('\n', "\r\n")),
            ("mixed line endings", common.replacen('\n', "\r\n", 2)),
            ("byte order mark", format!("\u{feff}{common}")),
            ("only a byte order mark", "\u{feff}".to_owned()),
            ("tabs", common.replace("  ", "\t")),
            ("no final line ending", common.trim_end().to_owned()),
        ];
        for (kind, text) in special.iter().map(|(kind, text)| (*kind, (*text).to_owned())).chain(variants) {
            let home = Home::new();
            let request = home.request(editor.name);
            let text = text.replace("SERVERS", editor.servers_key).replace("OURS", &editor.entry_name(&request.slot));
            write(&home.file(&request), &text);
            check(&home, &request, &text, &format!("{}, {kind}", editor.name));
        }
    }
}

/// Parses an editor's configuration file, and removes the server entry that `setup` writes. Also removes the list of
/// servers if it is then empty.
fn config_without_mesh_entry(request: &Request, text: &str) -> serde_json::Map<String, serde_json::Value> {
    let mut document = request.editor.format.read(text).unwrap().as_object().cloned().unwrap_or_default();
    if let Some(servers) = document.get_mut(request.editor.servers_key).and_then(|value| value.as_object_mut()) {
        servers.remove(&request.editor.entry_name(&request.slot));
        if servers.is_empty() {
            document.remove(request.editor.servers_key);
        }
    }
    document
}

#[test]
fn setup_preserves_other_content_is_idempotent_and_remove_restores_the_exact_bytes() {
    for_each_sample_config_file(|home, request, original, case| {
        let before = home.snapshot();
        let file = home.file(request);
        let diff = home.install(request).unwrap_or_else(|error| panic!("{case}: {error:#}"));
        let text = read(&file);
        assert!(diff.lines().any(|line| line.starts_with('+') && line.contains("shop/backend")), "{case}: {diff}");
        let shows_foreign = diff.lines().any(|line| line.starts_with('-') && line.contains("foreign"));
        assert_eq!(shows_foreign, original.contains("foreign"), "{case}: {diff}");
        let entry = home.entry(request).unwrap();
        assert_eq!(crate::editors::entry::command_words(&entry)[0], home.program.path.to_str().unwrap(), "{case}");
        assert_eq!(config_without_mesh_entry(request, &text), config_without_mesh_entry(request, original), "{case}");
        assert_eq!(text.matches("keep").count(), original.matches("keep").count(), "{case}: {text}");
        assert_eq!(text.starts_with('\u{feff}'), original.starts_with('\u{feff}'), "{case}");
        if case.ends_with("CRLF") {
            assert_eq!(text.matches('\n').count(), text.matches("\r\n").count(), "{case}");
        }
        assert_eq!(read(&file.with_added_extension("before-conclave")), original, "{case}");

        let installed = home.snapshot();
        assert_eq!(home.install(request).unwrap(), "", "{case}");
        assert_eq!(home.snapshot(), installed, "{case}");
        home.remove(request).unwrap();
        assert_eq!(home.snapshot(), before, "{case}");
    });
}

#[test]
fn removal_keeps_the_users_later_edit_and_deletes_only_the_entry_that_setup_wrote() {
    for_each_sample_config_file(|home, request, original, case| {
        let file = home.file(request);
        home.install(request).unwrap();
        let comment = if request.editor.format == Format::Toml { "# keep mine" } else { "// keep mine" };
        write(&file, format!("{}\n{comment}\n", read(&file)));
        assert_eq!(home.install(request).unwrap(), "", "{case}");

        home.remove(request).unwrap_or_else(|error| panic!("{case}: {error:#}"));
        let text = read(&file);
        let old_entry = &request.editor.format.read(original).unwrap()[request.editor.servers_key];
        assert_eq!(home.entry(request).as_ref(), old_entry.get(request.editor.entry_name(&request.slot)), "{case}");
        assert_eq!(config_without_mesh_entry(request, &text), config_without_mesh_entry(request, original), "{case}");
        assert_eq!(text.matches("keep").count(), original.matches("keep").count() + 1, "{case}: {text}");
        assert!(!file.with_added_extension("before-conclave").exists(), "{case}");
    });
}

#[test]
fn unusable_file_is_left_alone_and_the_error_names_file_line_and_cause() {
    let utf16: Vec<u8> = "\u{feff}{}".encode_utf16().flat_map(u16::to_le_bytes).collect();
    let cases: [(&str, &[u8], &str); 10] = [
        ("cursor", b"{\n  \"a\": 1\n  \"b\": 2\n}", "Expected comma"),
        ("cursor", b"{\r\n  \"a\": 1,\r\n  'b': 2\r\n}", "line 3: "),
        ("cursor", b"// list\n[]", "line 2: the file must hold an object"),
        ("cursor", b"{\n  \"a\": 1,\n  \"mcpServers\": []\n}", "line 3: `mcpServers` must be an object"),
        ("cursor", b"{\n  \"a\": \"gr\xf6\xdfe\"\n}", "line 2: the text is not UTF-8"),
        ("cline", &utf16, "line 1: the text is not UTF-8"),
        ("cline", &utf16[2..], "line 1: the text is not UTF-8"),
        ("codex", &utf16, "line 1: the text is not UTF-8"),
        ("codex", b"a = 1\na = 2\n", "line 2: duplicate key"),
        ("codex", b"a = 1\nmcp_servers = 2\n", "line 2: `mcp_servers` must be a table"),
    ];
    for (editor, content, cause) in cases {
        let home = Home::new();
        let request = home.request(editor);
        write(&home.file(&request), content);
        let before = home.snapshot();
        let error = home.install(&request).unwrap_err().to_string();
        let file = home.file(&request);
        assert!(error.contains(&format!("{}: line ", file.display())) && error.contains(cause), "{error}");
        assert_eq!(home.snapshot(), before, "{cause}");
    }
}

#[test]
fn read_only_file_is_left_alone() {
    let home = Home::new();
    let request = home.request("cursor");
    let file = home.file(&request);
    write(&file, "{}");
    let mut permissions = fs::metadata(&file).unwrap().permissions();
    permissions.set_readonly(true);
    fs::set_permissions(&file, permissions).unwrap();
    assert!(home.install(&request).unwrap_err().to_string().contains("read-only"));
    assert_eq!(read(&file), "{}");
}

#[cfg(unix)]
#[test]
fn setup_keeps_a_symbolic_link_and_the_file_mode_and_gives_the_backup_that_mode() {
    use std::os::unix::fs::{PermissionsExt, symlink};

    let home = Home::new();
    let request = home.request("claude-code");
    let target = home.machine.home.join("dotfiles/mcp.json");
    write(&target, "{}\n");
    fs::set_permissions(&target, PermissionsExt::from_mode(0o640)).unwrap();
    symlink("../dotfiles/mcp.json", home.file(&request)).unwrap();
    let mode = |path: &std::path::Path| fs::metadata(path).unwrap().permissions().mode() & 0o777;
    let before = home.snapshot();

    home.install(&request).unwrap();
    assert!(home.file(&request).is_symlink() && read(&target).contains("shop/backend"));
    assert_eq!((mode(&target), mode(&target.with_added_extension("before-conclave"))), (0o640, 0o640));
    home.remove(&request).unwrap();
    assert!(home.file(&request).is_symlink());
    assert_eq!((home.snapshot(), mode(&target)), (before, 0o640));
}

#[cfg(unix)]
#[test]
fn link_to_a_missing_file_is_followed_and_a_loop_of_links_is_an_error() {
    let home = Home::new();
    let request = home.request("claude-code");
    std::os::unix::fs::symlink("../dotfiles/mcp.json", home.file(&request)).unwrap();
    let before = home.snapshot();
    home.install(&request).unwrap();
    assert!(home.file(&request).is_symlink() && home.entry(&request).is_some());
    home.remove(&request).unwrap();
    assert_eq!(home.snapshot(), before);

    fs::remove_file(home.file(&request)).unwrap();
    std::os::unix::fs::symlink(".mcp.json", home.file(&request)).unwrap();
    assert!(home.install(&request).unwrap_err().to_string().contains("cannot follow"));
}
