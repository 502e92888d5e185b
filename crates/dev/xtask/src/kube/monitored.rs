//! The step that runs `tests/kubernetes`: the chart with TLS, Traefik, the network policies and Prometheus.

use std::time::Duration;

use anyhow::Result;

use super::cluster::quoted;
use super::steps::{NEW_TAG, Trial};
use crate::packages::PYTHON_LIBRARY;
use crate::programs::{PROMETHEUS, counterpart};
use crate::{cargo, checkout, setup};

/// The tag of the images that the manifests in `tests/kubernetes` name.
const PROGRAM_TAG: &str = "trial";
const LIMIT: Duration = Duration::from_secs(40 * 60);

pub fn install_and_cause_faults(trial: &Trial) -> Result<()> {
    setup::only(&["e2fsprogs", "faketime", "python3-venv"])?;
    let (cluster, root, tools) = (trial.cluster, checkout::root()?, cargo::tools_folder()?);
    cluster.load_program(&counterpart("traefik", &root, &tools)?.join("bin/traefik"), PROGRAM_TAG)?;
    cluster.load_program(&PROMETHEUS.installed(&tools)?.join("bin/prometheus"), PROGRAM_TAG)?;
    let python = PYTHON_LIBRARY.installed(&root, &tools)?.join("venv/bin/python3");
    let [python, scripts] = [python.as_path(), cluster.scripts()].map(|path| quoted(&path.to_string_lossy()));
    cluster.run_within(LIMIT, &format!("tests/kubernetes/run.sh {python} {scripts} {NEW_TAG}"))
}
