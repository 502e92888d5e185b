//! Parses the name of a format with its options, such as `csv;delimiter=semicolon;decimal=comma`.

use encoding_rs::Encoding;

use crate::{Error, Result};

/// The delimiters by name. If several fit a file equally well, the earlier one wins.
pub const DELIMITERS: [(&str, u8); 4] = [("tab", b'\t'), ("semicolon", b';'), ("comma", b','), ("pipe", b'|')];
const KNOWN: &str = "delimiter=comma|semicolon|tab|pipe, decimal=point|comma, header=LINE|none, \
    skip=LINE,LINE (at most 16), summaries=keep, quotes=double|none, apostrophes=keep|remove, encoding=NAME, \
    date=dmy|mdy, null=WORD, sheet=NAME, file=NAME and rows=KEY";
/// Each skipped line is sought from the start of the file.
const MAX_SKIPPED_LINES: usize = 16;

#[derive(Clone, Copy)]
pub enum Format {
    Delimited,
    JsonLines,
    JsonArray,
    Parquet,
    Arrow,
    Feather,
    Workbook,
    /// A ZIP archive with a file of text.
    Archive,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum DateOrder {
    DayFirst,
    MonthFirst,
}

/// The action for an apostrophe before what a spreadsheet would run as a formula.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Apostrophes {
    Keep,
    Remove,
}

/// An absent option is taken from the file.
pub struct Options {
    pub format: Format,
    /// The format as it was written, without options.
    pub name: String,
    /// True if the format, or one of its options, is only for reading.
    pub only_reads: bool,
    pub delimiter: Option<u8>,
    /// True if only the format's name says that tabs divide the cells.
    pub expects_tabs: bool,
    /// The decimal mark.
    pub decimal: Option<char>,
    /// Counts from 1.
    pub header_line: Option<usize>,
    pub lacks_header: bool,
    /// False if quotes are ordinary characters.
    pub quotes: Option<bool>,
    pub apostrophes: Option<Apostrophes>,
    /// The lines on which rows start that are not data.
    pub skipped_lines: Vec<usize>,
    /// True if rows that look like units or totals are data.
    pub keeps_summaries: bool,
    pub encoding: Option<&'static Encoding>,
    pub date_order: Option<DateOrder>,
    /// A word for null. This and the following are in lower case.
    pub null: Option<String>,
    pub sheet: Option<String>,
    /// The file in an archive.
    pub file: Option<String>,
    /// The key under which a JSON object has its records.
    pub rows: Option<String>,
}

impl Options {
    pub fn parse(text: &str) -> Result<Options> {
        let text = text.to_lowercase();
        let mut parts = text.split(';').map(str::trim);
        let name = parts.next().unwrap_or_default();
        // The content shows whether text is compressed.
        let plain = name.strip_suffix(".gz").unwrap_or(name);
        let (format, delimiter) = match plain {
            "csv" => (Format::Delimited, None),
            "tsv" => (Format::Delimited, Some(b'\t')),
            "" | "jsonl" | "ndjson" => (Format::JsonLines, None),
            "json" => (Format::JsonArray, None),
            "parquet" => (Format::Parquet, None),
            "arrow" => (Format::Arrow, None),
            "feather" => (Format::Feather, None),
            "xlsx" | "xlsm" | "xls" | "ods" => (Format::Workbook, Some(b',')),
            "zip" => (Format::Archive, None),
            other => {
                return Err(Error::invalid(
                    "format",
                    format!(
                        "must be csv, tsv, jsonl, json, xlsx, xls, ods, zip, parquet, feather or arrow, not {other:?}"
                    ),
                ));
            }
        };
        let mut options = Options {
            format,
            name: name.to_owned(),
            only_reads: plain != name || matches!(format, Format::Workbook | Format::Archive),
            delimiter,
            expects_tabs: delimiter == Some(b'\t'),
            decimal: None,
            header_line: None,
            lacks_header: false,
            quotes: None,
            apostrophes: None,
            skipped_lines: Vec::new(),
            keeps_summaries: false,
            encoding: None,
            date_order: None,
            null: None,
            sheet: None,
            file: None,
            rows: None,
        };
        for part in parts {
            options.set(part).ok_or_else(|| Error::invalid("format", format!("takes {KNOWN}, not {part:?}")))?;
        }
        Ok(options)
    }

    /// Returns the options for a file of an archive, whose name tells its format. `text` is that of the archive's.
    pub fn for_file_in_archive(self, file: &str, text: &str) -> Result<Options> {
        let extension = match file.rsplit_once('.').unwrap_or_default().1.to_lowercase().as_str() {
            "txt" => "csv".to_owned(),
            known @ ("csv" | "tsv" | "json" | "jsonl" | "ndjson") => known.to_owned(),
            _ => return Err(Error::invalid("data", format!("holds {file:?}, which is no CSV or JSON; unpack it"))),
        };
        let options = Options::parse(&format!("{extension}{}", text.find(';').map_or("", |start| &text[start..])))?;
        Ok(Options { name: self.name, ..options })
    }

    fn set(&mut self, option: &str) -> Option<()> {
        let number = |line: &str| line.parse().ok().filter(|line: &usize| *line > 0);
        let (key, value) = option.split_once('=')?;
        self.only_reads |= !["delimiter", "decimal", "summaries"].contains(&key);
        self.expects_tabs &= key != "delimiter";
        match (key, value) {
            ("delimiter", name) => self.delimiter = Some(DELIMITERS.iter().find(|(known, _)| *known == name)?.1),
            ("decimal", "point") => self.decimal = Some('.'),
            ("decimal", "comma") => self.decimal = Some(','),
            ("header", "none") => self.lacks_header = true,
            ("quotes", kind @ ("double" | "none")) => self.quotes = Some(kind == "double"),
            ("apostrophes", "keep") => self.apostrophes = Some(Apostrophes::Keep),
            ("apostrophes", "remove") => self.apostrophes = Some(Apostrophes::Remove),
            ("header", line) => self.header_line = Some(number(line)?),
            ("summaries", "keep") => self.keeps_summaries = true,
            ("skip", lines) => {
                self.skipped_lines = lines.splitn(MAX_SKIPPED_LINES, ',').map(number).collect::<Option<_>>()?
            }
            ("encoding", name) => self.encoding = Some(Encoding::for_label(name.as_bytes())?),
            ("date", "dmy") => self.date_order = Some(DateOrder::DayFirst),
            ("date", "mdy") => self.date_order = Some(DateOrder::MonthFirst),
            ("null", word) => self.null = Some(word.into()),
            ("sheet", name) => self.sheet = Some(name.into()),
            ("file", name) => self.file = Some(name.into()),
            ("rows", key) => self.rows = Some(key.into()),
            _ => return None,
        }
        Some(())
    }
}
