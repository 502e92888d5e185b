//! Checks the pictures of the dashboards, which the script in `tests/dashboards` draws.

use std::fs;

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use crate::telemetry::root;

#[test]
fn picture_of_each_dashboard_shows_all_its_panels() -> Result<()> {
    for file in fs::read_dir(root().join("deploy/dashboards"))? {
        let file = file?.path();
        let name = file.file_stem().context("a name")?.display();
        let picture = fs::read_to_string(root().join(format!("docs/dashboard-{name}.svg")))?;
        let dashboard: Value = serde_json::from_slice(&fs::read(&file)?)?;
        for panel in dashboard["panels"].as_array().context("panels")? {
            let title = panel["title"].as_str().context("a title")?;
            ensure!(picture.contains(&format!(">{title}<")), "{name} lacks {title}: run cargo xtask dashboards");
        }
    }
    Ok(())
}
