//! Reads the letters of a PDF with their places, and the filled fields of its form.

mod layout;

use hayro_interpret::font::{Glyph, GlyphRun, PositionedGlyph};
use hayro_interpret::hayro_cmap::{BfString, WritingMode};
use hayro_interpret::hayro_syntax::object::{self, Dict, Object};
use hayro_interpret::hayro_syntax::{LoadPdfError, Pdf};
use hayro_interpret::kurbo::{Affine, BezPath, Point, Rect, Vec2};
use hayro_interpret::{
    BlendMode, ClipPath, Context, Device, DrawMode, DrawProps, Image, ImageDrawProps, InterpreterCache,
    InterpreterSettings, RenderContent, SoftMask, interpret_page,
};
use layout::Letter;
use unicode_normalization::UnicodeNormalization;

/// The size of a font in the coordinates of its glyphs.
const EM: f64 = 1_000.0;
/// The widest even spacing of letters, in sizes of the font, that still makes one word.
const MAX_TRACKING: f64 = 0.2;
/// The letters that PDF's own encoding has from 0x80 on. The others are those of Latin-1.
const OWN_LETTERS: &str = "•†‡…—–ƒ⁄‹›−‰„“”‘’‚™ﬁﬂŁŒŠŸŽıłœšž\u{fffd}€";

/// Collects the letters of one page.
#[derive(Default)]
struct Page {
    letters: Vec<Letter>,
    /// For each open section of marked content, the text that stands for all its glyphs.
    replacements: Vec<Option<String>>,
}

/// Returns the text of the pages, and then the filled fields. Stops soon after `max_bytes`.
pub fn text(content: Vec<u8>, max_bytes: usize) -> Result<String, &'static str> {
    let pdf = Pdf::new(content).map_err(|error| match error {
        LoadPdfError::Decryption(_) => "it needs a password",
        _ => "it is damaged",
    })?;
    let settings = InterpreterSettings { render_content: RenderContent::PAGE, ..InterpreterSettings::default() };
    let (cache, mut text) = (InterpreterCache::new(), String::new());
    for source in pdf.pages().iter() {
        let mut context =
            Context::new(Affine::IDENTITY, Rect::new(0.0, 0.0, 1.0, 1.0), &cache, pdf.xref(), settings.clone());
        let mut page = Page::default();
        interpret_page(source, &mut context, &mut page);
        text += &layout::text(page.letters);
        if text.len() > max_bytes {
            return Ok(text);
        }
    }
    text.extend(pdf.objects().into_iter().filter_map(|object| filled_field(&object.into_dict()?)));
    Ok(text)
}

fn filled_field(field: &Dict<'_>) -> Option<String> {
    let read = |key: &str| match field.get::<Object<'_>>(key)? {
        Object::Name(name) => Some(name.as_str().to_owned()),
        Object::String(string) => Some(decode(&string)).filter(|text| !text.is_empty()),
        _ => None,
    };
    Some(format!("{}: {}\n", read("TU").or_else(|| read("T"))?, read("V")?))
}

fn decode(string: &object::String<'_>) -> String {
    let bytes = string.as_bytes();
    match encoding_rs::Encoding::for_bom(bytes) {
        Some((encoding, _)) => encoding.decode(bytes).0.into_owned(),
        None => {
            let own = |byte: u8| OWN_LETTERS.chars().nth(usize::from(byte.checked_sub(0x80)?));
            bytes.iter().map(|byte| own(*byte).unwrap_or(char::from(*byte))).collect()
        }
    }
}

/// True if the file lacks the font. hayro then stretches each glyph of a substitute to the width that the file states.
fn is_stretched(glyphs: &[PositionedGlyph<'_>]) -> bool {
    let scale = |glyph: &PositionedGlyph<'_>| glyph.transform().determinant();
    match glyphs {
        [only] => matches!(&**only, Glyph::Outline(outline) if outline.font_data().is_none()),
        _ => glyphs.windows(2).any(|pair| (scale(&pair[0]) / scale(&pair[1]) - 1.0).abs() > 1e-3),
    }
}

/// Places a glyph along and across its direction of writing, because pages can be turned.
fn letter(glyph: &PositionedGlyph<'_>, transform: Affine, mode: WritingMode, is_stretched: bool) -> Letter {
    let transform = transform * glyph.transform();
    let origin = transform * Point::ZERO;
    let on_page = |x: f64, y: f64| transform * Point::new(x, y) - origin;
    let (forward, advance) = match (mode, &**glyph) {
        (WritingMode::Vertical, _) => (on_page(0.0, -1.0), Some(EM as f32)),
        (_, Glyph::Outline(outline)) => (on_page(1.0, 0.0), outline.advance_width()),
        (_, Glyph::Type3(drawn)) => (on_page(1.0, 0.0), drawn.advance_width()),
    };
    let scale = if is_stretched { on_page(0.0, 1.0) } else { forward }.length();
    let (along, width) = (forward.normalize(), scale * f64::from(advance.unwrap_or_default()));
    let left = origin.to_vec2().dot(along);
    let text = match glyph.as_unicode() {
        Some(BfString::Char(letter)) => letter.to_string(),
        Some(BfString::String(text)) => text,
        None => String::new(),
    };
    let (baseline, size) = (origin.to_vec2().dot(Vec2::new(-along.y, along.x)), on_page(0.0, EM).length().max(width));
    Letter { text: plain(&text), left, right: left + width, baseline, size }
}

/// Spells out ligatures and the positional forms of Arabic.
fn plain(text: &str) -> String {
    let is_form = |letter: char| matches!(letter, '\u{fb00}'..='\u{fdff}' | '\u{fe70}'..='\u{fefc}');
    let text: String = if text.contains(is_form) { text.nfkc().collect() } else { text.into() };
    text.replace(char::is_whitespace, " ").replace(char::is_control, "")
}

impl Device<'_> for Page {
    fn draw_glyph_run(&mut self, run: &GlyphRun<'_, '_>, props: DrawProps<'_>, _: &DrawMode) {
        let is_stretched = is_stretched(run.glyphs());
        let letters = run.glyphs().iter().map(|glyph| letter(glyph, props.transform, run.writing_mode(), is_stretched));
        let mut letters = Vec::from_iter(letters.filter(|letter| letter.left.is_finite()));
        let tracking = letters.windows(2).map(|pair| pair[1].left - pair[0].right).reduce(f64::min).unwrap_or(0.0);
        for letter in &mut letters {
            letter.right += tracking.max(0.0).min(MAX_TRACKING * letter.size);
            if let Some(replacement) = self.replacements.iter_mut().flatten().next() {
                letter.text = std::mem::take(replacement);
            }
        }
        self.letters.extend(letters);
    }

    fn begin_marked_content(&mut self, _: &[u8], properties: Option<&Dict<'_>>) {
        let replacement = properties.and_then(|properties| properties.get::<object::String<'_>>("ActualText"));
        self.replacements.push(replacement.map(|text| plain(&decode(&text))).filter(|text| !text.is_empty()));
    }

    fn end_marked_content(&mut self) {
        self.replacements.pop();
    }

    fn draw_path(&mut self, _: &BezPath, _: DrawProps<'_>, _: &DrawMode) {}

    fn draw_image(&mut self, _: Image<'_, '_>, _: ImageDrawProps<'_>) {}

    fn push_clip_path(&mut self, _: &ClipPath) {}

    fn pop_clip(&mut self) {}

    fn push_transparency_group(&mut self, _: f32, _: Option<SoftMask<'_>>, _: BlendMode, _: bool, _: bool) {}

    fn pop_transparency_group(&mut self) {}
}
