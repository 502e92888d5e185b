//! Checks that a table server can start engines, and that the kernel confines them.

use std::io;

use conclave_table_server::Options;
use conclave_table_server::confinement::{Gap, find_gaps};

use super::disk;
use super::finding::Finding;

const CHECK: &str = "engines";

pub fn check(options: &Options) -> Vec<Finding> {
    evaluate(find_gaps(&options.program, disk::existing(&options.cache)))
}

fn evaluate(probed: io::Result<Vec<Gap>>) -> Vec<Finding> {
    let warning = |Gap { power, remedy }| Finding::warning(CHECK, format!("the kernel lets an engine {power}"), remedy);
    match probed {
        Ok(gaps) if gaps.is_empty() => {
            vec![Finding::ok(CHECK, "the kernel keeps them from foreign files, sockets and the table server")]
        }
        Ok(gaps) => gaps.into_iter().map(warning).collect(),
        Err(error) => {
            let remedy = "put conclave-tables of this version beside conclave, and let this user write to tables.cache";
            vec![Finding::problem(CHECK, error.to_string(), remedy)]
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::finding::Verdict;
    use super::*;

    #[test]
    fn gap_is_a_warning_and_a_failed_probe_a_problem() {
        let gap = Gap { power: "open sockets", remedy: "use seccomp" };
        let probes = [Ok(Vec::new()), Ok(vec![gap]), Err(io::Error::other("missing"))];
        let verdicts = Vec::from_iter(probes.into_iter().flat_map(evaluate).map(|found| found.verdict));
        assert_eq!(verdicts, [Verdict::Ok, Verdict::Warning, Verdict::Problem]);
    }
}
