//! Arranges the letters of a page as text. A superscript stays apart from its number, and empty cells keep their gaps.

use unicode_bidi::{BidiClass, BidiInfo, Level, bidi_class};

// Distances, in sizes of the font.
const SAME_PLACE: f64 = 0.07;
const WORD_GAP: f64 = 0.1;
const CELL_GAP: f64 = 1.5;
const SUPERSCRIPT_RISE: f64 = 0.2;
const LINE_STEP: f64 = 0.7;
const PARAGRAPH_STEP: f64 = 1.5;
/// The most by which a line's size counts as larger than that of two letters in it, such as an index.
const LARGEST_SIZE: f64 = 1.5;
/// The width that one character of the result stands for in the row of a table.
const POINTS_PER_COLUMN: f64 = 6.0;
const MAX_COLUMN: usize = 200;
/// Number of letters within which a second print of one is noticed. Some programs make bold text that way.
const OVERPRINT_LETTERS: usize = 200;

pub struct Letter {
    /// Empty for a glyph without a meaning.
    pub text: String,
    pub left: f64,
    pub right: f64,
    pub baseline: f64,
    pub size: f64,
}

struct Line {
    baseline: f64,
    size: f64,
    /// The stretches between wide gaps, each with its left edge.
    cells: Vec<(f64, String)>,
}

/// Takes the letters in the order in which they are drawn.
pub fn text(letters: Vec<Letter>) -> String {
    let lines = Vec::from_iter(split_into_lines(letters).into_iter().map(Line::of));
    let margin = lines.iter().filter(|line| line.is_row()).map(|line| line.cells[0].0).fold(f64::MAX, f64::min);
    let belong_together = |upper: &Line, lower: &Line| {
        (upper.is_row() && lower.is_row()) || (upper.baseline - lower.baseline).abs() <= PARAGRAPH_STEP * lower.size
    };
    let mut text = String::new();
    for paragraph in lines.chunk_by(belong_together) {
        for (index, line) in paragraph.iter().enumerate() {
            append(&mut text, &line.text(margin), if index == 0 { "\n\n" } else { "\n" });
        }
    }
    text + "\n\n"
}

/// Joins a word that is hyphenated at the end of the text.
fn append(text: &mut String, line: &str, separator: &str) {
    let stem = text.strip_suffix(['-', '\u{2010}', '\u{ad}']).filter(|stem| stem.ends_with(char::is_alphabetic));
    match stem.map(str::len).filter(|_| line.starts_with(char::is_lowercase)) {
        Some(length) => text.truncate(length),
        None if text.is_empty() => {}
        None => text.push_str(separator),
    }
    text.push_str(line);
}

fn split_into_lines(letters: Vec<Letter>) -> Vec<Vec<Letter>> {
    let mut lines: Vec<Vec<Letter>> = Vec::new();
    for letter in letters {
        let is_near = |first: &Letter| (letter.baseline - first.baseline).abs() < LINE_STEP * first.size;
        let Some(line) = lines.last_mut().filter(|line| is_near(&line[0])) else {
            lines.push(vec![letter]);
            continue;
        };
        let is_same = |other: &Letter| {
            let distance = (other.left - letter.left).abs().max((other.baseline - letter.baseline).abs());
            distance < SAME_PLACE * letter.size && other.text == letter.text
        };
        if !line.iter().rev().take(OVERPRINT_LETTERS).any(is_same) {
            line.push(letter);
        }
    }
    lines
}

impl Line {
    fn of(mut letters: Vec<Letter>) -> Line {
        let Letter { baseline, size, left: mut end, .. } = letters[0];
        let has_right_to_left = letters.iter().any(|letter| letter.text.contains(is_right_to_left));
        if has_right_to_left {
            letters.sort_by(|one, other| one.left.total_cmp(&other.left));
        }
        let (mut cells, mut was_raised): (Vec<(f64, Vec<&str>)>, bool) = (Vec::new(), false);
        let mut previous_size = size;
        for letter in &letters {
            // A line can start with a symbol or an initial that is far larger than its text.
            let unit = size.min(std::mem::replace(&mut previous_size, letter.size).max(letter.size) * LARGEST_SIZE);
            let (gap, is_raised) = ((letter.left - end) / unit, letter.baseline - baseline > SUPERSCRIPT_RISE * size);
            match cells.last_mut().filter(|_| gap.abs() < CELL_GAP) {
                Some((_, cell)) => {
                    let is_spaced = letter.text == " " || cell.last().is_some_and(|last| last.ends_with(' '));
                    let is_superscript = is_raised && !was_raised && !has_right_to_left;
                    // Justified text spreads these letters, although their words have no spaces.
                    let is_spread = letter.text.starts_with(is_ideographic)
                        && cell.last().is_some_and(|last| last.ends_with(is_ideographic));
                    let mark = (gap > WORD_GAP && !is_spread).then_some(" ").or(is_superscript.then_some("^"));
                    cell.extend(mark.filter(|_| !is_spaced).into_iter().chain([letter.text.as_str()]));
                    end = if letter.right > letter.left { letter.right } else { end.max(letter.right) };
                }
                None => {
                    cells.push((letter.left, vec![&letter.text]));
                    end = letter.right;
                }
            }
            was_raised = is_raised;
        }
        let read = |cell: Vec<&str>| if has_right_to_left { in_reading_order(cell) } else { cell.concat() };
        Line { baseline, size, cells: cells.into_iter().map(|(left, cell)| (left, read(cell))).collect() }
    }

    fn is_row(&self) -> bool {
        self.cells.len() > 1
    }

    /// Puts the cells of a row below those of the other rows.
    fn text(&self, margin: f64) -> String {
        let mut text = String::new();
        for (left, cell) in &self.cells {
            let column = if self.is_row() { MAX_COLUMN.min(((left - margin) / POINTS_PER_COLUMN) as usize) } else { 0 };
            text += &" ".repeat(column - text.chars().take(column).count());
            text.extend([cell, "  "]);
        }
        text.trim_end().to_owned()
    }
}

/// True for the letters and the punctuation of Chinese and Japanese.
fn is_ideographic(letter: char) -> bool {
    matches!(letter, '\u{3001}'..='\u{30ff}' | '\u{3400}'..='\u{9fff}' | '\u{ff01}'..='\u{ff60}')
}

fn is_right_to_left(letter: char) -> bool {
    matches!(bidi_class(letter), BidiClass::R | BidiClass::AL)
}

/// Takes glyphs from left to right. Reordering them for display a second time undoes the first, nearly always.
fn in_reading_order(mut glyphs: Vec<&str>) -> String {
    glyphs.retain(|glyph| !glyph.is_empty());
    let firsts: String = glyphs.iter().filter_map(|glyph| glyph.chars().next()).collect();
    let left_to_right = firsts.chars().filter(|letter| bidi_class(*letter) == BidiClass::L).count();
    let base = if firsts.matches(is_right_to_left).count() >= left_to_right { Level::rtl() } else { Level::ltr() };
    let levels = BidiInfo::new(&firsts, Some(base)).levels;
    let levels = Vec::from_iter(firsts.char_indices().map(|(position, _)| levels[position]));
    BidiInfo::reorder_visual(&levels).into_iter().map(|index| glyphs[index]).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Takes each letter with its left edge and its size, which is also its width.
    fn read(letters: &[(&str, f64, f64)]) -> String {
        let letter = |&(text, left, size): &(&str, f64, f64)| Letter {
            text: text.into(),
            left,
            right: left + size,
            baseline: 0.0,
            size,
        };
        text(letters.iter().map(letter).collect()).trim().to_owned()
    }

    #[test]
    fn gaps_part_words_but_not_ideographs_whatever_the_first_letter_measures() {
        assert_eq!(read(&[("北", 0.0, 10.0), ("京", 13.0, 10.0), ("a", 26.0, 10.0)]), "北京 a");
        assert_eq!(read(&[("*", 0.0, 90.0), ("a", 90.0, 10.0), ("b", 103.0, 10.0)]), "*a b");
    }
}
