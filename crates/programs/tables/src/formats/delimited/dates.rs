//! Reads dates as spreadsheets write them, such as `23.11.2026`, `3/14/2026 2:30 PM` and `14 Mar 2026`.

use chrono::{Month, NaiveDate, NaiveTime};

use crate::formats::options::DateOrder;

const MAX_BYTES: usize = 48;
const TIME_FORMS: [&str; 4] = ["%H:%M:%S%.f", "%H:%M", "%I:%M:%S%.f %p", "%I:%M %p"];
/// As in spreadsheets, a year of two digits is one from 1930 to 2029.
const FIRST_SHORT_YEAR: u32 = 1930;

/// How to read the dates that have several meanings.
#[derive(Clone, Copy)]
pub struct Dates {
    pub order: DateOrder,
    /// Only a stated order applies to dates with dots, which otherwise start with the day, and to short years.
    pub is_stated: bool,
}

impl Dates {
    /// Returns `None` for a cell that is no date, or is in ISO 8601 already.
    pub fn to_iso(self, cell: &str) -> Option<String> {
        if cell.len() > MAX_BYTES || matches!(cell.as_bytes(), [_, _, _, _, b'-', _, _, b'-', _, _, ..]) {
            return None;
        }
        let Some((before, _)) = cell.split_once(':') else { return Some(self.date(cell)?.to_string()) };
        let (date, time) = cell.split_at(before.rfind(' ')?);
        let date = self.date(date.trim_end_matches([' ', ',']))?;
        let time = TIME_FORMS.iter().find_map(|form| NaiveTime::parse_from_str(time.trim(), form).ok())?;
        Some(format!("{date} {time}"))
    }

    fn date(self, text: &str) -> Option<NaiveDate> {
        let mut fields = text.split(['.', '/', '-', ' ', ',']).filter(|field| !field.is_empty());
        let (Some(first), Some(second), Some(third), None) =
            (fields.next(), fields.next(), fields.next(), fields.next())
        else {
            return None;
        };
        let month_of = |name: &str| name.parse::<Month>().ok().map(|month| month.number_from_month());
        let mut separators = text.chars().filter(|letter| !letter.is_ascii_digit());
        let separator = separators.next()?;
        let (year, month, day) = match (month_of(first), month_of(second)) {
            (Some(month), _) => (third, month, second),
            (_, Some(month)) if first.len() == 4 => (first, month, third),
            (_, Some(month)) => (third, month, first),
            _ if !['.', '/', '-'].contains(&separator) || !separators.eq([separator]) => return None,
            _ if first.len() == 4 => (first, small(second)?, third),
            _ if self.order == DateOrder::DayFirst || (separator == '.' && !self.is_stated) => {
                (third, small(second)?, first)
            }
            _ => (third, small(first)?, second),
        };
        let year = match year.len() {
            4 => year.parse().ok().filter(|year| *year >= 1_000)?,
            2 if self.is_stated => FIRST_SHORT_YEAR + (small(year)? + 100 - FIRST_SHORT_YEAR % 100) % 100,
            _ => return None,
        };
        NaiveDate::from_ymd_opt(year.try_into().ok()?, month, small(day)?)
    }
}

fn small(digits: &str) -> Option<u32> {
    digits.parse().ok().filter(|_| digits.len() <= 2 && !digits.starts_with('+'))
}
