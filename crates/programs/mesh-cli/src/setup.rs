//! The subcommand `setup`: creates an agent's workspace and adds the MCP server to the editor's configuration, or
//! undoes both.
//!
//! [`parts`] decides which file edits a workspace needs. [`plan`] turns the edits into new file contents. [`journal`]
//! records the edits, so that `--remove` can undo them.

pub(crate) mod console;
mod edit;
pub(crate) mod files;
pub(crate) mod journal;
mod json;
pub(crate) mod lookup;
pub(crate) mod parts;
mod plan;
#[cfg(test)]
pub(crate) mod tests;
mod toml;

use std::fs::File;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use serde::{Deserialize, Serialize};

use self::console::say;
pub(crate) use self::edit::{Edit, Format};
use self::journal::Journal;
pub(crate) use self::plan::{FileEdits, Plan};
use crate::api::Api;
use crate::editors::entry::quote_and_join_shell_words;
use crate::editors::{self, Editor};
use crate::login::KEY_VARIABLE;
use crate::slot::Slot;
use crate::workspace::{Machine, Workspace};
use crate::{Program, login};

#[derive(Clone, Debug, clap::Args)]
pub(crate) struct SetupArgs {
    /// Name of the meshwork (team of agents)
    mesh: String,
    /// Name of the agent
    agent: String,
    #[command(flatten)]
    target: Target,
    #[command(flatten)]
    options: Options,
    /// Take out what `setup` wrote for the editor, or for all editors if none is named
    #[arg(long)]
    remove: bool,
}

// The flags that `setup`, `run` and `go` share. This is not a doc comment, because clap would show a doc comment as the
// description of those commands.
#[derive(Clone, Debug, Default, clap::Args)]
pub(crate) struct Target {
    /// Editor to use: claude-code, cursor, cline, vscode, windsurf, windsurf-legacy, codex, gemini, opencode or
    /// claude-desktop [default: $CONCLAVE_EDITOR, else the editor last used in the workspace, else the first installed
    /// editor]
    #[arg(long, value_parser = editors::parse)]
    pub editor: Option<&'static Editor>,
    /// Folder of the workspace, for an agent that works on existing code [default: ~/conclave/MESH-AGENT]
    #[arg(long, value_name = "FOLDER")]
    pub dir: Option<PathBuf>,
    /// Change files without asking
    #[arg(long, short)]
    pub yes: bool,
}

// The flags that decide what `setup` writes into an editor's configuration.
#[derive(Clone, Copy, Debug, Default, PartialEq, clap::Args, Serialize, Deserialize)]
pub(crate) struct Options {
    /// Let the editor call the gateway directly over HTTP, instead of starting this program to relay its calls
    #[arg(long)]
    pub http: bool,
    /// Let the editor call all tools except meshcode_take_over and meshcode_remove_agent without asking (Claude Code,
    /// Cline, Codex, Gemini CLI); the program cline then approves every tool, also the shell
    #[arg(long)]
    pub approve: bool,
    /// Add a hook that keeps the agent from ending its turn while it has unread messages (Claude Code)
    #[arg(long)]
    pub hook: bool,
}

/// A request to set up one editor to act as one agent in one folder.
pub(crate) struct Request {
    pub slot: Slot,
    pub address: String,
    /// The full path of the workspace, without symbolic links.
    pub folder: PathBuf,
    pub editor: &'static Editor,
    pub options: Options,
}

/// The file changes that `setup` may make without asking the user.
#[derive(Clone, Copy)]
pub(crate) enum Consent<'a> {
    All,
    /// Allows creating files in this workspace folder, and changing the folder's `.conclave-mesh.json`.
    NewFilesIn(&'a Path),
    Nothing,
}

pub(crate) async fn run(args: SetupArgs, address: Option<&str>, program: &Program) -> Result<()> {
    let machine = Machine::from_environment()?;
    let slot = Slot::new(&args.mesh, &args.agent)?;
    let folder = machine.workspace_folder(&slot, args.target.dir.as_deref())?;
    let consent = if args.target.yes { Consent::All } else { Consent::Nothing };
    if args.remove {
        return remove(&machine, &slot, &folder, &args.target, consent);
    }
    let login = login::for_agent(address, &slot).await?;
    lookup::agent(&Api::new(&login)?, &slot, program).await?;
    let last = Workspace::read(&folder)?.and_then(|workspace| workspace.editor);
    let editor = editors::choose(&machine, args.target.editor, last.as_deref())?;
    let request = Request { slot, address: login.address, folder, editor, options: args.options };
    install(&machine, program, &request, consent)?;
    say(format_args!("Start the agent with: {} run {} --mesh {}", program.command(), args.agent, args.mesh));
    Ok(())
}

/// Creates the workspace and adds the MCP server to the editor's configuration. Then prints the result and any further
/// hints for the user.
pub(crate) fn install(machine: &Machine, program: &Program, request: &Request, consent: Consent) -> Result<()> {
    let Request { slot, folder, editor, .. } = request;
    match confirm_and_apply_plan(machine, consent, || parts::install(machine, program, request))? {
        Outcome::Changed => say(format_args!("{} is set up as {slot} in {}.", editor.title, folder.display())),
        Outcome::Unchanged => {
            say(format_args!(
                "Nothing to change: {} is already set up as {slot} in {}.",
                editor.title,
                folder.display()
            ));
        }
    }
    notes(request).iter().for_each(say);
    if machine.proxy.applies_to(&request.address) && machine.proxy.has_credentials() {
        say("Warning: HTTPS_PROXY holds credentials, so it is not written to a file; start the editor with it set.");
    }
    Ok(())
}

pub(crate) enum Outcome {
    Changed,
    Unchanged,
}

/// Shows the file changes of a plan as a diff, asks the user to confirm them, and writes the files. Does not ask if
/// `consent` already covers the changes.
pub(crate) fn confirm_and_apply_plan(
    machine: &Machine,
    consent: Consent,
    plan: impl Fn() -> Result<Plan>,
) -> Result<Outcome> {
    let mut lock = lock_out_other_commands(machine);
    let mut planned = plan()?;
    let diff = planned.diff();
    if diff.is_empty() {
        return planned.commit().map(|()| Outcome::Unchanged);
    }
    say(diff.trim_end());
    let has_consent = match consent {
        Consent::All => true,
        Consent::NewFilesIn(folder) => planned.only_adds_files_to_folder(folder),
        Consent::Nothing => false,
    };
    if !has_consent {
        // Release the lock, so that other commands do not wait for the user's answer. The files can change meanwhile,
        // so read them again afterwards.
        drop(lock);
        let answer = console::ask("Make these changes? [y/N]")?
            .context("nothing was changed, because there is no terminal to ask on; add --yes to make these changes")?;
        ensure!(matches!(answer.to_lowercase().as_str(), "y" | "yes"), "nothing was changed, as you chose");
        lock = lock_out_other_commands(machine);
        planned = plan()?;
        ensure!(planned.diff() == diff, "nothing was changed, because a file was edited meanwhile; try again");
    }
    let copies: Vec<PathBuf> = planned.new_backup_paths().cloned().collect();
    planned.commit()?;
    drop(lock);
    for copy in copies {
        say(format_args!("The previous file is kept as {}.", copy.display()));
    }
    Ok(Outcome::Changed)
}

/// Returns the `setup` command for a workspace, as a user would type it.
pub(crate) fn command_line(program: &Program, slot: &Slot, folder: &Path) -> String {
    let words = quote_and_join_shell_words(&["setup", &slot.mesh, &slot.agent, "--dir", &folder.to_string_lossy()]);
    format!("{} {words}", program.command())
}

/// Takes a lock that keeps two commands from updating the journal at once. Dropping the returned file releases the
/// lock. The function locks the home folder itself, so that no lock file stays behind. Returns `None` if the system
/// cannot lock a folder; the command then continues without the lock.
fn lock_out_other_commands(machine: &Machine) -> Option<File> {
    File::open(&machine.home).ok().filter(|home| home.lock().is_ok())
}

fn remove(machine: &Machine, slot: &Slot, folder: &Path, target: &Target, consent: Consent) -> Result<()> {
    let journal = Journal::load(machine)?;
    let of_agent = || journal.workspaces.iter().filter(|record| record.agents().contains(slot));
    let named = of_agent().find(|record| record.folder == folder);
    let Some(record) = named.or_else(|| of_agent().next_back().filter(|_| target.dir.is_none())) else {
        ensure!(
            Workspace::read(folder)?.is_none_or(|workspace| workspace.slot != *slot),
            "{} was set up at another path or by another user, so its changes are not on record; \
             move the folder back, or remove the editor's entry and .conclave-mesh.json by hand",
            folder.display(),
        );
        say(format_args!("Nothing to remove: {slot} is not set up in {}.", folder.display()));
        return Ok(());
    };
    if !record.is_for_agent(slot) {
        confirm_and_apply_plan(machine, consent, || parts::remove_companion(machine, &record.folder, slot))?;
        say(format_args!(
            "{slot} no longer works in {}; the files there stay for its first agent.",
            record.folder.display()
        ));
        return Ok(());
    }
    match confirm_and_apply_plan(machine, consent, || parts::uninstall(machine, &record.folder, target.editor))? {
        Outcome::Changed => say(format_args!("Removed what `setup` wrote for {slot} in {}.", record.folder.display())),
        Outcome::Unchanged => say(format_args!("Nothing to remove for {slot} in {}.", record.folder.display())),
    }
    Ok(())
}

fn notes(request: &Request) -> Vec<String> {
    let Request { editor, options, .. } = request;
    let title = editor.title;
    let mut notes: Vec<String> = editor.advice.map(str::to_owned).into_iter().collect();
    if editor.has_machine_wide_config_file() {
        notes.push(format!(
            "Warning: {} reads this file, and can act as any agent in it that is not live elsewhere.",
            editor.windows_that_share_the_file()
        ));
    }
    if options.approve && editor.approval.is_none() {
        notes.push(format!("Warning: --approve has no effect for {title}; allow the tools in its own settings."));
    }
    if options.hook && editor.hook_file.is_none() {
        notes.push(format!("Warning: --hook has no effect for {title}."));
    }
    if options.http {
        notes.push(format!("{title} can take the key from {KEY_VARIABLE}, which `run` sets for the editor."));
    } else if !editor.runs_only_in_terminal() && Machine::has_variable(KEY_VARIABLE) {
        notes.push(format!(
            "Your key is in {KEY_VARIABLE}, and not every editor passes that variable on to its servers. \
             If {title} finds no key, use `login` or --http."
        ));
    }
    notes
}
