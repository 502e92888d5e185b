//! Finds the header among the first rows. A wrong choice would drop rows, so a doubtful one is left to the user.

use super::numbers::is_number;
use super::sheet::{Row, Sheet};

const VALUES: &str = "looks like values, but must be the header; use the format `csv;header=none`, or name the \
    header's line, as in `csv;header=1`";
const SINGLE_COLUMN: &str = "may be a header below a title, or a value of a single column; name the header's line, \
    as in the format `csv;header=2`, or use `csv;delimiter=comma`";

/// A title fills one cell. So does the header of one column beside an index without a name, as pandas writes it.
pub fn count_titles(sample: &[Row]) -> usize {
    sample.iter().position(|row| row.filled().count() > 1 || (row.width() == 2 && row.cell(0).is_empty())).unwrap_or(0)
}

/// Returns the reason why the row after the titles may not be the header.
pub fn doubt(sheet: &Sheet, sample: &[Row], titles: usize, is_delimiter_guessed: bool) -> Option<&'static str> {
    let header = &sheet.header;
    let below = &sample[titles + 1..];
    let has_numbers = |index: &usize| !below.is_empty() && below.iter().all(|row| is_number(row.cell(*index).trim()));
    let above_numbers: Vec<&str> =
        (0..header.width()).filter(has_numbers).map(|index| header.cell(index).trim()).collect();
    let Some(title) = sample[..titles].last() else {
        let is_value =
            |cell: &&str| is_number(cell) && !cell.parse().is_ok_and(|year: u16| (1900..2100).contains(&year));
        return (header.filled().all(is_number) || (!above_numbers.is_empty() && above_numbers.iter().all(is_value)))
            .then_some(VALUES);
    };
    if header.filled().any(is_number) || below.is_empty() {
        return Some(VALUES);
    }
    let is_set_off = title.width() > 1 || title.cell(0).starts_with('#') || sheet.line(header) > sheet.line(title) + 1;
    // Writers quote a comma in a single column, but not these.
    let may_be_text = is_delimiter_guessed && matches!(sheet.delimiter, b';' | b'|');
    (may_be_text && !is_set_off && above_numbers.is_empty()).then_some(SINGLE_COLUMN)
}
