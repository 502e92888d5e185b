//! Collects what the cells of one column can be: numbers with either decimal mark, or dates in either order.

use arrow_array::types::Date32Type;
use arrow_cast::parse::{Parser, string_to_timestamp_nanos};
use arrow_schema::{DataType, TimeUnit};

use super::dates::Dates;
use super::numbers::{Number, PERCENT, is_missing, is_placeholder};
use super::sheet::Row;
use crate::formats::options::DateOrder;

#[derive(Clone, Default)]
pub struct Evidence {
    with_point: Numbers,
    with_comma: Numbers,
    day_first: Others,
    month_first: Others,
    pub has_values: bool,
    /// The first row whose cell is another number with each decimal mark, such as `1.234`.
    pub two_numbers: Option<Row>,
    /// The first row whose cell is a date only in a stated order, or another date in each order.
    pub two_dates: Option<Row>,
    /// The first row with which the column has no type but text.
    pub first_text: Option<Row>,
    /// The first row with a word for a missing value, such as `#N/A`, and the number of such rows.
    pub missing: Option<(Row, usize)>,
}

/// The result of reading all cells as numbers with one decimal mark.
#[derive(Clone, Copy, Default)]
pub struct Numbers {
    failures: usize,
    has_numbers: bool,
    has_codes: bool,
    pub has_fractions: bool,
    has_groups: bool,
    needs_float: bool,
    /// The currency or percent sign.
    pub unit: Option<&'static str>,
}

/// The result of reading all cells as dates in one order, or as booleans.
#[derive(Clone, Default)]
struct Others {
    failures: usize,
    /// `None` while no cell has fitted.
    data_type: Option<DataType>,
}

impl Evidence {
    pub fn add(&mut self, cell: &str, row: &Row, stated: Option<DateOrder>) {
        if cell.is_empty() {
            return;
        }
        self.has_values = true;
        if is_missing(cell) {
            self.missing.get_or_insert_with(|| (row.clone(), 0)).1 += 1;
            return;
        }
        match (self.with_point.add(cell, '.'), self.with_comma.add(cell, ',')) {
            (None, None) => self.add_other(cell, row, stated),
            (one, other) => {
                if one.zip(other).is_some_and(|(one, other)| one != other) {
                    self.two_numbers.get_or_insert_with(|| row.clone());
                }
                [&mut self.day_first, &mut self.month_first].into_iter().for_each(|others| others.add(None));
            }
        }
        let may_be_number = [self.with_point, self.with_comma].iter().any(|own| own.failures == 0 && !own.has_codes);
        if !may_be_number && self.day_first.failures.min(self.month_first.failures) > 0 {
            self.first_text.get_or_insert_with(|| row.clone());
        }
    }

    fn add_other(&mut self, cell: &str, row: &Row, stated: Option<DateOrder>) {
        let orders = [DateOrder::DayFirst, DateOrder::MonthFirst];
        let read = |order, is_stated| Dates { order: stated.unwrap_or(order), is_stated }.to_iso(cell);
        let dates = orders.map(|order| read(order, stated.is_some()));
        let needs_order = || match &dates {
            [None, None] => orders.iter().any(|order| read(*order, true).is_some()),
            [one, other] => one.as_ref().zip(other.as_ref()).is_some_and(|(one, other)| one != other),
        };
        if self.two_dates.is_none() && needs_order() {
            self.two_dates = Some(row.clone());
        }
        let [one, other] = dates.each_ref().map(|date| date.as_deref().unwrap_or(cell));
        let first = other_type(one);
        self.month_first.add(if one == other { first.clone() } else { other_type(other) });
        self.day_first.add(first);
    }

    /// Returns the decimal mark with which more cells are numbers.
    pub fn mark(&self) -> Option<char> {
        let (point, comma) = (self.with_point.failures, self.with_comma.failures);
        (point != comma).then_some(if point < comma { '.' } else { ',' })
    }

    /// Returns the order in which more cells are dates.
    pub fn order(&self) -> Option<DateOrder> {
        let (day, month) = (self.day_first.failures, self.month_first.failures);
        (day != month).then_some(if day < month { DateOrder::DayFirst } else { DateOrder::MonthFirst })
    }

    pub fn numbers(&self, decimal: Option<char>) -> Numbers {
        if decimal == Some(',') { self.with_comma } else { self.with_point }
    }

    /// True if some cells are numbers, dates or booleans.
    pub fn has_typed_cells(&self) -> bool {
        let has_others = [&self.day_first, &self.month_first].iter().any(|others| others.data_type.is_some());
        self.with_point.has_numbers || self.with_comma.has_numbers || has_others || self.two_dates.is_some()
    }

    /// `usual` is the decimal mark of the whole file.
    pub fn number_type(&self, decimal: Option<char>, usual: Option<char>) -> Option<DataType> {
        let numbers = self.numbers(decimal);
        // Groups alone prove no number: `192.168.100.200` is an address.
        let expects_groups = decimal == usual && (usual.is_some() || self.two_numbers.is_some());
        let is_proven = !numbers.has_groups || numbers.has_fractions || numbers.unit.is_some() || expects_groups;
        (numbers.fits() && is_proven).then_some(if numbers.needs_float { DataType::Float64 } else { DataType::Int64 })
    }

    /// Returns the type of dates, times or booleans that all cells have.
    pub fn other_type(&self, order: Option<DateOrder>) -> Option<DataType> {
        let others = if order == Some(DateOrder::MonthFirst) { &self.month_first } else { &self.day_first };
        others.data_type.clone().filter(|_| others.failures == 0 && (order.is_some() || self.two_dates.is_none()))
    }
}

impl Numbers {
    /// Notes a cell, and returns its plain form if it is a number.
    fn add(&mut self, cell: &str, decimal: char) -> Option<String> {
        let number = Number::parse(cell, decimal);
        // Plain numbers before the first percentage have another scale.
        let starts_percent = |number: &Number| number.unit == Some(PERCENT) && self.has_numbers && self.unit.is_none();
        let Some(number) = number.filter(|number| number.suits(self.unit.or(number.unit)) && !starts_percent(number))
        else {
            self.failures += usize::from(!is_placeholder(cell));
            self.needs_float = true;
            return None;
        };
        self.unit = self.unit.or(number.unit);
        self.has_numbers = true;
        self.has_codes |= number.may_be_code;
        self.has_fractions |= number.has_fraction;
        self.has_groups |= number.has_groups;
        self.needs_float |= number.plain.parse::<i64>().is_err();
        Some(number.plain)
    }

    pub fn fits(self) -> bool {
        self.has_numbers && self.failures == 0 && !self.has_codes
    }
}

impl Others {
    fn add(&mut self, own: Option<DataType>) {
        use DataType::{Date32, Timestamp};
        match (&self.data_type, own) {
            // Spreadsheets leave out the time at midnight.
            (None, own @ Some(_)) | (Some(Date32), own @ Some(Timestamp(_, None))) => self.data_type = own,
            (Some(Timestamp(_, None)), Some(Date32)) => {}
            (Some(known), Some(own)) if *known == own => {}
            _ => self.failures += 1,
        }
    }
}

/// Recognises booleans, and the dates and times of ISO 8601.
fn other_type(cell: &str) -> Option<DataType> {
    match cell.split_at_checked("2026-01-31".len()) {
        Some((date, time)) if date.as_bytes()[4] == b'-' && Date32Type::parse(date).is_some() => {
            // The date is left out, because nanoseconds end in the year 2262.
            let is_time = || string_to_timestamp_nanos(&format!("2000-01-01{time}")).is_ok_and(|own| own % 1_000 == 0);
            let has_zone = time.contains(['+', '-']) || time.ends_with(char::is_alphabetic);
            match time {
                "" => Some(DataType::Date32),
                _ => is_time().then(|| DataType::Timestamp(TimeUnit::Microsecond, has_zone.then(|| "+00:00".into()))),
            }
        }
        _ => (cell.eq_ignore_ascii_case("true") || cell.eq_ignore_ascii_case("false")).then_some(DataType::Boolean),
    }
}
