//! Arranges the letters of a PDF as text. The library's own arrangement joins a superscript to its number, and closes
//! the gaps of empty cells.

use pdf_extract::{Dictionary, Document, MediaBox, Object, OutputDev, OutputError, Transform, decode_text_string};

// Distances, in sizes of the font.
const WORD_GAP: f64 = 0.1;
const CELL_GAP: f64 = 1.5;
const SUPERSCRIPT_RISE: f64 = 0.2;
const LINE_STEP: f64 = 0.7;
const PARAGRAPH_STEP: f64 = 1.5;
/// The width that one character of the result stands for in the row of a table.
const POINTS_PER_COLUMN: f64 = 6.0;
const MAX_COLUMN: usize = 200;

#[derive(Default)]
struct Layout {
    text: String,
    /// The lines of the current page.
    lines: Vec<Line>,
}

struct Line {
    baseline: f64,
    size: f64,
    /// The right edge of the last letter.
    end: f64,
    is_raised: bool,
    /// The stretches between wide gaps, each with its left edge.
    cells: Vec<(f64, String)>,
}

/// Returns the text of the pages, and then the filled fields of a form.
pub fn text(content: &[u8]) -> Result<String, OutputError> {
    let mut document = Document::load_mem(content)?;
    if document.is_encrypted() {
        document.decrypt("")?;
    }
    let mut layout = Layout::default();
    pdf_extract::output_doc(&document, &mut layout)?;
    layout.text.extend(document.objects.values().filter_map(|object| filled_field(object.as_dict().ok()?)));
    Ok(layout.text)
}

fn filled_field(field: &Dictionary) -> Option<String> {
    let read = |key: &[u8]| match field.get(key).ok()? {
        Object::Name(name) => String::from_utf8(name.clone()).ok(),
        string => decode_text_string(string).ok().filter(|text| !text.is_empty()),
    };
    Some(format!("{}: {}\n", read(b"TU").or_else(|| read(b"T"))?, read(b"V")?))
}

impl OutputDev for Layout {
    fn output_character(
        &mut self,
        place: &Transform,
        width: f64,
        spacing: f64,
        font_size: f64,
        letter: &str,
    ) -> Result<(), OutputError> {
        // Positions count along and across the direction of writing, because pages can be turned.
        let scale = place.m11.hypot(place.m12);
        let left = (place.m31 * place.m11 + place.m32 * place.m12) / scale;
        let baseline = (place.m32 * place.m11 - place.m31 * place.m12) / scale;
        let size = (font_size * scale).abs();
        let end = left + width * size + spacing.min(WORD_GAP * font_size) * scale;
        match self.lines.last_mut().filter(|line| (baseline - line.baseline).abs() < LINE_STEP * line.size) {
            Some(line) => {
                line.add(left, baseline, letter);
                line.end = end;
            }
            None => self.lines.push(Line { baseline, size, end, is_raised: false, cells: vec![(left, letter.into())] }),
        }
        Ok(())
    }

    fn end_page(&mut self) -> Result<(), OutputError> {
        let lines = std::mem::take(&mut self.lines);
        let margin = lines.iter().filter(|line| line.is_row()).map(|line| line.cells[0].0).fold(f64::MAX, f64::min);
        let belong_together = |upper: &Line, lower: &Line| {
            (upper.is_row() && lower.is_row()) || (upper.baseline - lower.baseline).abs() <= PARAGRAPH_STEP * lower.size
        };
        for paragraph in lines.chunk_by(belong_together) {
            self.text.extend(paragraph.iter().map(|line| line.text(margin) + "\n"));
            self.text.push('\n');
        }
        Ok(())
    }

    fn begin_page(&mut self, _: u32, _: &MediaBox, _: Option<(f64, f64, f64, f64)>) -> Result<(), OutputError> {
        Ok(())
    }

    fn begin_word(&mut self) -> Result<(), OutputError> {
        Ok(())
    }

    fn end_word(&mut self) -> Result<(), OutputError> {
        Ok(())
    }

    fn end_line(&mut self) -> Result<(), OutputError> {
        Ok(())
    }
}

impl Line {
    fn add(&mut self, left: f64, baseline: f64, letter: &str) {
        let gap = (left - self.end) / self.size;
        let was_raised =
            std::mem::replace(&mut self.is_raised, baseline - self.baseline > SUPERSCRIPT_RISE * self.size);
        let Some((_, cell)) = self.cells.last_mut().filter(|_| gap.abs() < CELL_GAP) else {
            return self.cells.push((left, letter.into()));
        };
        if letter != " " && !cell.ends_with(' ') {
            cell.extend((gap > WORD_GAP).then_some(' ').or((self.is_raised && !was_raised).then_some('^')));
        }
        cell.push_str(letter);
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
