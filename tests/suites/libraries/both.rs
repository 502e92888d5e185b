//! Installs both libraries into one folder.

use std::path::PathBuf;

use anyhow::{Context, Result};
use conclave_tests::checkout;
use conclave_tests::node::{report_skipped, test_name};
use tempfile::TempDir;

use super::{Stage, python, typescript};

pub(super) struct Libraries {
    /// The interpreter that has the Python library's dependencies.
    pub python: String,
    folder: TempDir,
}

impl Libraries {
    /// Reports a skip and returns `None` if the pinned packages are missing.
    pub async fn install(stage: &Stage) -> Result<Option<Libraries>> {
        let packages = std::env::var(typescript::PACKAGES).and(std::env::var(python::PACKAGES));
        let python = match packages.context("the packages are not installed (cargo xtask test does)") {
            Ok(packages) => format!("{packages}/venv/bin/python3"),
            Err(lack) => {
                report_skipped(&test_name(), &lack);
                return Ok(None);
            }
        };
        let libraries = Libraries { python, folder: tempfile::tempdir()? };
        let (root, folder) = (checkout::root(), libraries.folder.path().display().to_string());
        let app = libraries.app().display().to_string();
        stage.run(&root, &["node", "clients/typescript/test/install.mjs", &folder]).await?;
        stage.run(&root, &["sh", "clients/python/tests/install.sh", &libraries.python, &app]).await?;
        Ok(Some(libraries))
    }

    /// Returns the folder with `node_modules`, the Python library's `site`, and the tests of both.
    pub fn app(&self) -> PathBuf {
        self.folder.path().join("app")
    }
}
