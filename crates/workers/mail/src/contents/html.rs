//! Renders a mail's HTML as text. The parser alone would join cells and blocks, and drop the targets of links.

use std::fmt::Write;

use mail_parser::decoders::html::html_to_text;

const BLOCKS: &str =
    "address article blockquote br dd div dt footer h1 h2 h3 h4 h5 h6 header hr li p pre section table tr";

/// Without the entity, the parser drops the spaces after a line's first element.
const NEW_LINE: &str = "<br>&#32;";

pub fn text_of(html: &str) -> String {
    let mut marked = NEW_LINE.to_owned();
    let mut link = None;
    for piece in html.split_inclusive('>') {
        marked.push_str(piece);
        let Some((_, tag)) = piece.rsplit_once('<') else { continue };
        let name = tag.split(|letter: char| letter == '>' || letter.is_whitespace()).next().unwrap_or_default();
        match name.to_ascii_lowercase().as_str() {
            "a" => link = target_of(tag),
            "/a" => {
                if let Some(target) = link.take().filter(|target| !piece.starts_with(target)) {
                    let _ = write!(marked, " ({target})");
                }
            }
            // The parser knows these only without attributes.
            hidden @ ("style" | "script") => marked.extend(["<", hidden, ">"]),
            "td" | "th" => marked.push(' '),
            name if BLOCKS.split(' ').any(|block| block == name.trim_matches('/')) => marked.push_str(NEW_LINE),
            _ => {}
        }
    }
    html_to_text(&marked).lines().map(str::trim).filter(|line| !line.is_empty()).collect::<Vec<_>>().join("\n")
}

fn target_of(tag: &str) -> Option<&str> {
    let value = &tag[tag.to_ascii_lowercase().find("href=")? + "href=".len()..];
    let target = match value.chars().next()? {
        quote @ ('"' | '\'') => value.split(quote).nth(1)?,
        _ => value.split([' ', '>']).next()?,
    };
    target.starts_with("http").then_some(target)
}
