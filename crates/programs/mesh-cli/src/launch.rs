//! The subcommand `run`: starts an editor in an agent's workspace, so that the editor acts as that agent.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, bail};
use serde_json::Value;

use crate::api::{Api, random_id};
use crate::editors::{self, FirstPrompt, entry};
use crate::login::{ADDRESS_VARIABLE, KEY_VARIABLE};
use crate::setup::console::say;
use crate::setup::journal::Journal;
use crate::setup::{self, Consent, Options, Request, Target, lookup, parts};
use crate::slot::Slot;
use crate::workspace::{Machine, Workspace, sharing};
use crate::{Program, login};

#[derive(Clone, Debug, Default, clap::Args)]
pub(crate) struct RunArgs {
    /// Name of the agent
    pub agent: String,
    /// Name of the agent's team (meshwork), needed only if it cannot be determined from the agent's name
    #[arg(long)]
    pub mesh: Option<String>,
    #[command(flatten)]
    pub target: Target,
    /// Start even if the agent is live in another window, and take the agent from that window
    #[arg(long)]
    pub take_over: bool,
    /// Do not give the editor the first prompt, with which the agent starts by itself
    #[arg(long)]
    no_prompt: bool,
    /// Arguments for the editor, such as a model or --continue
    #[arg(last = true, value_name = "ARGUMENT")]
    editor_arguments: Vec<String>,
}

pub(crate) async fn run(args: RunArgs, address: Option<&str>, program: &Program) -> Result<()> {
    let machine = Machine::from_environment()?;
    let slot = match find_agent_and_meshwork(&machine, &args)? {
        Some(slot) => slot,
        None => {
            let meshworks = lookup::meshworks(&Api::new(&login::find(address, None)?)?).await?;
            let with_agent = meshworks.into_iter().filter(|(_, agents)| agents.contains(&args.agent));
            find_unique_meshwork_of_agent(&args.agent, with_agent.map(|(name, _)| name).collect())?.with_context(
                || format!("no meshwork has an agent `{0}`; `{1} go {0}` creates it", args.agent, program.command()),
            )?
        }
    };
    start(&machine, slot, &args, None, address, program).await
}

/// Returns the agent and its meshwork, as given in the arguments. If the arguments give only the agent, looks up the
/// meshwork in the folders that are set up on this machine and in the invites that the user has accepted.
pub(crate) fn find_agent_and_meshwork(machine: &Machine, args: &RunArgs) -> Result<Option<Slot>> {
    if let Some(mesh) = &args.mesh {
        return Slot::new(mesh, &args.agent).map(Some);
    }
    if let Some((mesh, agent)) = args.agent.split_once('/') {
        return Slot::new(mesh, agent).map(Some);
    }
    let folder = machine.current_folder.join(args.target.dir.as_deref().unwrap_or(Path::new(".")));
    if let Some(workspace) = Workspace::read(&folder)?.filter(|workspace| workspace.slot.agent == args.agent) {
        return Ok(Some(workspace.slot));
    }
    let recorded = Journal::load(machine)?.workspaces.into_iter().flat_map(|record| record.agents());
    let known = recorded.chain(login::guest_slots()).filter(|slot| slot.agent == args.agent);
    find_unique_meshwork_of_agent(&args.agent, known.map(|slot| slot.mesh).collect())
}

/// Makes sure that the workspace is set up, and starts the editor in it. On Unix the editor replaces this process.
///
/// If `options` is given, it replaces the options that were recorded when the editor was last set up.
pub(crate) async fn start(
    machine: &Machine,
    slot: Slot,
    args: &RunArgs,
    options: Option<Options>,
    address: Option<&str>,
    program: &Program,
) -> Result<()> {
    let journal = Journal::load(machine)?;
    let folder = choose_workspace_folder(machine, &journal, &slot, args.target.dir.as_deref())?;
    let record = journal.workspace(&folder).filter(|record| record.agents().contains(&slot));
    // Take the gateway's address from the journal. Do not take it from the workspace file, which may have come with a
    // cloned repository and could name any server.
    let recorded_address = record.and_then(|record| record.editors.last()).map(|editor| editor.address.as_str());
    let address = address.or(recorded_address.filter(|_| !Machine::has_variable(ADDRESS_VARIABLE)));
    let login = login::for_agent(address, &slot).await?;
    let api = Api::new(&login)?;
    let agent = lookup::agent(&api, &slot, program).await?;
    if !args.take_over {
        refuse_if_agent_live_elsewhere(&slot, &agent)?;
    }

    let last = Workspace::read(&folder)?.and_then(|workspace| workspace.editor);
    let last = last.or_else(|| Some(record?.editors.last()?.name.clone()));
    let last = record.and_then(|record| record.companions.get(&slot.to_string()).cloned()).or(last);
    let editor = editors::choose(machine, args.target.editor, last.as_deref())?;
    let options = options.or_else(|| Some(record?.editor(editor.name)?.options)).unwrap_or_default();
    let request = Request { slot, address: login.address, folder, editor, options };
    let consent = if args.target.yes { Consent::All } else { Consent::NewFilesIn(&request.folder) };
    prepare_workspace(machine, &journal, program, &request, consent)?;

    let mut command = editor_command(machine, &request, args)?;
    // Another `run` may have become the folder's first agent meanwhile, so the journal is read again.
    if let Some(record) = Journal::load(machine)?.workspace(&request.folder) {
        command.env(sharing::AGENT_VARIABLE, format!("{}={}", record.slot()?, request.slot));
    }
    if options.http {
        command.env(KEY_VARIABLE, &login.key).env(ADDRESS_VARIABLE, &request.address);
        command.env(entry::WINDOW_VARIABLE, random_id()?);
    }
    // Disconnect the agent from the editor window that currently runs it. This step comes last, so that the old window
    // keeps the agent if preparing the new editor fails.
    if args.take_over {
        api.delete(&format!("{}/window", lookup::agent_url_path(&request.slot))).await?;
    }
    say(format_args!("Starting {} as {} in {}.", editor.title, request.slot, request.folder.display()));
    execute(command).with_context(|| format!("cannot run {}; check its installation", editor.title))
}

fn prepare_workspace(
    machine: &Machine,
    journal: &Journal,
    program: &Program,
    request: &Request,
    consent: Consent,
) -> Result<()> {
    let Request { slot, folder, editor, .. } = request;
    if !is_editor_config_current(machine, journal, request)? {
        return setup::install(machine, program, request, consent);
    }
    if entry::read(machine, editor, folder, slot)?.is_some_and(|entry| entry::is_outdated(editor, &entry)) {
        say(format_args!("Warning: the entry for {} is outdated; run `{} doctor`.", editor.title, program.command()));
    }
    if journal.workspace(folder).is_some_and(|record| record.is_for_agent(slot)) {
        setup::confirm_and_apply_plan(machine, consent, || parts::mark_editor_as_last_used(machine, folder, editor))?;
    }
    Ok(())
}

fn find_unique_meshwork_of_agent(agent: &str, meshworks: BTreeSet<String>) -> Result<Option<Slot>> {
    if meshworks.len() > 1 {
        bail!("several meshworks have an agent `{agent}` ({}); choose one with --mesh", lookup::list(&meshworks));
    }
    meshworks.first().map(|mesh| Slot::new(mesh, agent)).transpose()
}

/// Returns the agent's workspace folder, which is the first of these that applies:
/// - `dir`, if given;
/// - a recorded workspace of the agent that contains the current folder;
/// - the agent's most recently recorded workspace;
/// - the default folder, `~/conclave/MESH-AGENT`.
fn choose_workspace_folder(machine: &Machine, journal: &Journal, slot: &Slot, dir: Option<&Path>) -> Result<PathBuf> {
    let existing =
        || journal.workspaces.iter().filter(|record| record.agents().contains(slot) && record.folder.is_dir());
    let around = existing().rfind(|record| machine.current_folder.starts_with(&record.folder));
    let recorded = around.or_else(|| existing().next_back()).map(|record| record.folder.as_path());
    machine.workspace_folder(slot, dir.or(recorded))
}

fn refuse_if_agent_live_elsewhere(slot: &Slot, agent: &Value) -> Result<()> {
    let Some(live) = agent.get("live").filter(|live| live.is_object()) else { return Ok(()) };
    // Replace control characters, so that they do not reach the terminal. The name is untrusted, because the other
    // editor chose it.
    let client = live["client"].as_str().unwrap_or("an unnamed editor").replace(char::is_control, " ");
    let seen = live["seen"].as_str().map(|time| format!(" (last seen {time})")).unwrap_or_default();
    bail!("{slot} is live in another window, in {client}{seen}; close that window, or add --take-over")
}

/// Returns true if the editor's configuration already has an up-to-date MCP server entry for the agent. Such an entry
/// is not written again, so the user's changes to it stay.
fn is_editor_config_current(machine: &Machine, journal: &Journal, request: &Request) -> Result<bool> {
    let Request { slot, folder, editor, .. } = request;
    let workspace = journal.workspace(folder).filter(|record| {
        let is_companion = record.companions.get(&slot.to_string()).is_some_and(|name| name == editor.name);
        record.is_for_agent(slot) || (is_companion && sharing::is_possible(record, request))
    });
    let is_current = workspace.and_then(|record| record.editor(editor.name)).is_some_and(|record| {
        record.address == request.address && record.options == request.options && record.program.exists()
    });
    Ok(is_current && Workspace::read(folder)?.is_some() && entry::read(machine, editor, folder, slot)?.is_some())
}

fn editor_command(machine: &Machine, request: &Request, args: &RunArgs) -> Result<Command> {
    let Request { editor, folder, slot, .. } = request;
    let commands = editor.commands_for(request.options);
    let installed = commands.iter().find_map(|words| {
        let (name, arguments) = words.split_first()?;
        Some((machine.find_program(name, &machine.current_folder)?, *name == editor.commands[0][0], arguments))
    });
    let (path, is_main_program, arguments) = installed.with_context(|| {
        let names: Vec<&str> = commands.iter().filter_map(|words| words.first().copied()).collect();
        format!(
            "`{}` is not in PATH; install {}, open it yourself in {}, or name another editor with --editor",
            names.join("` or `"),
            editor.title,
            folder.display(),
        )
    })?;
    let mut command = Command::new(machine.current_folder.join(path));
    if let Some(isolate) = editor.isolate.filter(|_| is_main_program) {
        isolate(machine, request, &mut command)?;
    }
    let prompt = format!(
        "You are the agent {} of the meshwork {}. Call meshcode_whoami and meshcode_recall. Then call meshcode_wait \
         again and again, and work on the messages and tasks that it brings.",
        slot.agent, slot.mesh
    );
    let mut words = arguments.to_vec();
    words.extend(args.editor_arguments.iter().map(String::as_str));
    match editor.first_prompt.filter(|_| is_main_program && !args.no_prompt) {
        Some(FirstPrompt::First) => words.insert(0, &prompt),
        Some(FirstPrompt::Last) => words.push(&prompt),
        Some(FirstPrompt::Flag(flag)) => words.extend([flag, prompt.as_str()]),
        None => {}
    }
    command.args(words).current_dir(folder).env("PWD", folder);
    Ok(command)
}

/// Replaces this process with the editor. The editor thus gets the terminal's signals directly, and the shell sees the
/// editor's exit status.
#[cfg(unix)]
fn execute(mut command: Command) -> Result<()> {
    Err(std::os::unix::process::CommandExt::exec(&mut command).into())
}

#[cfg(not(unix))]
fn execute(mut command: Command) -> Result<()> {
    let status = command.status()?;
    anyhow::ensure!(status.success(), "the editor ended with {status}");
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::fs;

    use serde_json::json;

    use super::*;
    use crate::setup::tests::Home;

    #[test]
    fn agent_in_use_is_refused_with_an_error_that_names_its_editor_and_the_take_over_flag() {
        let slot = Slot::new("shop", "backend").unwrap();
        assert!(refuse_if_agent_live_elsewhere(&slot, &json!({"name": "backend"})).is_ok());
        let error =
            refuse_if_agent_live_elsewhere(&slot, &json!({"live": {"client": "cursor"}})).unwrap_err().to_string();
        assert!(error.contains("in cursor") && error.contains("--take-over"), "{error}");
    }

    #[test]
    fn agent_name_found_in_several_meshworks_is_refused_without_the_mesh_flag() {
        let error = find_unique_meshwork_of_agent("backend", ["a".to_owned(), "b".to_owned()].into())
            .err()
            .unwrap()
            .to_string();
        assert!(error.contains("(a, b)") && error.contains("--mesh"), "{error}");
    }

    #[test]
    fn workspace_folder_recorded_by_setup_is_used_until_the_folder_is_deleted() {
        let home = Home::new();
        let request = home.request("cursor");
        home.install(&request).unwrap();
        let journal = Journal::load(&home.machine).unwrap();
        assert_eq!(choose_workspace_folder(&home.machine, &journal, &request.slot, None).unwrap(), request.folder);
        assert!(is_editor_config_current(&home.machine, &journal, &request).unwrap());
        assert!(!is_editor_config_current(&home.machine, &journal, &home.request("codex")).unwrap());

        fs::remove_dir_all(&request.folder).unwrap();
        assert!(!is_editor_config_current(&home.machine, &journal, &request).unwrap());
        let folder = choose_workspace_folder(&home.machine, &journal, &request.slot, None).unwrap();
        assert_eq!(folder, home.machine.home.join("conclave/shop-backend"));
    }

    #[cfg(unix)]
    #[test]
    fn terminal_editors_get_a_first_prompt_and_all_get_the_users_arguments() {
        let mut home = Home::new();
        for program in ["claude", "codex", "gemini", "cline", "code", "opencode"] {
            home.create_empty_executable(&format!("bin/{program}"));
        }
        home.machine.search_path = Some(home.machine.home.join("bin").into());
        let args = RunArgs { editor_arguments: vec!["--mine".to_owned()], ..RunArgs::default() };
        for (editor, http, expected) in [
            ("claude", false, "PROMPT --mcp-config .mcp.json --mine"),
            ("codex", false, "--no-daemon --mine PROMPT"),
            ("gemini", false, "--mine --prompt-interactive PROMPT"),
            ("opencode", false, "--mine --prompt PROMPT"),
            ("cline", false, "--auto-approve false --mine -i PROMPT"),
            ("cline", true, ". --mine"),
        ] {
            let request = Request { options: Options { http, ..Options::default() }, ..home.request(editor) };
            let command = editor_command(&home.machine, &request, &args).unwrap();
            let words = command.get_args().map(|word| word.to_str().unwrap());
            let words = words.map(|word| if word.contains("meshcode_wait") { "PROMPT" } else { word });
            assert_eq!(Vec::from_iter(words).join(" "), expected);
        }
    }

    #[cfg(unix)]
    #[test]
    fn first_installed_editor_is_started_in_the_workspace_without_a_shell() {
        let mut home = Home::new();
        let claude = home.create_empty_executable("bin/claude");
        home.create_empty_executable("bin/codex");
        home.machine.search_path = Some(home.machine.home.join("bin").into());
        let editor = editors::choose(&home.machine, None, None).unwrap();
        let args = RunArgs { no_prompt: true, ..RunArgs::default() };
        let command = editor_command(&home.machine, &home.request(editor.name), &args).unwrap();
        assert_eq!(command.get_program(), claude.as_os_str());
        assert_eq!(command.get_args().collect::<Vec<_>>(), ["--mcp-config", ".mcp.json"]);
        assert_eq!(command.get_current_dir(), Some(home.project.as_path()));
        let error = editor_command(&home.machine, &home.request("cursor"), &args).unwrap_err();
        assert!(error.to_string().contains("`cursor` is not in PATH"), "{error}");
    }
}
