//! Renders HTML as text, with each row of a table on one line.

use encoding_rs::{Encoding, WINDOWS_1252};
use html2text::render::TrivialDecorator;
use html2text::{Error, Handle, config};

/// A page must name its encoding within this many bytes.
const HEAD_BYTES: usize = 1_024;
/// Wide enough to leave paragraphs on one line.
const LINE_WIDTH: usize = 10_000;
const MAX_SPAN: usize = 1_000;
/// The library would join the text of these to that of the next element.
const BLOCKS: &str =
    "address article aside button caption figcaption footer header label main nav option section summary";

pub fn text(page: &str) -> Result<String, Error> {
    let config =
        config::with_decorator(TrivialDecorator::new()).raw_mode(true).unicode_strikeout(false).allow_width_overflow();
    let dom = config.parse_html(page.as_bytes())?;
    // Only the parser can make nodes of text.
    let marks = config.parse_html("<i> </i><i> | </i><i>~~</i>".as_bytes())?;
    let mark =
        |place| marks.get_node_by_path(&[1, 2, place]).and_then(|node| node.children.take().pop()).ok_or(Error::Fail);
    let (space, bar, strike) = (mark(1)?, mark(2)?, mark(3)?);
    let mut open = vec![dom.document.clone()];
    while let Some(node) = open.pop() {
        let mut children = node.children.borrow_mut();
        match node.element_name().unwrap_or_default().as_str() {
            "thead" | "tbody" | "tfoot" => {
                let mut covered = Vec::new();
                for row in children.iter().filter(|row| row.element_name().as_deref() == Some("tr")) {
                    join_cells(&mut row.children.borrow_mut(), &mut covered, &space, &bar);
                }
            }
            "s" | "del" | "strike" => {
                children.insert(0, strike.clone());
                children.extend([strike.clone(), space.clone()]);
            }
            // The parser leaves the markup in these as text.
            "noscript" | "iframe" | "style" | "script" => children.clear(),
            name if BLOCKS.split(' ').any(|block| block == name) => children.push(space.clone()),
            _ => {}
        }
        open.extend(children.iter().cloned());
    }
    config.render_to_string(config.dom_to_render_tree(&dom)?, LINE_WIDTH)
}

/// A page that is not Unicode has the encoding that it names, or else the default of browsers.
pub fn decode(content: &[u8]) -> String {
    conclave_types::text::decode(content).unwrap_or_else(|_| {
        let head = String::from_utf8_lossy(&content[..content.len().min(HEAD_BYTES)]).to_ascii_lowercase();
        let after = head.split_once("charset=").unwrap_or_default().1;
        let label = after.split(['"', '\'', ' ', ';', '/', '>']).find(|word| !word.is_empty()).unwrap_or_default();
        Encoding::for_label(label.as_bytes()).unwrap_or(WINDOWS_1252).decode(content).0.into_owned()
    })
}

/// Moves the content of all cells into the first, so that an empty cell still shows. `covered` counts for each column
/// the rows that a merged cell still takes.
fn join_cells(cells: &mut Vec<Handle>, covered: &mut Vec<usize>, space: &Handle, bar: &Handle) {
    cells.retain(|cell| matches!(cell.element_name().as_deref(), Some("td" | "th")));
    let inline = |part: Handle| match part.element_name().as_deref() {
        Some("p") => [part.children.take(), vec![space.clone()]].concat(),
        _ => vec![part],
    };
    let mut contents: Vec<Vec<Handle>> = Vec::new();
    for cell in cells.iter() {
        while covered.get(contents.len()).is_some_and(|rows| *rows > 0) {
            contents.push(Vec::new());
        }
        let columns = contents.len()..contents.len() + take_span(cell, "colspan");
        contents.push(cell.children.take().into_iter().flat_map(inline).collect());
        contents.resize(columns.end, Vec::new());
        covered.resize(covered.len().max(columns.end), 0);
        covered[columns].fill(take_span(cell, "rowspan"));
    }
    covered.iter_mut().for_each(|rows| *rows = rows.saturating_sub(1));
    cells.truncate(1);
    if let Some(first) = cells.first() {
        first.children.replace(contents.join(bar));
    }
}

fn take_span(cell: &Handle, name: &str) -> usize {
    let html2text::Element { attrs, .. } = &cell.data else { return 1 };
    let span = attrs.borrow_mut().extract_if(.., |attribute| &*attribute.name.local == name).last();
    span.and_then(|span| span.value.parse().ok()).unwrap_or(1).clamp(1, MAX_SPAN)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cells_and_corrections_stay_apart() {
        for (page, expected) in [
            ("<table><tr><td><p>ada<td><td>5<tr><td>bob<td>5<td></table>", "ada | | 5\nbob | 5 |"),
            ("<table><tr><td rowspan=2>a<td colspan=2>b<td>c<tr><td>d<td>e<td>f", "a | b | | c\n| d | e | f"),
            ("fee <del>100</del><ins>200</ins> of 10<sup>6</sup>", "fee ~~100~~ 200 of 10⁶"),
            ("<header>a</header><main>b</main><noscript><img src=x></noscript>", "a b"),
        ] {
            assert_eq!(text(page).unwrap().trim(), expected);
        }
    }
}
