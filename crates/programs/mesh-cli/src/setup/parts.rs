//! Plans the file changes that set up an agent's workspace folder. They write the MCP server's entry in the editor's
//! configuration, the file that marks the folder as a workspace, and the instructions for the agent.

use std::path::Path;

use anyhow::{Result, bail, ensure};
use serde_json::json;

use super::journal::{EditorSetupRecord, Owner, Part, WorkspaceRecord};
use super::{Edit, FileEdits, Format, Plan, Request};
use crate::Program;
use crate::editors::{Editor, cline, entry};
use crate::slot::Slot;
use crate::workspace::{self, Machine, Workspace, sharing};

/// The files in which editors look for instructions.
const INSTRUCTION_FILES: [&str; 2] = ["AGENTS.md", "CLAUDE.md"];

/// Plans the file changes that set up the workspace and add the MCP server's entry to the editor's configuration.
pub(crate) fn install(machine: &Machine, program: &Program, request: &Request) -> Result<Plan> {
    let Request { slot, folder, editor, .. } = request;
    ensure!(!folder.exists() || folder.is_dir(), "{} is not a folder; name another one with --dir", folder.display());
    let mut plan = Plan::new(machine)?;
    let mut record = take_workspace_record(&mut plan, folder).unwrap_or_else(|| WorkspaceRecord {
        folder: folder.clone(),
        meshwork: slot.mesh.clone(),
        agent: slot.agent.clone(),
        editors: Vec::new(),
        companions: Default::default(),
    });
    let occupant = match Workspace::read(folder)? {
        Some(workspace) if record.is_for_agent(slot) => workspace.slot,
        _ => record.slot()?,
    };
    if !record.is_for_agent(slot) && sharing::is_possible(&record, request) {
        return add_companion(machine, program, request, &record);
    }
    if occupant != *slot {
        bail!(
            "{} is the workspace of {occupant}, and only Claude Code, Codex, Gemini CLI and opencode can share one, \
             without --http and at one gateway; name another folder with --dir, or first run `{} --remove`",
            folder.display(),
            super::command_line(program, &occupant, folder),
        );
    }
    plan.replace(&owner(folder, Part::Editor(editor.name.to_owned())), entry::edits(machine, program, request)?)?;
    if *folder == machine.workspace_folder(slot, None)? {
        let line = format!("You are the agent `{}` of the meshwork `{}`.", slot.agent, slot.mesh);
        let edit = Edit::append(&[], json!(format!("{line} Begin with the tool `meshcode_whoami`.")));
        let file = |name| FileEdits { path: folder.join(name), format: Format::Lines, edits: vec![edit.clone()] };
        plan.replace(&owner(folder, Part::Instructions), INSTRUCTION_FILES.map(file).into())?;
    }
    record.editors.retain(|other| other.name != editor.name);
    record.editors.push(EditorSetupRecord {
        name: editor.name.to_owned(),
        address: request.address.clone(),
        options: request.options,
        program: program.path.clone(),
    });
    record_last_used_workspace(&mut plan, record)?;
    Ok(plan)
}

/// Plans to set up the editor for the folder's first agent, and to record the requested agent as a companion.
fn add_companion(machine: &Machine, program: &Program, request: &Request, before: &WorkspaceRecord) -> Result<Plan> {
    let Request { slot, folder, editor, address, .. } = request;
    // The agents share the entry, so a companion takes no option away.
    let mut options = before.editor(editor.name).map(|editor| editor.options).unwrap_or_default();
    options.approve |= request.options.approve;
    options.hook |= request.options.hook;
    let first = Request { slot: before.slot()?, address: address.clone(), folder: folder.clone(), options, ..*request };
    let mut plan = install(machine, program, &first)?;
    if let Some(mut record) = take_workspace_record(&mut plan, folder) {
        record.companions.insert(slot.to_string(), editor.name.to_owned());
        // The first agent keeps its own editor.
        record.editors.sort_by_key(|editor| before.editors.last().is_some_and(|last| last.name == editor.name));
        record_last_used_workspace(&mut plan, record)?;
    }
    Ok(plan)
}

/// Plans to forget a companion. The editors' files stay, because they belong to the folder's first agent.
pub(super) fn remove_companion(machine: &Machine, folder: &Path, slot: &Slot) -> Result<Plan> {
    let mut plan = Plan::new(machine)?;
    for record in plan.journal.workspaces.iter_mut().filter(|record| record.folder == folder) {
        record.companions.remove(&slot.to_string());
    }
    Ok(plan)
}

/// Returns the plan of [`install`], with one more step: deleting the MCP server entry `name` from the editor's
/// configuration file.
pub(crate) fn install_and_delete_old_entry(
    machine: &Machine,
    program: &Program,
    request: &Request,
    name: &str,
) -> Result<Plan> {
    let Request { slot, folder, editor, .. } = request;
    let mut plan = install(machine, program, request)?;
    if name != editor.entry_name(slot) {
        let edits = vec![Edit::delete(&[editor.servers_key, name])];
        let part = Part::OldEntry { editor: editor.name.to_owned(), name: name.to_owned() };
        let file = FileEdits { path: editor.file(machine, folder), format: editor.format, edits };
        plan.replace(&owner(folder, part), vec![file])?;
    }
    Ok(plan)
}

/// Returns a plan that records `editor` as the editor last used in `folder`. The editor must already be set up there.
pub(crate) fn mark_editor_as_last_used(machine: &Machine, folder: &Path, editor: &Editor) -> Result<Plan> {
    let mut plan = Plan::new(machine)?;
    if let Some(mut record) = take_workspace_record(&mut plan, folder) {
        record.editors.sort_by_key(|other| other.name == editor.name);
        record_last_used_workspace(&mut plan, record)?;
    }
    Ok(plan)
}

/// Plans to undo the changes that `setup` made for `editor`, or for all editors if `editor` is `None`. If no editor is
/// left in the workspace, the plan also undoes the changes that all editors shared: the workspace file and the
/// instructions for agents.
pub(super) fn uninstall(machine: &Machine, folder: &Path, editor: Option<&Editor>) -> Result<Plan> {
    let mut plan = Plan::new(machine)?;
    let Some(mut record) = take_workspace_record(&mut plan, folder) else { return Ok(plan) };
    record.editors.retain(|other| editor.is_some_and(|editor| other.name != editor.name));
    if record.editor("cline").is_none() {
        plan.delete_generated(&cline::copy_path(machine, &record.slot()?))?;
    }
    let mut owners = Vec::new();
    for (owner, _) in plan.journal.files.values().flat_map(|file| file.edits.iter().rev()) {
        let is_needed = match &owner.part {
            Part::Editor(editor) | Part::OldEntry { editor, .. } => record.editor(editor).is_some(),
            Part::WorkspaceFile | Part::Instructions => !record.editors.is_empty(),
        };
        if owner.workspace == folder && !is_needed && !owners.contains(owner) {
            owners.push(owner.clone());
        }
    }
    for owner in owners {
        plan.replace(&owner, Vec::new())?;
    }
    record_last_used_workspace(&mut plan, record)?;
    Ok(plan)
}

fn owner(folder: &Path, part: Part) -> Owner {
    Owner { workspace: folder.to_owned(), part }
}

fn take_workspace_record(plan: &mut Plan, folder: &Path) -> Option<WorkspaceRecord> {
    let index = plan.journal.workspaces.iter().position(|record| record.folder == folder)?;
    Some(plan.journal.workspaces.remove(index))
}

/// Records a workspace as the last one used, and adds the write of its `.conclave-mesh.json` to the plan. Does nothing
/// if no editor is set up in the workspace.
fn record_last_used_workspace(plan: &mut Plan, record: WorkspaceRecord) -> Result<()> {
    let Some(last) = record.editors.last() else { return Ok(()) };
    let fields =
        [("meshwork", &record.meshwork), ("agent", &record.agent), ("address", &last.address), ("editor", &last.name)];
    let edits = fields.map(|(key, value)| Edit::set(&[key], json!(value))).into();
    let file = FileEdits { path: record.folder.join(workspace::FILE_NAME), format: Format::Json, edits };
    plan.replace(&owner(&record.folder, Part::WorkspaceFile), vec![file])?;
    plan.journal.workspaces.push(record);
    Ok(())
}
