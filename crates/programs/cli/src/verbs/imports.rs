//! What `room sql import` and `room table import` share: a file's format, and the report of the import.

use std::path::Path;

use anyhow::{Context, Result};
use conclave_proto::v1::ImportReport;

use super::body;

/// Returns the extension, or the last two if the file is compressed.
pub fn format_of(path: &Path) -> Result<String> {
    let extension = |path: &Path| Some(path.extension()?.to_string_lossy().to_lowercase());
    let format = match extension(path) {
        Some(outer) if outer == "gz" => extension(&path.with_extension("")).map(|inner| format!("{inner}.gz")),
        other => other,
    };
    format.with_context(|| format!("the name {} does not tell the format: add --format", path.display()))
}

/// Prints to standard error, because scripts read the result from standard output.
pub fn print_report(report: Option<ImportReport>) {
    for line in lines(&report.unwrap_or_default()) {
        eprintln!("{}", body::line(line.as_bytes()));
    }
}

fn lines(report: &ImportReport) -> impl Iterator<Item = String> {
    let columns = report.columns.iter().map(|column| {
        let note = if column.note.is_empty() { String::new() } else { format!(" ({})", column.note) };
        format!("{}: {}{note}", column.name, column.data_type)
    });
    columns.chain(report.notes.iter().map(|note| format!("Note: {note}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn compressed_file_has_the_format_of_its_content() {
        let formats = ["a.CSV", "2026.01.jsonl.gz", "a.gz", "a"].map(|name| format_of(Path::new(name)).ok());
        assert_eq!(formats, [Some("csv".into()), Some("jsonl.gz".into()), None, None]);
    }
}
