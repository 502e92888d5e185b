//! Chooses the type of each column, and explains the choice. A column stays text unless all its cells fit another type.

use arrow_schema::{DataType, Field, Schema};

use super::dates::Dates;
use super::evidence::Evidence;
use super::numbers::{PERCENT, is_number};
use super::sheet::{Row, Sheet};
use super::summaries;
use crate::Result;
use crate::formats::options::{DateOrder, Options};
use crate::formats::{holds_times_as_text, shapes, time_example};

/// The name of a first column whose header is empty.
const FIRST_COLUMN: &str = "column_1";
/// A longer cell is hardly a word for a missing value.
const MAX_NULL_BYTES: usize = 12;

pub struct Column {
    /// The column's place in the file.
    pub index: usize,
    pub field: Field,
    pub decimal: char,
    pub unit: Option<&'static str>,
    /// Set if the cells are converted as dates.
    pub dates: Option<Dates>,
    /// What a reader of the file might not expect.
    pub note: String,
}

/// What the options say, or else what the columns agree on.
struct Habits {
    decimal: Option<char>,
    order: Option<DateOrder>,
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
            evidence.add(row.cell(index).trim(), &row, options.date_order);
        }
        last = Some(row);
    }
    if let Some(last) = last {
        summaries::check(sheet, options, names.len(), &last)?;
    }
    let habits = Habits::of(&findings, options);
    let mut columns = Vec::new();
    for (index, (name, evidence)) in names.iter().copied().zip(&findings).enumerate() {
        let name = match name {
            "" if !evidence.has_values => continue,
            "" => FIRST_COLUMN,
            name => name_in(table, name, &names),
        };
        let known = table.field_with_name(name).ok().filter(|field| !field.data_type().is_null());
        columns.push(Choice { sheet, options, habits: &habits, evidence, index, name }.column(known)?);
    }
    Ok(columns)
}

/// Returns the table's spelling of a name, unless case tells columns apart in the table or in the file.
fn name_in<'a>(table: &'a Schema, name: &'a str, names: &[&str]) -> &'a str {
    let is_alike = |other: &&str| other.eq_ignore_ascii_case(name);
    let known: Vec<&str> = table.fields().iter().map(|field| field.name().as_str()).filter(is_alike).collect();
    if known.len() == 1 && names.iter().copied().filter(is_alike).count() == 1 { known[0] } else { name }
}

impl Habits {
    fn of(findings: &[Evidence], options: &Options) -> Habits {
        let marks = findings.iter().filter_map(|evidence| {
            let numbers = evidence.numbers(evidence.mark());
            evidence.mark().filter(|_| numbers.fits() && numbers.has_fractions)
        });
        let orders = findings
            .iter()
            .filter_map(|evidence| evidence.order().filter(|own| evidence.other_type(Some(*own)).is_some()));
        Habits { decimal: options.decimal.or(agreed(marks)), order: options.date_order.or(agreed(orders)) }
    }
}

fn agreed<T: PartialEq>(mut votes: impl Iterator<Item = T>) -> Option<T> {
    let first = votes.next()?;
    votes.all(|vote| vote == first).then_some(first)
}

/// All that decides about one column.
struct Choice<'a> {
    sheet: &'a Sheet,
    options: &'a Options,
    habits: &'a Habits,
    evidence: &'a Evidence,
    index: usize,
    name: &'a str,
}

impl Choice<'_> {
    fn column(&self, known: Option<&Field>) -> Result<Column> {
        let Choice { sheet, options, habits, evidence, index, name } = *self;
        let by_standard = (sheet.delimiter == b',' && evidence.numbers(Some('.')).has_fractions).then_some('.');
        let decimal = options.decimal.or(evidence.mark()).or(habits.decimal).or(by_standard);
        let order = options.date_order.or(evidence.order()).or(habits.order);
        let other_type = evidence.other_type(order);
        let data_type = match known {
            Some(field) => field.data_type().clone(),
            None => evidence.number_type(decimal, habits.decimal).or(other_type.clone()).unwrap_or(DataType::Utf8),
        };
        if let (None, Some(row), true) = (decimal, &evidence.two_numbers, data_type.is_numeric()) {
            return Err(self.doubt(row, "two numbers", ["decimal=point", "decimal=comma"]));
        }
        let keeps_text = known.is_some_and(holds_times_as_text);
        let holds_times = keeps_text || time_example(&data_type).is_some();
        let lacks_order = options.date_order.is_none() && (order.is_none() || other_type.is_none());
        if let Some(row) = evidence.two_dates.as_ref().filter(|_| holds_times && lacks_order) {
            return Err(self.doubt(row, "several dates", ["date=dmy", "date=mdy"]));
        }
        let dates = Dates { order: order.unwrap_or(DateOrder::DayFirst), is_stated: options.date_order.is_some() };
        let unit = evidence.numbers(decimal).unit.filter(|_| data_type.is_numeric());
        let notes = if data_type.is_string() && !keeps_text {
            vec![self.why_text().filter(|_| known.is_none())]
        } else {
            vec![unit.map(explain_unit), self.explain_nulls()]
        };
        let is_blank = !evidence.has_values && data_type == DataType::Utf8;
        Ok(Column {
            index,
            field: if is_blank { shapes::untyped(name) } else { Field::new(name, data_type, true) },
            decimal: decimal.unwrap_or('.'),
            unit,
            dates: holds_times.then_some(dates),
            note: Vec::from_iter(notes.into_iter().flatten()).join("; "),
        })
    }

    fn doubt(&self, row: &Row, meanings: &str, options: [&str; 2]) -> crate::Error {
        let problem = format!("has `{}` in the column {:?}, which can be {meanings}", row.cell(self.index), self.name);
        self.sheet.error(row, format!("{problem}; use the format `csv;{}` or `csv;{}`", options[0], options[1]))
    }

    /// Says nothing of a column that is plainly text.
    fn why_text(&self) -> Option<String> {
        let Evidence { first_text, two_dates, .. } = self.evidence;
        if !self.evidence.has_typed_cells() {
            return None;
        }
        if let Some(row) = two_dates.as_ref().filter(|row| first_text.as_ref().is_none_or(|text| text.span == row.span))
        {
            return Some(format!(
                "{} can be several dates; add `;date=dmy` or `;date=mdy` to the format",
                self.cell(row)
            ));
        }
        let Some(row) = first_text else {
            return Some("its cells may be numbers in groups; if so, add `;decimal=point` or `;decimal=comma`".into());
        };
        let cell = row.cell(self.index).trim();
        Some(if cell.len() > MAX_NULL_BYTES || cell.contains(|letter: char| letter.is_ascii_digit() || letter == ';') {
            let problem =
                if is_number(cell) { "is a code, or unlike the other numbers" } else { "is unlike the other cells" };
            format!("{} {problem}", self.cell(row))
        } else {
            format!("{} is text; if it means no value, add `;null={cell}` to the format", self.cell(row))
        })
    }

    fn explain_nulls(&self) -> Option<String> {
        let (row, count) = self.evidence.missing.as_ref()?;
        Some(match count {
            1 => format!("{} is null", self.cell(row)),
            _ => format!("{count} cells such as {} are null", self.cell(row)),
        })
    }

    fn cell(&self, row: &Row) -> String {
        format!("`{:.40}` {}", row.cell(self.index).trim(), self.sheet.place(row))
    }
}

fn explain_unit(unit: &str) -> String {
    if unit == PERCENT { "percentages are divided by 100".into() } else { format!("amounts are in {unit}") }
}
