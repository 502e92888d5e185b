//! Refuses a row of units or totals, which would turn numbers into text or double their sum.
//!
//! Such a row may also be data, so the user decides with an option.

use super::numbers::{is_number, is_placeholder};
use super::sheet::{Row, SAMPLE_ROWS, Sheet};
use crate::formats::options::Options;
use crate::{Error, Result};

const TOTAL_LABELS: [&str; 9] = ["total", "totals", "grand total", "sum", "summe", "gesamt", "totale", "合计", "合計"];
/// Fewer rows of data show no pattern.
const MIN_OTHER_ROWS: usize = 2;

/// Checks the first row below the header, and the last row of the file.
pub fn check(sheet: &Sheet, options: &Options, width: usize, last: &Row) -> Result<()> {
    if options.keeps_summaries {
        return Ok(());
    }
    let sample: Vec<Row> = sheet.rows(sheet.header.span.end).take(SAMPLE_ROWS).collect::<Result<_>>()?;
    let Some((first, others)) = sample.split_first().filter(|(_, others)| others.len() >= MIN_OTHER_ROWS) else {
        return Ok(());
    };
    if width > 1 && (0..width).all(|index| is_unit_or_empty(first, others, index)) {
        return Err(doubt(sheet, options, first, "units"));
    }
    // A label that other rows have too is a category.
    let is_alone = !sample.iter().any(|row| row.span != last.span && is_total(row));
    if is_total(last) && is_alone { Err(doubt(sheet, options, last, "totals")) } else { Ok(()) }
}

fn is_unit_or_empty(row: &Row, others: &[Row], index: usize) -> bool {
    let cell = row.cell(index).trim();
    let below = others.iter().map(|other| other.cell(index).trim());
    let mut below = below.filter(|cell| !cell.is_empty() && !is_placeholder(cell)).peekable();
    cell.is_empty() || (!is_number(cell) && !is_placeholder(cell) && below.peek().is_some() && below.all(is_number))
}

fn is_total(row: &Row) -> bool {
    let mut cells = row.filled();
    let label = cells.next().unwrap_or_default().trim_end_matches(':').to_lowercase();
    TOTAL_LABELS.contains(&label.as_str()) && cells.any(is_number)
}

fn doubt(sheet: &Sheet, options: &Options, row: &Row, kind: &str) -> Error {
    let lines = options.skipped_lines.iter().copied().chain([sheet.line(row)]);
    let lines = Vec::from_iter(lines.map(|line| line.to_string())).join(",");
    let remedy = format!("leave it out with the format `csv;skip={lines}`, or keep it with `csv;summaries=keep`");
    sheet.error(row, format!("looks like a row of {kind}; {remedy}"))
}
