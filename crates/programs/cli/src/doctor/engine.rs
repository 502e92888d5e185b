//! Checks that a table server can start engines, and that the kernel confines them.

use std::process::{Command, Stdio};

use anyhow::{Context, Result, ensure};
use conclave_table_server::Options;
use serde_json::Value;

use super::disk;
use super::finding::Finding;

const CHECK: &str = "engines";
const LANDLOCK: &str =
    "use Linux 5.13 or later with landlock in its boot option lsm, and allow its calls to containers";
const SECCOMP: &str = "use Linux with seccomp filters, on x86-64, ARM64 or RISC-V";

/// The attempts of `conclave-tables probe`: the name, the power that a success shows, and the remedy.
const ATTEMPTS: [(&str, &str, &str); 4] = [
    ("files", "read the table server's files, such as the cluster token's", LANDLOCK),
    ("memory", "read the table server's memory or environment", LANDLOCK),
    ("sockets", "open sockets", SECCOMP),
    ("signals", "send signals to the table server", SECCOMP),
];

pub fn check(options: &Options) -> Vec<Finding> {
    evaluate(&probe(options))
}

fn probe(options: &Options) -> Result<Value> {
    let cache = disk::existing(&options.cache);
    let folder = tempfile::tempdir_in(cache).context("tables.cache cannot be used")?;
    let foreign_file = tempfile::NamedTempFile::new_in(cache).context("tables.cache cannot be used")?;
    let program = options.program.display();
    let mut command = Command::new(&options.program);
    command.arg("probe").args([folder.path(), foreign_file.path()]).env_clear().stdin(Stdio::null());
    let output = command.output().with_context(|| format!("{program} cannot be started"))?;
    let complaint = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{program} has failed: {}", complaint.lines().next().unwrap_or("no message"));
    serde_json::from_slice(&output.stdout).with_context(|| format!("{program} is no engine"))
}

fn evaluate(probed: &Result<Value>) -> Vec<Finding> {
    let successes = match probed {
        Ok(successes) => successes,
        Err(error) => {
            let remedy = "put conclave-tables of this version beside conclave, and let this user write to tables.cache";
            return vec![Finding::problem(CHECK, format!("{error:#}"), remedy)];
        }
    };
    let open = ATTEMPTS.into_iter().filter(|(name, ..)| successes[name] != false);
    let warnings = Vec::from_iter(
        open.map(|(_, power, remedy)| Finding::warning(CHECK, format!("the kernel lets an engine {power}"), remedy)),
    );
    if warnings.is_empty() {
        return vec![Finding::ok(CHECK, "the kernel keeps them from foreign files, sockets and the table server")];
    }
    warnings
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::super::finding::Verdict;
    use super::*;

    #[test]
    fn each_attempt_that_succeeds_is_a_warning_that_names_the_missing_means() {
        let findings = |files, sockets| {
            evaluate(&Ok(json!({"files": files, "memory": false, "sockets": sockets, "signals": false})))
        };
        assert_eq!(Vec::from_iter(findings(false, false).iter().map(|found| found.verdict)), [Verdict::Ok]);
        let found = findings(true, true).into_iter().map(|found| (found.verdict, found.remedy.unwrap()));
        assert_eq!(Vec::from_iter(found), [LANDLOCK, SECCOMP].map(|remedy| (Verdict::Warning, remedy.to_owned())));
        assert_eq!(evaluate(&Err(anyhow::anyhow!("missing")))[0].verdict, Verdict::Problem);
    }
}
