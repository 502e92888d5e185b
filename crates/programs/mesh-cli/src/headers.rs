//! The command `headers`: prints the HTTP headers that Claude Code needs to call a gateway directly, without the
//! bridge.
//!
//! Claude Code runs this command as its `headersHelper`, through a shell, each time it connects. The headers include a
//! window name. The name is derived from the editor's process, so it survives a reconnect and differs between editors.
//! If the command cannot find that process, as on Windows, all editors that work in the same folder on one machine get
//! the same name.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::io::Write;
use std::process::{Command, Stdio};

use anyhow::Result;
use serde_json::json;

use crate::login;
use crate::slot::Slot;

/// Maximum number of characters of the editor's name, and of the machine's name, in the `Conclave-Client` header.
const MAX_NAME_CHARS: usize = 30;
/// Shells to skip when searching this process's ancestors for the editor. An editor may start this process through a
/// new shell for each connection, so a shell does not identify the editor.
const SHELLS: [&str; 9] = ["sh", "bash", "dash", "ash", "zsh", "ksh", "fish", "csh", "tcsh"];
/// Maximum number of ancestor processes to inspect when looking for the editor's process.
const MAX_ANCESTORS: usize = 8;

#[derive(Debug, clap::Args)]
pub(crate) struct HeadersArgs {
    /// The agent that the editor acts as.
    #[arg(value_name = "MESH/AGENT")]
    slot: Slot,
}

pub(crate) async fn run(args: HeadersArgs, address: Option<&str>) -> Result<()> {
    let login = login::for_agent(address, &args.slot).await?;
    let host = host_name();
    let editor = parent_id().and_then(|parent| find_editor(parent, describe_process));
    let folder = editor.is_none().then(|| std::env::current_dir().ok());
    let mut hasher = DefaultHasher::new();
    (&host, editor.map(|(id, process)| (id, process.start)), folder).hash(&mut hasher);
    let headers = json!({
        "Authorization": format!("Bearer {}", login.key),
        "Conclave-Window": format!("{:016x}", hasher.finish()),
        "Conclave-Client": client_header_value("claude-code", &host),
    });
    Ok(writeln!(std::io::stdout(), "{headers}")?)
}

/// Returns the value of the header `Conclave-Client`, such as "cursor on laptop". The value tells a user which editor
/// window is acting as an agent.
pub(crate) fn client_header_value(editor: &str, host: &str) -> String {
    let printable = |name: &str| -> String {
        let replace = |letter: char| if letter == ' ' || letter.is_ascii_graphic() { letter } else { '?' };
        name.chars().take(MAX_NAME_CHARS).map(replace).collect()
    };
    format!("{} on {}", printable(editor), printable(host)).trim().to_owned()
}

pub(crate) fn host_name() -> String {
    let name = std::fs::read_to_string("/proc/sys/kernel/hostname")
        .ok()
        .or_else(|| std::env::var("COMPUTERNAME").ok())
        .or_else(|| output_of(&mut Command::new("/bin/hostname")));
    name.as_deref().map(str::trim).filter(|name| !name.is_empty()).unwrap_or("an unknown host").to_owned()
}

#[derive(Debug, PartialEq, Eq)]
struct Process {
    parent: u32,
    /// Start time of the process. Its format does not matter: it only distinguishes the process from an earlier process
    /// with the same id.
    start: String,
    program: String,
}

/// Returns the nearest process that is not a shell, beginning with `id` and following the parents.
fn find_editor(mut id: u32, describe: impl Fn(u32) -> Option<Process>) -> Option<(u32, Process)> {
    for _ in 0..MAX_ANCESTORS {
        let process = describe(id)?;
        // A login shell has a dash in front of its name.
        let name = process.program.rsplit('/').next()?.trim_start_matches('-');
        if !SHELLS.contains(&name) {
            return Some((id, process));
        }
        id = process.parent;
    }
    None
}

#[cfg(unix)]
fn parent_id() -> Option<u32> {
    Some(std::os::unix::process::parent_id())
}

#[cfg(not(unix))]
fn parent_id() -> Option<u32> {
    None
}

fn describe_process(id: u32) -> Option<Process> {
    if let Ok(stat) = std::fs::read_to_string(format!("/proc/{id}/stat")) {
        return parse_stat(&stat);
    }
    let mut ps = Command::new("/bin/ps");
    ps.args(["-o", "ppid=", "-o", "lstart=", "-o", "comm=", "-p", &id.to_string()]).env("LC_ALL", "C").env("TZ", "UTC");
    parse_ps(&output_of(&mut ps)?)
}

/// Parses `/proc/ID/stat` of Linux. The program is field 2, the parent field 4, and the start time field 22.
fn parse_stat(stat: &str) -> Option<Process> {
    let (program, rest) = stat.split_once('(')?.1.rsplit_once(')')?;
    let mut fields = rest.split_whitespace();
    let parent = fields.nth(1)?.parse().ok()?;
    Some(Process { parent, start: fields.nth(17)?.to_owned(), program: program.to_owned() })
}

/// Parses a line of `ps` output: the parent's process id, the start time (five words), and the program.
fn parse_ps(line: &str) -> Option<Process> {
    let words: Vec<&str> = line.split_whitespace().collect();
    let parent = words.first()?.parse().ok()?;
    Some(Process { parent, start: words.get(1..6)?.join(" "), program: words.get(6..)?.join(" ") })
}

fn output_of(command: &mut Command) -> Option<String> {
    let output = command.stdin(Stdio::null()).output().ok().filter(|output| output.status.success())?;
    String::from_utf8(output.stdout).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn process(parent: u32, start: &str, program: &str) -> Process {
        Process { parent, start: start.to_owned(), program: program.to_owned() }
    }

    #[test]
    fn editor_process_is_the_nearest_ancestor_process_that_is_not_a_shell() {
        let programs = ["init", "-zsh", "claude", "/bin/sh", "bash"];
        let describe = |id: u32| Some(process(id.checked_sub(1)?, "0", programs[id as usize]));
        for first in 2..=4 {
            assert_eq!(find_editor(first, describe).map(|(id, _)| id), Some(2));
        }
        assert_eq!(find_editor(1, describe), None);
    }

    #[test]
    fn process_descriptions_of_linux_and_macos_are_parsed() {
        let stat = "42 (my (editor)) S 7 42 42 0 -1 4194304 1 0 0 0 0 0 0 0 20 0 1 0 98765 1000 10";
        assert_eq!(parse_stat(stat), Some(process(7, "98765", "my (editor)")));
        let line = "    7 Sat Dec  5 17:40:01 2026     /Applications/My Editor\n";
        assert_eq!(parse_ps(line), Some(process(7, "Sat Dec 5 17:40:01 2026", "/Applications/My Editor")));
        assert_eq!(parse_ps("7 Sat"), None);
    }

    #[test]
    fn client_name_is_short_printable_ascii() {
        assert_eq!(client_header_value("Visual Studio Code", "büro\n"), "Visual Studio Code on b?ro?");
        assert_eq!(client_header_value(&"e".repeat(500), &"h".repeat(500)).len(), 64);
    }
}
