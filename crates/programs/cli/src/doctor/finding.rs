//! The result of a check, and its output formats.

use anyhow::Result;
use serde_json::json;

use crate::flags::Output;
use crate::verbs::print;

const COLUMNS: [&str; 4] = ["verdict", "check", "found", "remedy"];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verdict {
    Ok,
    /// The node would start, but it would perform poorly or fail later.
    Warning,
    /// The node would fail to start or to serve requests.
    Problem,
}

impl Verdict {
    fn word(self) -> &'static str {
        match self {
            Verdict::Ok => "ok",
            Verdict::Warning => "warning",
            Verdict::Problem => "problem",
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Finding {
    /// Name of the check.
    pub check: &'static str,
    pub verdict: Verdict,
    pub found: String,
    /// Suggested fix; `None` if the check passed.
    pub remedy: Option<String>,
}

impl Finding {
    pub fn ok(check: &'static str, found: impl Into<String>) -> Finding {
        Finding { check, verdict: Verdict::Ok, found: found.into(), remedy: None }
    }

    pub fn warning(check: &'static str, found: impl Into<String>, remedy: impl Into<String>) -> Finding {
        Finding { check, verdict: Verdict::Warning, found: found.into(), remedy: Some(remedy.into()) }
    }

    pub fn problem(check: &'static str, found: impl Into<String>, remedy: impl Into<String>) -> Finding {
        Finding { verdict: Verdict::Problem, ..Finding::warning(check, found, remedy) }
    }
}

/// Renders the findings as one line each, or as one JSON document.
pub fn rendered(output: Output, findings: &[Finding]) -> Result<String> {
    match output {
        Output::Table => Ok(lines(findings)),
        Output::Json => {
            let record = |finding: &Finding| {
                vec![json!(finding.verdict.word()), json!(finding.check), json!(finding.found), json!(finding.remedy)]
            };
            print::rendered(output, &COLUMNS, &findings.iter().map(record).collect::<Vec<_>>())
        }
    }
}

fn lines(findings: &[Finding]) -> String {
    let width = findings.iter().map(|finding| finding.check.len()).max().unwrap_or_default();
    let line = |finding: &Finding| {
        let remedy = finding.remedy.as_ref().map(|remedy| format!(": {remedy}")).unwrap_or_default();
        format!("{:<7}  {:<width$}  {}{remedy}\n", finding.verdict.word(), finding.check, finding.found)
    };
    findings.iter().map(line).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn finding_renders_as_one_text_line_or_one_json_record() {
        let findings = [Finding::ok("port", "a:1 is free"), Finding::problem("clock", "is 2 s ahead", "set it")];
        let text = rendered(Output::Table, &findings).unwrap();
        assert_eq!(text, "ok       port   a:1 is free\nproblem  clock  is 2 s ahead: set it\n");
        let records: serde_json::Value = serde_json::from_str(&rendered(Output::Json, &findings).unwrap()).unwrap();
        assert_eq!(records[0], json!({"verdict": "ok", "check": "port", "found": "a:1 is free", "remedy": null}));
        assert_eq!(records[1]["remedy"], "set it");
    }
}
