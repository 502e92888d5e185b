//! The workspace: the folder in which an editor works as one agent.

mod machine;
pub(crate) mod sharing;

use std::path::Path;

use anyhow::{Context, Result};
use serde::Deserialize;

pub(crate) use self::machine::Machine;
use crate::setup::{Format, files};
use crate::slot::Slot;

/// Name of the file that marks a folder as a workspace.
pub(crate) const FILE_NAME: &str = ".conclave-mesh.json";

/// The content of a workspace's `.conclave-mesh.json`. The gateway address in the file is ignored, because the file may
/// have come with a cloned repository and cannot be trusted.
pub(crate) struct Workspace {
    pub slot: Slot,
    /// Name of the editor that was last set up or started in this workspace.
    pub editor: Option<String>,
}

#[derive(Deserialize)]
struct Fields {
    meshwork: String,
    agent: String,
    editor: Option<String>,
}

impl Workspace {
    /// Reads the workspace file of `folder`, or returns `None` if the folder has none.
    pub(crate) fn read(folder: &Path) -> Result<Option<Workspace>> {
        let path = folder.join(FILE_NAME);
        let read = || files::read(&path)?.map(|text| Workspace::parse(&text)).transpose();
        read().with_context(|| format!("cannot use {}; correct it, or delete it and run `setup` again", path.display()))
    }

    fn parse(text: &str) -> Result<Workspace> {
        let fields: Fields = serde_json::from_value(Format::Json.read(text)?)?;
        let slot = Slot::new(&fields.meshwork, &fields.agent)?;
        Ok(Workspace { slot, editor: fields.editor })
    }
}
