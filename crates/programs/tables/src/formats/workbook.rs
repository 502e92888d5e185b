//! Writes one sheet of a workbook as CSV, so that the same rules find its header and its types.

use std::io::Cursor;

use calamine::{Data, DataRef, ExcelDateTime, Reader, SheetType, SheetVisible, Sheets, open_workbook_auto_from_rs};

use super::delimited::has_two_meanings;
use super::options::Options;
use super::packed::{ZIP_START, check_parts};
use super::{check_size, invalid, listed};
use crate::{Error, Result};

/// From here on, a float has no digits after the point, and is written with an exponent.
const LARGE_NUMBER: f64 = 1e15;
const MAX_ROWS: u32 = 1 << 20;
const DAY_MS: f64 = 86_400_000.0;

type Workbook<'a> = Sheets<Cursor<&'a [u8]>>;

/// The rows that were read so far, each with its number of commas between cells.
#[derive(Default)]
struct Lines {
    rows: Vec<(String, u32)>,
    /// The leftmost column with a value.
    first_column: Option<u32>,
    bytes: u64,
    /// The decimal mark that the options name.
    decimal: Option<char>,
}

/// Returns one record for each row of the sheet, with a point in numbers unless the options name a comma.
pub fn to_csv(content: &[u8], options: &Options) -> Result<String> {
    if content.starts_with(ZIP_START) {
        check_parts(content).map_err(|problem| invalid(format!("{problem}; save the sheet as CSV")))?;
    }
    let mut workbook = open_workbook_auto_from_rs(Cursor::new(content)).map_err(unreadable)?;
    let sheets = workbook.sheets_metadata().iter().filter(|sheet| sheet.typ == SheetType::WorkSheet);
    let (all, visible): (Vec<String>, Vec<bool>) =
        sheets.map(|sheet| (sheet.name.clone(), sheet.visible == SheetVisible::Visible)).unzip();
    let choose = || {
        invalid(format!(
            "has the sheets {}; name one, as in the format `{};sheet=NAME`",
            listed(all.iter().map(String::as_str)),
            options.name
        ))
    };
    if let Some(wanted) = &options.sheet {
        let name = all.iter().find(|name| name.trim().to_lowercase() == *wanted).ok_or_else(choose)?;
        return read(&mut workbook, name, options)?.into_text();
    }
    let mut filled = Vec::new();
    for (name, _) in all.iter().zip(visible).filter(|(_, is_visible)| *is_visible) {
        let lines = read(&mut workbook, name, options);
        filled.extend((!lines.as_ref().is_ok_and(|lines| lines.rows.is_empty())).then_some(lines));
        if filled.len() > 1 {
            return Err(choose());
        }
    }
    filled.pop().transpose()?.unwrap_or_default().into_text()
}

fn read(workbook: &mut Workbook<'_>, sheet: &str, options: &Options) -> Result<Lines> {
    let mut lines = Lines { decimal: options.decimal, ..Lines::default() };
    // As a range, a sheet takes memory for every empty cell, and for each use of a shared text.
    if let Sheets::Xlsx(workbook) = workbook {
        let mut cells = workbook.worksheet_cells_reader(sheet).map_err(unreadable)?;
        while let Some(cell) = cells.next_cell_with_formula_metadata().map_err(unreadable)? {
            if cell.formula.is_some() && cell.value == DataRef::Empty {
                return Err(in_cell(cell.pos, "has a formula without its result; open the workbook and save it"));
            }
            lines.add(cell.pos, &cell.value.into(), options)?;
        }
        return Ok(lines);
    }
    let range = workbook.worksheet_range(sheet).map_err(unreadable)?;
    let (top, left) = range.start().unwrap_or_default();
    for (row, column, value) in range.used_cells() {
        lines.add((top + row as u32, left + column as u32), value, options)?;
    }
    Ok(lines)
}

impl Lines {
    fn add(&mut self, place @ (row, column): (u32, u32), value: &Data, options: &Options) -> Result<()> {
        let text = match value {
            Data::String(text) if self.decimal.is_none() && has_two_meanings(text) => {
                let remedy = format!("use the format `{0};decimal=point` or `{0};decimal=comma`", options.name);
                return Err(in_cell(place, format!("has the text `{text}`, which can be two numbers; {remedy}")));
            }
            Data::Float(number) if number.abs() >= LARGE_NUMBER => {
                self.number(format!("{number:e}").replace('e', "e+"))
            }
            Data::Float(number) => self.number(number.to_string()),
            Data::DateTime(time) => time_text(time),
            other => other.to_string(),
        };
        if text.is_empty() {
            return Ok(());
        }
        if row >= MAX_ROWS
            || self.rows.get(row as usize).is_some_and(|(line, last)| !line.is_empty() && *last >= column)
        {
            return Err(in_cell(place, "is damaged; save the sheet as CSV"));
        }
        self.rows.resize_with(self.rows.len().max(row as usize + 1), Default::default);
        let (line, last) = &mut self.rows[row as usize];
        let commas = column - std::mem::replace(last, column);
        self.bytes += u64::from(commas) + text.len() as u64;
        check_size(self.bytes)?;
        line.extend(std::iter::repeat_n(',', commas as usize));
        if text.contains([',', '"', '\r', '\n', '\\']) {
            line.extend(["\"", &text.replace('"', "\"\""), "\""]);
        } else {
            line.push_str(&text);
        }
        self.first_column = Some(self.first_column.map_or(column, |first| first.min(column)));
        Ok(())
    }

    fn number(&self, text: String) -> String {
        if self.decimal == Some(',') { text.replace('.', ",") } else { text }
    }

    fn into_text(self) -> Result<String> {
        let first = self.first_column.ok_or_else(|| invalid("is empty; it needs a header with column names"))?;
        // A reader of CSV does not count empty lines as records.
        let lines =
            self.rows.iter().map(|(line, _)| line.get(first as usize..).filter(|rest| !rest.is_empty()).unwrap_or(","));
        Ok(lines.flat_map(|line| [line, "\n"]).collect())
    }
}

/// Writes a date, a time of day or both as in ISO 8601, and a duration as hours, minutes and seconds.
fn time_text(time: &ExcelDateTime) -> String {
    let (year, month, day, hour, minute, second, milli) = time.to_ymd_hms_milli();
    let fraction = |milli: u64| if milli == 0 { String::new() } else { format!(".{milli:03}") };
    if time.is_duration() || time.as_f64() < 1.0 {
        let (sign, ms) = (if time.as_f64() < 0.0 { "-" } else { "" }, (time.as_f64().abs() * DAY_MS).round() as u64);
        let seconds = ms / 1_000;
        return format!(
            "{sign}{:02}:{:02}:{:02}{}",
            seconds / 3_600,
            seconds / 60 % 60,
            seconds % 60,
            fraction(ms % 1_000)
        );
    }
    match (hour, minute, second, milli) {
        (0, 0, 0, 0) => format!("{year:04}-{month:02}-{day:02}"),
        _ => format!("{year:04}-{month:02}-{day:02} {hour:02}:{minute:02}:{second:02}{}", fraction(milli.into())),
    }
}

fn in_cell((row, column): (u32, u32), problem: impl std::fmt::Display) -> Error {
    invalid(format!("in row {}, column {} {problem}", u64::from(row) + 1, u64::from(column) + 1))
}

fn unreadable(cause: impl std::fmt::Display) -> Error {
    invalid(format!("cannot be read as a workbook, and may be encrypted; save it as CSV: {cause}"))
}
