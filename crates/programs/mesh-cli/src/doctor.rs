//! The `doctor` command. Checks the user's key, the gateway, the clocks and every workspace, and says how to repair
//! each problem.

mod old_entries;

use std::time::SystemTime;

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use crate::Program;
use crate::api::Api;
use crate::editors::{self, Editor, entry};
use crate::login::{self, Login};
use crate::setup::console::say;
use crate::setup::journal::{EditorSetupRecord, Journal, WorkspaceRecord};
use crate::setup::{self, Consent, lookup};
use crate::slot::Slot;
use crate::workspace::{self, Machine, Workspace};

/// Largest difference between this machine's clock and the gateway's clock that `doctor` accepts. The limit is
/// generous, because a slow response adds to the measured difference.
const MAX_CLOCK_DIFFERENCE_SECONDS: u64 = 30;

/// Seconds for which the server keeps a `wait` call open by default. The option `hold` in the editor's MCP
/// configuration overrides this time.
const DEFAULT_HOLD_SECONDS: u64 = 50;

#[derive(Clone, Debug, clap::Args)]
pub(crate) struct DoctorArgs {
    /// Replace editor configuration entries of the old `meshcode` package without asking
    #[arg(long, short)]
    yes: bool,
}

/// Prints one line for each check and counts the failed ones.
#[derive(Default)]
struct Report {
    problems: usize,
}

impl Report {
    fn add(&mut self, subject: &str, result: Result<String>) {
        match result {
            Ok(finding) => say(format_args!("ok       {subject}: {finding}")),
            Err(error) => {
                self.problems += 1;
                say(format_args!("problem  {subject}: {error:#}"));
            }
        }
    }
}

pub(crate) async fn run(args: DoctorArgs, address: Option<&str>, program: &Program) -> Result<()> {
    let machine = Machine::from_environment()?;
    let journal = Journal::load(&machine)?;
    let mut report = Report::default();
    let login = check_key(&mut report, address).await;
    for record in &journal.workspaces {
        let slot = record.slot()?;
        let subject = format!("{slot} in {}", record.folder.display());
        report.add(&subject, check_workspace_file(record, &slot, program));
        report.add(&subject, check_agent(record, &slot, address, program).await);
        for editor in &record.editors {
            report.add(&subject, check_editor(&machine, record, editor, program));
        }
    }
    for warning in editors::EDITORS.iter().filter_map(|editor| warn_of_shared_agents(&machine, editor)) {
        say(format_args!("warning  {warning}"));
    }
    let consent = if args.yes { Consent::All } else { Consent::Nothing };
    for old in old_entries::find(&machine, &journal) {
        let subject = format!("entry `{}` of the old meshcode package in {}", old.name, old.file.display());
        report.add(&subject, old.replace(&machine, login.as_ref(), consent, program).await);
    }
    ensure!(report.problems == 0, "{} of the checks failed; each line with `problem` says what to do", report.problems);
    say("No problems found.");
    Ok(())
}

/// Checks that the gateway accepts the user's account key, or a guest key if there is no account key. Also compares
/// this machine's clock with the gateway's. Returns the key if the gateway accepts it.
async fn check_key(report: &mut Report, address: Option<&str>) -> Option<Login> {
    let answer = async {
        let login = login::find(address, None).or_else(|error| {
            login::guest_slots().iter().find_map(|slot| login::find(address, Some(slot)).ok()).ok_or(error)
        })?;
        let me = Api::new(&login)?.get("/me").await?;
        anyhow::Ok((login, me))
    };
    match answer.await {
        Ok((login, me)) => {
            let field = |name: &str| me[name].as_str().unwrap_or("unknown");
            let end = me["expires"].as_str().map(|time| format!(", valid until {time}")).unwrap_or_default();
            report.add("key", Ok(format!("{} {}{end}", field("account"), field("name"))));
            report.add("address", Ok(format!("{} answers, with version {}", login.address, field("version"))));
            report.add("clock", check_clock(field("time"), SystemTime::now()));
            Some(login)
        }
        Err(error) => {
            report.add("key and address", Err(error));
            None
        }
    }
}

fn check_clock(gateway_time: &str, now: SystemTime) -> Result<String> {
    let gateway: prost_types::Timestamp =
        gateway_time.parse().context("the gateway did not tell its time; check the address")?;
    let difference = prost_types::Timestamp::from(now).seconds.abs_diff(gateway.seconds);
    let finding = format!("this machine and the gateway differ by {difference} s");
    ensure!(difference <= MAX_CLOCK_DIFFERENCE_SECONDS, "{finding}; synchronize both clocks");
    Ok(finding)
}

fn check_workspace_file(record: &WorkspaceRecord, slot: &Slot, program: &Program) -> Result<String> {
    ensure!(
        Workspace::read(&record.folder)?.is_some_and(|workspace| workspace.slot == *slot),
        "{} is missing or names another agent; run `{}`, with --remove if you no longer need the workspace",
        workspace::FILE_NAME,
        setup::command_line(program, slot, &record.folder),
    );
    Ok(format!("{} names the agent", workspace::FILE_NAME))
}

async fn check_agent(
    record: &WorkspaceRecord,
    slot: &Slot,
    address: Option<&str>,
    program: &Program,
) -> Result<String> {
    let recorded = record.editors.last().map(|editor| editor.address.as_str());
    let login = login::for_agent(recorded.or(address), slot).await?;
    lookup::agent(&Api::new(&login)?, slot, program).await?;
    Ok(format!("the agent exists at {}", login.address))
}

/// Checks that the editor's configuration file parses, and that the program named in the file exists. Also checks that
/// a `wait` call ends before the editor's time limit for calls.
fn check_editor(
    machine: &Machine,
    workspace: &WorkspaceRecord,
    record: &EditorSetupRecord,
    program: &Program,
) -> Result<String> {
    let editor = editors::parse(&record.name)?;
    let slot = workspace.slot()?;
    let folder = &workspace.folder;
    let file = editor.file(machine, folder).display().to_string();
    let mut repair = format!("{} --editor {}", setup::command_line(program, &slot, folder), editor.name);
    let options = record.options;
    let flags = [(options.http, " --http"), (options.approve, " --approve"), (options.hook, " --hook")];
    repair.extend(flags.into_iter().filter_map(|(is_set, flag)| is_set.then_some(flag)));

    let entry = entry::read(machine, editor, folder, &slot)?
        .with_context(|| format!("{file} has no entry `{}`; run `{repair}`", editor.entry_name(&slot)))?;
    let helper = entry.get("headersHelper").and(record.program.to_str());
    if let Some(name) = entry::command_words(&entry).first().copied().or(helper) {
        let exists = machine.find_program(name, folder).is_some();
        ensure!(exists, "{file} names the program {name}, which is missing or not executable; run `{repair}`");
    }
    ensure!(!entry::is_outdated(editor, &entry), "{file} lacks settings that {} needs; run `{repair}`", editor.title);
    let hold = entry::hold_seconds(editor, &entry).unwrap_or(DEFAULT_HOLD_SECONDS);
    let limit = call_timeout_seconds(editor, &entry);
    let times = format!("{} ends a call after {limit} s and a wait has a hold of {hold} s", editor.title);
    ensure!(limit > hold as f64, "{times}, but the time limit in {file} must be above the hold; run `{repair}`");
    Ok(format!("{file} is in order; {times}"))
}

/// Returns a warning if one window of the editor can act as several agents.
fn warn_of_shared_agents(machine: &Machine, editor: &Editor) -> Option<String> {
    let entries = entry::read_server_entries(machine, editor, &machine.home).ok()?;
    let agents = entries.as_object()?.values().filter_map(|entry| entry::agent_of(editor, entry));
    let agents = Vec::from_iter(agents.map(|agent| agent.to_string()));
    (editor.has_machine_wide_config_file() && agents.len() > 1).then(|| {
        let (windows, agents) = (editor.windows_that_share_the_file(), lookup::list(&agents));
        format!("{windows} can act as each of {agents} and read their notes; `setup --remove` takes one out")
    })
}

fn call_timeout_seconds(editor: &Editor, entry: &Value) -> f64 {
    let set = editor.limit.as_ref().and_then(|limit| Some(entry[limit.key].as_f64()? / limit.units_per_second as f64));
    set.unwrap_or(editor.default_limit_seconds as f64)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::editors::EDITORS;
    use crate::setup::tests::{Home, read, write};

    fn check(home: &Home) -> Result<String> {
        let workspace = &Journal::load(&home.machine).unwrap().workspaces[0];
        check_editor(&home.machine, workspace, &workspace.editors[0], &home.program)
    }

    #[test]
    fn clocks_that_differ_by_more_than_the_limit_are_a_problem() {
        let at = |seconds| SystemTime::UNIX_EPOCH + Duration::from_secs(seconds);
        assert!(check_clock("1970-01-01T00:01:00.250Z", at(90)).is_ok());
        assert!(check_clock("1970-01-01T00:01:00Z", at(91)).unwrap_err().to_string().contains("31 s"));
        assert!(check_clock("1970-01-01T00:01:00Z", at(0)).is_err());
    }

    #[cfg(unix)]
    #[test]
    fn doctor_check_passes_right_after_setup_for_every_editor() {
        for editor in &EDITORS {
            for http in [false, editor.name != "claude-desktop"] {
                let home = Home::new();
                let mut request = home.request(editor.name);
                request.options.http = http;
                home.install(&request).unwrap();
                let finding = check(&home).unwrap();
                assert!(finding.contains(&format!("hold of {} s", editor.hold(request.options))), "{finding}");
            }
        }
    }

    #[test]
    fn doctor_warns_once_a_file_for_the_whole_machine_has_two_agents() {
        let home = Home::new();
        let warnings = ["backend", "tester"].map(|agent| {
            let request = home.request_for_agent_workspace("claude-desktop", agent);
            home.install(&request).unwrap();
            warn_of_shared_agents(&home.machine, request.editor).map(|text| text.contains("shop/backend, shop/tester"))
        });
        assert_eq!(warnings, [None, Some(true)]);
    }

    #[cfg(unix)]
    #[test]
    fn doctor_reports_a_low_time_limit_a_missing_program_and_a_broken_file() {
        let home = Home::new();
        let request = home.request("codex");
        home.install(&request).unwrap();
        let file = home.file(&request);
        let problem = || check(&home).unwrap_err().to_string();
        write(&file, read(&file).replace("tool_timeout_sec = 3600", "tool_timeout_sec = 60.0"));
        assert!(problem().contains("after 60 s and a wait has a hold of 3590 s"), "{}", problem());
        write(&file, read(&file).replace("DBUS_SESSION_BUS_ADDRESS", "OTHER"));
        assert!(problem().contains("lacks settings that Codex needs"), "{}", problem());
        std::fs::remove_file(&home.program.path).unwrap();
        assert!(problem().contains("is missing or not executable"), "{}", problem());
        write(&file, "");
        assert!(problem().contains("has no entry `mesh`"), "{}", problem());
        write(&file, "# comment\n[broken\n");
        assert!(problem().contains("config.toml: line 2"), "{}", problem());
    }
}
