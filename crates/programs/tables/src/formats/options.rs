//! Parses the name of a format with its options, such as `csv;delimiter=semicolon;decimal=comma`.

use encoding_rs::Encoding;

use crate::{Error, Result};

/// The delimiters by name. If several fit a file equally well, the earlier one wins.
pub const DELIMITERS: [(&str, u8); 4] = [("tab", b'\t'), ("semicolon", b';'), ("comma", b','), ("pipe", b'|')];
const KNOWN: &str = "delimiter=comma|semicolon|tab|pipe, decimal=point|comma, header=LINE|none, \
    skip=LINE,LINE (at most 16), summaries=keep, quotes=double|none and encoding=NAME";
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
}

/// An absent option is taken from the file.
pub struct Options {
    pub format: Format,
    pub delimiter: Option<u8>,
    /// The decimal mark.
    pub decimal: Option<char>,
    /// Counts from 1.
    pub header_line: Option<usize>,
    pub lacks_header: bool,
    /// False if quotes are ordinary characters.
    pub quotes: Option<bool>,
    /// The lines on which rows start that are not data.
    pub skipped_lines: Vec<usize>,
    /// True if rows that look like units or totals are data.
    pub keeps_summaries: bool,
    pub encoding: Option<&'static Encoding>,
}

impl Options {
    pub fn parse(text: &str) -> Result<Options> {
        let text = text.to_ascii_lowercase();
        let mut parts = text.split(';').map(str::trim);
        let (format, delimiter) = match parts.next().unwrap_or_default() {
            "csv" => (Format::Delimited, None),
            "tsv" => (Format::Delimited, Some(b'\t')),
            "" | "jsonl" | "ndjson" => (Format::JsonLines, None),
            "json" => (Format::JsonArray, None),
            "parquet" => (Format::Parquet, None),
            "arrow" => (Format::Arrow, None),
            "feather" => (Format::Feather, None),
            other => {
                return Err(Error::invalid(
                    "format",
                    format!("must be csv, tsv, jsonl, json, parquet, feather or arrow, not {other:?}"),
                ));
            }
        };
        let mut options = Options {
            format,
            delimiter,
            decimal: None,
            header_line: None,
            lacks_header: false,
            quotes: None,
            skipped_lines: Vec::new(),
            keeps_summaries: false,
            encoding: None,
        };
        for part in parts {
            options.set(part).ok_or_else(|| Error::invalid("format", format!("takes {KNOWN}, not {part:?}")))?;
        }
        Ok(options)
    }

    fn set(&mut self, option: &str) -> Option<()> {
        let number = |line: &str| line.parse().ok().filter(|line: &usize| *line > 0);
        match option.split_once('=')? {
            ("delimiter", name) => self.delimiter = Some(DELIMITERS.iter().find(|(known, _)| *known == name)?.1),
            ("decimal", "point") => self.decimal = Some('.'),
            ("decimal", "comma") => self.decimal = Some(','),
            ("header", "none") => self.lacks_header = true,
            ("quotes", kind @ ("double" | "none")) => self.quotes = Some(kind == "double"),
            ("header", line) => self.header_line = Some(number(line)?),
            ("summaries", "keep") => self.keeps_summaries = true,
            ("skip", lines) => {
                self.skipped_lines = lines.splitn(MAX_SKIPPED_LINES, ',').map(number).collect::<Option<_>>()?
            }
            ("encoding", name) => self.encoding = Some(Encoding::for_label(name.as_bytes())?),
            _ => return None,
        }
        Some(())
    }
}
