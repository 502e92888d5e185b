//! Refuses the texts that Arrow would read as another interval than was meant.
//!
//! Arrow takes a number without a unit for months, and cuts off a part of a month in years, and of a day in months.

use arrow_array::cast::AsArray;
use arrow_array::{ArrayRef, make_array};
use arrow_cast::parse::IntervalUnit;
use arrow_schema::DataType;

/// True for intervals, and for lists of them.
pub fn holds_intervals(data_type: &DataType) -> bool {
    matches!(innermost(data_type), DataType::Interval(_))
}

/// True for texts, and for lists of them.
pub fn holds_texts(data_type: &DataType) -> bool {
    innermost(data_type).is_string()
}

/// Checks an array whose type [holds texts](holds_texts).
pub fn check_all(array: &ArrayRef) -> Result<(), String> {
    let mut texts = array.to_data();
    while let [items] = texts.child_data() {
        texts = items.clone();
    }
    let texts = arrow_cast::cast(&make_array(texts), &DataType::LargeUtf8).map_err(|error| error.to_string())?;
    texts.as_string::<i64>().iter().flatten().try_for_each(check)
}

/// Lets a text pass that is no interval at all, because Arrow refuses it.
pub fn check(text: &str) -> Result<(), String> {
    let mut words = text.split_whitespace();
    while let Some(word) = words.next() {
        let (amount, unit) = match word.find(|letter| !matches!(letter, '0'..='9' | '.' | '-')) {
            Some(end) => word.split_at(end),
            None => match words.next() {
                Some(unit) => (word, unit),
                None => return Err(format!("the interval {text:.64} lacks a unit; write it like '5 seconds'")),
            },
        };
        let (parts, smaller) = match unit.parse::<IntervalUnit>() {
            Ok(IntervalUnit::Century) => (1_200, "months"),
            Ok(IntervalUnit::Decade) => (120, "months"),
            Ok(IntervalUnit::Year) => (12, "months"),
            Ok(IntervalUnit::Month) => (30, "days"),
            _ => continue,
        };
        let fraction = amount.split_once('.').unwrap_or_default().1;
        if let Ok(digits) = fraction.parse::<u64>()
            && let Some(whole) = 10_u128.checked_pow(fraction.len() as u32)
            && !(u128::from(digits) * parts).is_multiple_of(whole)
        {
            return Err(format!(
                "the interval {amount:.32} {unit} is no whole number of {smaller}; use a smaller unit"
            ));
        }
    }
    Ok(())
}

fn innermost(data_type: &DataType) -> &DataType {
    match data_type {
        DataType::List(item) | DataType::LargeList(item) | DataType::FixedSizeList(item, _) => {
            innermost(item.data_type())
        }
        DataType::Dictionary(_, values) => innermost(values),
        other => other,
    }
}
