//! Reads numbers with a decimal point or comma, with separators between thousands, and with a currency.

use arrow_schema::DataType;

const GROUP_SEPARATORS: [char; 7] = ['.', ',', ' ', '\u{a0}', '\u{202f}', '\'', '’'];
/// A 64-bit floating-point number is written with at most this many significant digits.
const MAX_FLOAT_DIGITS: usize = 17;
/// The words that R, databases and spreadsheets write for a missing number.
const MISSING: [&str; 10] = ["NA", "N/A", "#N/A", "NULL", "#DIV/0!", "#VALUE!", "#REF!", "#NAME?", "#NUM!", "#NULL!"];
pub const PERCENT: &str = "%";
const UNITS: [&str; 18] =
    [PERCENT, "$", "€", "£", "¥", "￥", "₹", "₩", "₽", "₺", "US$", "R$", "USD", "EUR", "GBP", "CHF", "kr", "zł"];
const NOT_FINITE: [&str; 5] = ["NaN", "inf", "-inf", "Infinity", "-Infinity"];

pub struct Number {
    /// The number as Rust and Arrow parse it.
    pub plain: String,
    pub has_fraction: bool,
    pub has_groups: bool,
    /// True for forms such as `007`, `+4930123`, `(30)` and `12E3`, and for more digits than a number keeps.
    pub may_be_code: bool,
    /// The currency or percent sign.
    pub unit: Option<&'static str>,
}

impl Number {
    pub fn parse(cell: &str, decimal: char) -> Option<Number> {
        let Some((unit, bare)) = split_unit(cell) else { return Number::parse_bare(cell, decimal) };
        let number = Number::parse_bare(&bare, decimal).filter(|number| !number.plain.contains(['e', 'E']))?;
        // A sign or brackets make no code of an amount.
        let digits = number.plain.trim_start_matches('-');
        let may_be_code = number.may_be_code && Number::parse_bare(digits, '.')?.may_be_code;
        let plain = if unit == PERCENT { format!("{}e-2", number.plain) } else { number.plain };
        Some(Number { plain, may_be_code, unit: Some(unit), ..number })
    }

    /// True if the number may stand in a column of this unit. An amount may lack its currency.
    pub fn suits(&self, unit: Option<&str>) -> bool {
        self.unit == unit || (self.unit.is_none() && unit != Some(PERCENT))
    }

    fn parse_bare(cell: &str, decimal: char) -> Option<Number> {
        // Accountants write a negative number as `(1.50)` or `1.50-`.
        let debit = cell.strip_prefix('(').and_then(|rest| rest.strip_suffix(')')).or(cell.strip_suffix('-'));
        let unsigned = debit.or(cell.strip_prefix(['-', '−', '+'])).unwrap_or(cell);
        let (mantissa, exponent) = unsigned.split_at(unsigned.find(['e', 'E']).unwrap_or(unsigned.len()));
        let (grouped, fraction) = mantissa.split_once(decimal).unwrap_or((mantissa, ""));
        let groups: Vec<&str> = grouped.split(GROUP_SEPARATORS).collect();
        let (first, later) = groups.split_first()?;
        let leads_groups = (1..=3).contains(&first.len()) && !first.starts_with('0');
        let whole = groups.concat();
        let digits = format!("{whole}{fraction}");
        if !later.iter().all(|group| leads_groups && group.len() == 3)
            || !digits.bytes().all(|byte| byte.is_ascii_digit())
        {
            return None;
        }
        let has_fraction = !fraction.is_empty();
        let sign = if debit.is_some() || cell.starts_with(['-', '−']) { "-" } else { "" };
        let plain = format!("{sign}{whole}{}{fraction}{exponent}", if has_fraction { "." } else { "" });
        plain.parse::<f64>().ok().filter(|number| number.is_finite())?;
        let is_kept = if has_fraction || exponent.contains(['+', '-']) {
            digits.trim_matches('0').len() <= MAX_FLOAT_DIGITS
        } else {
            plain.parse::<i64>().is_ok() && !cell.starts_with('+') && !cell.ends_with(decimal) && debit.is_none()
        };
        let may_be_code = !is_kept || (whole.len() > 1 && whole.starts_with('0'));
        Some(Number { plain, has_fraction, has_groups: !later.is_empty(), may_be_code, unit: None })
    }
}

/// Finds a unit before or after the digits, and returns the cell without it.
fn split_unit(cell: &str) -> Option<(&'static str, String)> {
    let is_digit = |letter: char| letter.is_ascii_digit();
    let (start, end) = (cell.find(is_digit)?, cell.rfind(is_digit)? + 1);
    let is_sign = |letter: char| letter.is_whitespace() || "()+-−.,".contains(letter);
    let (before, after) = (&cell[..start], &cell[end..]);
    let written = match [before, after].map(|edge| edge.trim_matches(is_sign)) {
        [written, ""] | ["", written] => written,
        _ => return None,
    };
    let unit = UNITS.into_iter().find(|unit| *unit == written)?;
    // Without a space, `EUR100` may be the name of a product.
    if unit.ends_with(char::is_alphabetic) && ![before, after].iter().any(|edge| edge.contains(char::is_whitespace)) {
        return None;
    }
    let bare = |edge: &str| String::from_iter(edge.replace(unit, "").split_whitespace());
    Some((unit, [&bare(before), &cell[start..end], &bare(after)].concat()))
}

/// True for a cell such as `1.234`, which is another number with each decimal mark.
pub fn has_two_meanings(cell: &str) -> bool {
    let [one, other] = ['.', ','].map(|decimal| Number::parse(cell.trim(), decimal));
    one.zip(other).is_some_and(|(one, other)| one.plain != other.plain)
}

/// True if the cell is a number with either decimal mark.
pub fn is_number(cell: &str) -> bool {
    Number::parse(cell, '.').is_some() || Number::parse(cell, ',').is_some()
}

pub fn is_missing(cell: &str) -> bool {
    MISSING.iter().any(|word| word.eq_ignore_ascii_case(cell))
}

/// True for a word that may stand among numbers.
pub fn is_placeholder(cell: &str) -> bool {
    is_missing(cell) || NOT_FINITE.iter().any(|word| word.eq_ignore_ascii_case(cell))
}

/// Returns the text from which Arrow reads a cell of a numeric column.
pub fn for_column(cell: &str, decimal: char, unit: Option<&str>, data_type: &DataType) -> Option<String> {
    let Some(Number { plain, .. }) = Number::parse(cell, decimal).filter(|number| number.suits(unit)) else {
        // Arrow reads `NaN` and `inf`, and refuses other words.
        return (!cell.contains(|letter: char| letter.is_ascii_digit())).then(|| cell.to_owned());
    };
    let whole = plain.trim_end_matches('0').strip_suffix('.').filter(|_| data_type.is_integer());
    Some(whole.unwrap_or(&plain).to_owned())
}
