//! Puts by the Python and TypeScript libraries, which bundle them without being asked.

use anyhow::{Context, Result};
use tempfile::TempDir;

use super::loads::{IN_FLIGHT, ROOMS};
use crate::libraries::{install_python, install_typescript, run_program};

const SECONDS: usize = 2;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Library {
    Python,
    TypeScript,
}

/// An installed program that puts into all rooms, and makes no other calls.
pub struct Program {
    command: Vec<String>,
    _folder: TempDir,
}

impl Program {
    pub fn install(library: Library) -> Result<Program> {
        let folder = tempfile::tempdir()?;
        let command = match library {
            Library::Python => install_python(folder.path())?("puts.py"),
            Library::TypeScript => install_typescript(folder.path(), "puts.mjs")?,
        };
        Ok(Program { command, _folder: folder })
    }

    /// Returns the number of puts.
    pub async fn run(&self, address: &str, token: &str) -> Result<usize> {
        let mut arguments = vec![address.to_owned(), "raw".to_owned()];
        arguments.extend([ROOMS, IN_FLIGHT, 0, SECONDS].map(|number| number.to_string()));
        let result = run_program(&self.command, &arguments, token).await?;
        Ok(result["puts"].as_u64().context("the result has no `puts`")?.try_into()?)
    }
}
