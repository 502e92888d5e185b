//! Chooses the type and the decimal mark of each column. A column stays text unless all its cells fit another type.

use arrow_array::types::Date32Type;
use arrow_cast::parse::{Parser, string_to_timestamp_nanos};
use arrow_schema::{DataType, Field, Schema, TimeUnit};

use super::numbers::{Number, is_missing, is_placeholder};
use super::sheet::{Row, Sheet};
use super::summaries;
use crate::Result;
use crate::formats::options::Options;
use crate::formats::shapes;

/// The name of a first column whose header is empty.
const FIRST_COLUMN: &str = "column_1";

pub struct Column {
    /// The column's place in the file.
    pub index: usize,
    pub field: Field,
    pub decimal: char,
}

/// The findings about the cells of one column.
#[derive(Clone, Default)]
struct Evidence {
    with_point: Reading,
    with_comma: Reading,
    /// The type if the cells are not numbers; `None` while all are empty.
    other_type: Option<DataType>,
    /// The first row whose cell is another number with each decimal mark, such as `1.234`.
    ambiguous: Option<Row>,
}

/// The result of reading all cells as numbers with one decimal mark.
#[derive(Clone, Copy, Default)]
struct Reading {
    failures: usize,
    has_numbers: bool,
    has_codes: bool,
    has_fractions: bool,
    has_groups: bool,
    needs_float: bool,
}

pub fn columns(sheet: &Sheet, options: &Options, table: &Schema) -> Result<Vec<Column>> {
    let mut names = sheet.names()?;
    if options.lacks_header && table.fields().len() == names.len() {
        names = table.fields().iter().map(|field| field.name().as_str()).collect();
    }
    let mut findings = vec![Evidence::default(); names.len()];
    let mut last = None;
    for row in sheet.rows(sheet.header.span.end) {
        let row = row?;
        sheet.check(&row, &names)?;
        for (index, evidence) in findings.iter_mut().enumerate() {
            evidence.add(row.cell(index).trim(), &row);
        }
        last = Some(row);
    }
    if let Some(last) = last {
        summaries::check(sheet, options, names.len(), &last)?;
    }
    let usual = options.decimal.or(usual_mark(&findings));
    let mut columns = Vec::new();
    for (index, (name, evidence)) in names.iter().copied().zip(findings).enumerate() {
        let name = match name {
            "" if evidence.other_type.is_none() => continue,
            "" => FIRST_COLUMN,
            name => name_in(table, name, &names),
        };
        let by_standard = (sheet.delimiter == b',' && evidence.with_point.has_fractions).then_some('.');
        let decimal = options.decimal.or(evidence.mark()).or(usual).or(by_standard);
        let data_type = match table.field_with_name(name) {
            Ok(field) if !field.data_type().is_null() => field.data_type().clone(),
            _ => evidence.data_type(decimal, usual),
        };
        if let (None, Some(row), true) = (decimal, &evidence.ambiguous, data_type.is_numeric()) {
            let problem = format!("has `{}` in the column {name:?}, which can be two numbers", row.cell(index));
            return Err(
                sheet.error(row, format!("{problem}; use the format `csv;decimal=point` or `csv;decimal=comma`"))
            );
        }
        let is_blank = evidence.other_type.is_none() && data_type == DataType::Utf8;
        let field = if is_blank { shapes::untyped(name) } else { Field::new(name, data_type, true) };
        columns.push(Column { index, field, decimal: decimal.unwrap_or('.') });
    }
    Ok(columns)
}

/// Returns the table's spelling of a name, unless case tells columns apart in the table or in the file.
fn name_in<'a>(table: &'a Schema, name: &'a str, names: &[&str]) -> &'a str {
    let is_alike = |other: &&str| other.eq_ignore_ascii_case(name);
    let known: Vec<&str> = table.fields().iter().map(|field| field.name().as_str()).filter(is_alike).collect();
    if known.len() == 1 && names.iter().copied().filter(is_alike).count() == 1 { known[0] } else { name }
}

/// Returns the decimal mark on which all columns with clear fractions agree.
fn usual_mark(findings: &[Evidence]) -> Option<char> {
    let mut marks = findings.iter().filter_map(|evidence| {
        let reading = evidence.reading(evidence.mark());
        evidence.mark().filter(|_| reading.fits() && reading.has_fractions)
    });
    let first = marks.next()?;
    marks.all(|mark| mark == first).then_some(first)
}

impl Evidence {
    fn add(&mut self, cell: &str, row: &Row) {
        if cell.is_empty() {
            return;
        }
        if let (Some(one), Some(other)) = (self.with_point.add(cell, '.'), self.with_comma.add(cell, ','))
            && one != other
        {
            self.ambiguous.get_or_insert_with(|| row.clone());
        }
        match &self.other_type {
            None => self.other_type = Some(other_type(cell)),
            Some(known) if *known == DataType::Utf8 || *known == other_type(cell) => {}
            Some(_) => self.other_type = Some(DataType::Utf8),
        }
    }

    /// Returns the decimal mark with which more cells are numbers.
    fn mark(&self) -> Option<char> {
        let (point, comma) = (self.with_point.failures, self.with_comma.failures);
        (point != comma).then_some(if point < comma { '.' } else { ',' })
    }

    fn reading(&self, decimal: Option<char>) -> Reading {
        if decimal == Some(',') { self.with_comma } else { self.with_point }
    }

    fn data_type(&self, decimal: Option<char>, usual: Option<char>) -> DataType {
        let reading = self.reading(decimal);
        // Groups alone prove no number: `192.168.100.200` is an address.
        let expects_groups = decimal == usual && (usual.is_some() || self.ambiguous.is_some());
        let is_number = reading.fits() && (!reading.has_groups || reading.has_fractions || expects_groups);
        match &self.other_type {
            Some(_) if is_number && reading.needs_float => DataType::Float64,
            Some(_) if is_number => DataType::Int64,
            other => other.clone().unwrap_or(DataType::Utf8),
        }
    }
}

impl Reading {
    /// Notes a cell, and returns its plain form if it is a number.
    fn add(&mut self, cell: &str, decimal: char) -> Option<String> {
        let Some(number) = Number::parse(cell, decimal) else {
            self.failures += usize::from(!is_placeholder(cell));
            self.needs_float |= !is_missing(cell);
            return None;
        };
        self.has_numbers = true;
        self.has_codes |= number.may_be_code;
        self.has_fractions |= number.has_fraction;
        self.has_groups |= number.has_groups;
        self.needs_float |= number.plain.parse::<i64>().is_err();
        Some(number.plain)
    }

    fn fits(self) -> bool {
        self.has_numbers && self.failures == 0 && !self.has_codes
    }
}

/// Takes only dates and times of ISO 8601, because `01/02/2026` has two meanings.
fn other_type(cell: &str) -> DataType {
    let is_time = || string_to_timestamp_nanos(cell).is_ok_and(|nanos| nanos % 1_000 == 0);
    match cell.split_at_checked("2026-01-31".len()) {
        Some((date, "")) if date.matches('-').count() == 2 && Date32Type::parse(date).is_some() => DataType::Date32,
        Some((_, time)) if is_time() => {
            let has_zone = time.contains(['+', '-']) || time.ends_with(char::is_alphabetic);
            DataType::Timestamp(TimeUnit::Microsecond, has_zone.then(|| "+00:00".into()))
        }
        _ if cell.eq_ignore_ascii_case("true") || cell.eq_ignore_ascii_case("false") => DataType::Boolean,
        _ => DataType::Utf8,
    }
}
