//! Finds the delimiter, the header and the rows of a CSV file.

use std::collections::HashSet;
use std::fmt::Display;
use std::ops::Range;

use conclave_types::text::trim_invisible;
use csv::{ReaderBuilder, StringRecord};

use super::export::without_guard;
use super::{header, quotes};
use crate::formats::options::{Apostrophes, DELIMITERS, Format, Options};
use crate::formats::{invalid, line_at};
use crate::{Error, Result};

/// Number of rows in which the delimiter and the header are sought.
pub const SAMPLE_ROWS: usize = 100;
/// SQLite's limit.
const MAX_COLUMNS: usize = 2_000;
/// Null, as MySQL and PostgreSQL write it. In quotes, it is text.
pub const DATABASE_NULL: &str = "\\N";
const REMEDY: &str = "correct the file, or describe it, as in the format `csv;header=3;delimiter=semicolon`";

pub struct Sheet {
    text: String,
    pub delimiter: u8,
    pub header: Row,
    quotes: Option<bool>,
    apostrophes: Option<Apostrophes>,
    /// The first bytes of the rows that are left out.
    skipped: Vec<usize>,
    /// True if the header shows that the writer quotes only where it must. Then `""` is an empty text, and not null.
    quotes_sparingly: bool,
    /// The format's name, for messages.
    format: String,
    /// True if the text has one record for each row of a workbook. Places then count those, and not lines.
    is_workbook: bool,
    /// The word for null that the options name, in lower case.
    null: Option<String>,
}

#[derive(Clone)]
pub struct Row {
    cells: StringRecord,
    /// Empty unless [`Sheet::quotes_sparingly`].
    quoted: Vec<bool>,
    /// Its bytes in the text.
    pub span: Range<usize>,
}

impl Sheet {
    pub fn open(mut text: String, options: &Options) -> Result<Sheet> {
        let (declared, start) = match text.as_bytes() {
            [b's', b'e', b'p', b'=', delimiter, b'\r' | b'\n', ..] => (Some(*delimiter), "sep=;".len()),
            _ => (None, 0),
        };
        let is_workbook = matches!(options.format, Format::Workbook);
        let start_of_line = if is_workbook { start_of_record } else { start_of_line };
        let start = options.header_line.map_or(start, |line| start_of_line(&text, line));
        let delimiter = options.delimiter.or(declared).unwrap_or_else(|| likeliest_delimiter(&text, start));
        let quotes = options.quotes;
        let sample: Vec<Row> = rows(&text, start, delimiter, quotes).take(SAMPLE_ROWS).collect::<Result<_>>()?;
        let is_described = options.header_line.is_some() || options.lacks_header;
        let titles = if is_described { 0 } else { header::count_titles(&sample) };
        let mut header =
            sample.get(titles).cloned().ok_or_else(|| invalid("is empty; it needs a header with column names"))?;
        if header.cells.len() > 1 && header.cells.iter().skip(1).all(|cell| cell.starts_with(' ')) {
            remove_padding(&mut text, header.span.start, char::from(delimiter));
            header = rows(&text, header.span.start, delimiter, quotes).next().transpose()?.unwrap_or(header);
        }
        if options.lacks_header {
            header = Row {
                cells: (1..=header.width()).map(|number| format!("column_{number}")).collect(),
                span: start..start,
                quoted: Vec::new(),
            };
        }
        let skipped = options.skipped_lines.iter().map(|line| start_of_line(&text, *line)).collect();
        let quotes_sparingly = quotes::quoted_cells(&text[header.span.clone()], delimiter).contains(&false);
        let (format, null) = (options.name.clone(), options.null.clone());
        let sheet = Sheet {
            text,
            delimiter,
            header,
            quotes,
            apostrophes: options.apostrophes,
            skipped,
            quotes_sparingly,
            format,
            is_workbook,
            null,
        };
        if options.expects_tabs && sheet.header.width() == 1 && sheet.has_other_delimiter(start) {
            let remedy = "use the format `csv`, or `tsv;delimiter=tab` for a single column";
            return Err(sheet.error(&sheet.header, format!("has no tab, but another delimiter; {remedy}")));
        }
        let is_guessed = options.delimiter.or(declared).is_none();
        match header::doubt(&sheet, &sample, titles, is_guessed).filter(|_| !is_described) {
            Some(doubt) => Err(sheet.error(&sheet.header, doubt)),
            None => Ok(sheet),
        }
    }

    /// Returns the cells of the header. Those of columns without a name are empty.
    pub fn names(&self) -> Result<Vec<&str>> {
        let cells = || self.header.cells.iter().map(trim_invisible);
        cells().try_for_each(|cell| self.check_apostrophe(&self.header, cell))?;
        let names: Vec<&str> = cells().map(|cell| self.unguarded(cell)).collect();
        let count = names.iter().rposition(|name| !name.is_empty()).map_or(0, |last| last + 1);
        if count > MAX_COLUMNS {
            return Err(self.error(&self.header, format!("has more than {MAX_COLUMNS} columns")));
        }
        let mut seen = HashSet::new();
        match names.iter().copied().find(|name| !name.is_empty() && !seen.insert(*name)) {
            Some(name) => Err(self.error(&self.header, format!("names the column {name:?} twice; rename one"))),
            None => Ok(names[..count].to_vec()),
        }
    }

    /// Refuses a text whose apostrophe may be data or an export's guard, unless the options say which.
    pub fn check_apostrophe(&self, row: &Row, text: &str) -> Result<()> {
        if self.apostrophes.is_some() || without_guard(text) == text {
            return Ok(());
        }
        let remedy = format!(
            "use the format `{0};apostrophes=remove` if an export has added it, or else `{0};apostrophes=keep`",
            self.format
        );
        Err(self.error(row, format!("has `{text:.80}`, whose apostrophe may guard against a formula; {remedy}")))
    }

    /// Removes the apostrophe that an export has added, unless the options keep it.
    pub fn unguarded<'a>(&self, cell: &'a str) -> &'a str {
        if self.apostrophes == Some(Apostrophes::Keep) { cell } else { without_guard(cell) }
    }

    /// Returns the rows from the byte `start` on.
    pub fn rows(&self, start: usize) -> impl Iterator<Item = Result<Row>> {
        records(&self.text, start, self.delimiter, self.quotes).filter_map(|row| {
            let Ok(mut row) = row else { return Some(row) };
            let written = &self.text[row.span.clone()];
            if self.quotes_sparingly && written.contains('"') {
                row.quoted = quotes::quoted_cells(written, self.delimiter);
            }
            if row.is_empty() || self.skipped.contains(&self.first_byte(&row)) {
                return None;
            }
            if self.null.is_some() || written.contains(DATABASE_NULL) {
                self.clear_nulls(&mut row);
            }
            Some(Ok(row))
        })
    }

    fn clear_nulls(&self, row: &mut Row) {
        let quoted = quotes::quoted_cells(&self.text[row.span.clone()], self.delimiter);
        let mut cells = StringRecord::new();
        for (index, cell) in row.cells.iter().enumerate() {
            let is_null = (cell == DATABASE_NULL && quoted.get(index) != Some(&true))
                || self.null.as_ref().is_some_and(|null| cell.trim().to_lowercase() == *null);
            cells.push_field(if is_null { "" } else { cell });
            row.quoted.get_mut(index).into_iter().for_each(|is_quoted| *is_quoted &= !is_null);
        }
        row.cells = cells;
    }

    /// True if a comma or the like splits the first rows into equally many cells.
    fn has_other_delimiter(&self, start: usize) -> bool {
        let sample = rows(&self.text, start, likeliest_delimiter(&self.text, start), None).take(SAMPLE_ROWS);
        let widths = Vec::from_iter(sample.flatten().map(|row| row.width()));
        widths.iter().all(|width| *width > 1 && *width == widths[0])
    }

    /// Checks that a row fits the header. Only the first column may have values without a name, as pandas writes it.
    pub fn check(&self, row: &Row, names: &[&str]) -> Result<()> {
        let is_unnamed = |index: usize| index > 0 && names.get(index).is_none_or(|name| name.is_empty());
        let stray = row.cells.iter().enumerate().position(|(index, cell)| is_unnamed(index) && !cell.trim().is_empty());
        let problem = match stray {
            _ if self.ends_inside_quotes(row) => {
                return Err(self.error(row, "has a quote that is never closed; close it, or add `;quotes=none`"));
            }
            _ if self.quotes.is_none()
                && quotes::look_stray(&self.text[row.span.clone()], self.delimiter, names.len()) =>
            {
                return Err(self.error(
                    row,
                    "has quotes that may be text; add `;quotes=none` to the format to keep them, or `;quotes=double`",
                ));
            }
            Some(index) => format!("has a value in column {}, which has no name", index + 1),
            None if row.cells.len() < names.len() && !self.is_workbook => {
                format!("has only {} of the {} columns", row.cells.len(), names.len())
            }
            None => return Ok(()),
        };
        Err(self.error(row, format!("{problem} in the header {}; {REMEDY}", self.place(&self.header))))
    }

    pub fn line(&self, row: &Row) -> usize {
        if self.is_workbook {
            return 1 + records(&self.text[..self.first_byte(row)], 0, self.delimiter, self.quotes).count();
        }
        line_at(&self.text, self.first_byte(row))
    }

    pub fn place(&self, row: &Row) -> String {
        format!("{} {}", if self.is_workbook { "in row" } else { "at line" }, self.line(row))
    }

    pub fn error(&self, row: &Row, problem: impl Display) -> Error {
        let message = format!("{} {problem}", self.place(row));
        let message = if self.is_workbook { message.replace(";delimiter=semicolon`", "`") } else { message };
        invalid(message.replace("`csv;", &format!("`{};", self.format)))
    }

    /// The parser accepts an open quote, and takes the rest of the file as one cell. It would take a further row too.
    fn ends_inside_quotes(&self, row: &Row) -> bool {
        row.span.end == self.text.len()
            && records(&format!("{}\nx", &self.text[row.span.clone()]), 0, self.delimiter, self.quotes).count() == 1
    }

    /// A row's span includes the line ends before it.
    fn first_byte(&self, row: &Row) -> usize {
        self.text.len() - self.text[row.span.start..].trim_start_matches(['\r', '\n']).len()
    }
}

impl Row {
    pub fn width(&self) -> usize {
        self.cells.len()
    }

    pub fn cell(&self, index: usize) -> &str {
        self.cells.get(index).unwrap_or_default()
    }

    /// Returns a cell, or `None` if it is null.
    pub fn value(&self, index: usize) -> Option<&str> {
        self.cells.get(index).filter(|cell| !cell.is_empty() || self.quoted.get(index) == Some(&true))
    }

    fn is_empty(&self) -> bool {
        self.filled().next().is_none() && !self.quoted.contains(&true)
    }

    pub fn filled(&self) -> impl Iterator<Item = &str> {
        self.cells.iter().map(str::trim).filter(|cell| !cell.is_empty())
    }
}

fn rows(text: &str, start: usize, delimiter: u8, quotes: Option<bool>) -> impl Iterator<Item = Result<Row>> {
    records(text, start, delimiter, quotes).filter(|row| !row.as_ref().is_ok_and(Row::is_empty))
}

fn records(text: &str, start: usize, delimiter: u8, quotes: Option<bool>) -> impl Iterator<Item = Result<Row>> {
    let mut reader = ReaderBuilder::new()
        .delimiter(delimiter)
        .has_headers(false)
        .flexible(true)
        .quoting(quotes != Some(false))
        .from_reader(&text.as_bytes()[start..]);
    std::iter::from_fn(move || {
        let (mut cells, first) = (StringRecord::new(), start + reader.position().byte() as usize);
        match reader.read_record(&mut cells) {
            Ok(has_row) => has_row
                .then(|| Ok(Row { cells, quoted: Vec::new(), span: first..start + reader.position().byte() as usize })),
            Err(error) => Some(Err(invalid(format!("is not CSV: {error}")))),
        }
    })
}

/// Removes the spaces after each delimiter from the byte `start` on. The parser takes a quote after a space as text.
fn remove_padding(text: &mut String, start: usize, delimiter: char) {
    let (mut is_cell_start, mut is_quoted_cell, mut is_in_quotes) = (true, false, false);
    for letter in text.split_off(start).chars() {
        if is_cell_start && letter == ' ' {
            continue;
        }
        if is_cell_start {
            is_quoted_cell = letter == '"';
        }
        is_in_quotes ^= is_quoted_cell && letter == '"';
        is_cell_start = !is_in_quotes && [delimiter, '\r', '\n'].contains(&letter);
        text.push(letter);
    }
}

/// Returns the delimiter that gives the most rows the same number of cells, and a comma for a single column.
fn likeliest_delimiter(text: &str, start: usize) -> u8 {
    let (mut best, mut most) = (b',', 0);
    for (_, delimiter) in DELIMITERS {
        let sample = rows(text, start, delimiter, None).take(SAMPLE_ROWS).flatten();
        let mut widths: Vec<usize> = sample.map(|row| row.cells.len()).filter(|width| *width > 1).collect();
        widths.sort_unstable();
        let alike = widths.chunk_by(|one, other| one == other).map(<[usize]>::len).max().unwrap_or(0);
        if alike > most {
            (best, most) = (delimiter, alike);
        }
    }
    best
}

fn start_of_line(text: &str, line: usize) -> usize {
    let ends = text.match_indices(['\n', '\r']).filter(|(index, _)| !text[*index..].starts_with("\r\n"));
    std::iter::once(0).chain(ends.map(|(index, _)| index + 1)).nth(line - 1).unwrap_or(text.len())
}

fn start_of_record(text: &str, number: usize) -> usize {
    records(text, 0, b',', None).flatten().nth(number - 1).map_or(text.len(), |row| row.span.start)
}
