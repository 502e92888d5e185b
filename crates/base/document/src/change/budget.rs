//! Limits the number of bytes that one change may write.
//!
//! Without a limit, a few `copy` operations that each copy the previous copies would exhaust memory. A copy also
//! includes text formatting and embeds, which the value's JSON form omits. Their size is therefore counted in addition
//! to the size of the JSON.

use conclave_types::limits::MAX_UPDATE_BYTES;
use yrs::types::Attrs;
use yrs::types::text::YChange;
use yrs::{Any, Array, GetString, Map, Out, ReadTxn, Text, TextRef, XmlFragment, XmlOut};

use super::ChangeError;
use crate::view;

pub const OVER_BUDGET: ChangeError = ChangeError::TooLarge { bytes: MAX_UPDATE_BYTES + 1 };

pub struct Budget(pub usize);

impl Budget {
    /// Subtracts `bytes` from the budget. Returns `None` if the budget is too small.
    pub fn spend(&mut self, bytes: usize) -> Option<()> {
        self.0 = self.0.checked_sub(bytes)?;
        Some(())
    }

    /// Subtracts the whole size of a copy of `value`.
    pub fn spend_on_copy(&mut self, value: &Out, txn: &impl ReadTxn) -> Option<()> {
        self.deduct_size_of_formats_and_embeds(value, txn)?;
        self.spend(view::value(value.clone(), txn).to_string().len())
    }

    pub fn spend_on_formats(&mut self, formats: &Attrs) -> Option<()> {
        formats.iter().try_for_each(|(name, format)| self.spend(name.len()).and(self.deduct_size_of_value(format)))
    }

    /// Subtracts the size of the text formatting and embeds in `value` from the budget. Copying `value` also copies its
    /// formatting and embeds, but the JSON form of `value` omits them.
    pub fn deduct_size_of_formats_and_embeds(&mut self, value: &Out, txn: &impl ReadTxn) -> Option<()> {
        match value {
            Out::YMap(map) => {
                map.iter(txn).try_for_each(|(_, entry)| self.deduct_size_of_formats_and_embeds(&entry, txn))
            }
            Out::YArray(array) if view::is_json_array(array, txn) => {
                array.iter(txn).try_for_each(|element| self.deduct_size_of_formats_and_embeds(&element, txn))
            }
            Out::YText(text) => self.deduct_text_formats_and_embeds(text, txn),
            Out::YXmlText(text) => self.deduct_text_formats_and_embeds(text.as_ref(), txn),
            Out::YXmlElement(element) => {
                element.children(txn).try_for_each(|node| self.deduct_size_of_formats_and_embeds(&out(node), txn))
            }
            Out::YXmlFragment(fragment) => {
                fragment.children(txn).try_for_each(|node| self.deduct_size_of_formats_and_embeds(&out(node), txn))
            }
            Out::Any(_) | Out::YArray(_) | Out::YDoc(_) | Out::UndefinedRef(_) => Some(()),
        }
    }

    fn deduct_text_formats_and_embeds(&mut self, text: &TextRef, txn: &impl ReadTxn) -> Option<()> {
        let mut strings = 0;
        for piece in text.diff(txn, YChange::identity) {
            // Copying the text stores the formatting attributes again for each uniformly formatted range, so deduct
            // their size once per range.
            piece.attributes.iter().try_for_each(|formats| self.spend_on_formats(formats))?;
            match &piece.insert {
                Out::Any(Any::String(string)) => strings += string.len(),
                Out::Any(embedded) => self.deduct_size_of_value(embedded)?,
                nested => self.spend_on_copy(nested, txn)?,
            }
        }
        // Also count the strings that were inserted as embeds. The byte count `strings` covers both text and embedded
        // strings, while `get_string` returns only the text. The difference is therefore the size of the embedded
        // strings.
        self.spend(strings.saturating_sub(text.get_string(txn).len()))
    }

    fn deduct_size_of_value(&mut self, value: &Any) -> Option<()> {
        self.spend(1)?;
        match value {
            Any::String(string) => self.spend(string.len()),
            Any::Buffer(bytes) => self.spend(bytes.len()),
            Any::Array(elements) => elements.iter().try_for_each(|element| self.deduct_size_of_value(element)),
            Any::Map(entries) => entries.iter().try_for_each(|(key, entry)| {
                self.spend(key.len())?;
                self.deduct_size_of_value(entry)
            }),
            Any::Null | Any::Undefined | Any::Bool(_) | Any::Number(_) => Some(()),
        }
    }
}

fn out(node: XmlOut) -> Out {
    match node {
        XmlOut::Element(element) => Out::YXmlElement(element),
        XmlOut::Fragment(fragment) => Out::YXmlFragment(fragment),
        XmlOut::Text(text) => Out::YXmlText(text),
    }
}
