//! Prints blocks as Markdown.

mod escape;
mod inline;

use super::node::{Content, Kind, Node, Span};
use super::schema::Term;

/// Adjacent lists with equal markers would be one list, so every second list has the other marker.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Marker {
    Usual,
    Other,
}

pub fn node(node: &Node) -> String {
    with_marker(node, Marker::Usual)
}

/// True if the node prints as `markdown` in some place.
pub fn is_printed_as(node: &Node, markdown: &str) -> bool {
    [Marker::Usual, Marker::Other].into_iter().any(|marker| with_marker(node, marker) == markdown)
}

/// Prints each of the adjacent blocks.
pub fn siblings(nodes: &[Node]) -> impl Iterator<Item = String> {
    let mut previous = None;
    nodes.iter().map(move |node| {
        let is_ordered = is_list(node).then(|| node.is(Term::OrderedList));
        let marker = if previous == Some((is_ordered, Marker::Usual)) { Marker::Other } else { Marker::Usual };
        if !node.is_blank() {
            previous = Some((is_ordered, marker));
        }
        with_marker(node, marker)
    })
}

pub fn blocks(nodes: &[Node]) -> String {
    siblings(nodes).filter(|markdown| !markdown.is_empty()).collect::<Vec<_>>().join("\n\n")
}

/// Returns the name of a language, if it needs no escaping after a code fence.
pub fn language(name: &str) -> Option<&str> {
    name.chars().all(|character| character.is_alphanumeric() || "+-#._/:=".contains(character)).then_some(name)
}

fn is_list(node: &Node) -> bool {
    matches!(node.term(), Some(Term::BulletList | Term::OrderedList | Term::TaskList))
}

fn with_marker(node: &Node, marker: Marker) -> String {
    let (bullet, dot) = if marker == Marker::Usual { ("-", '.') } else { ("*", ')') };
    match &node.kind {
        Kind::Plain(Term::Paragraph) => inline::print(&node.spans),
        Kind::Heading { level } => heading(*level, &node.spans),
        Kind::CodeBlock { language } => code_block(language, &node.spans),
        Kind::Plain(Term::HorizontalRule) => "---".to_owned(),
        Kind::Plain(Term::Blockquote) => prefixed(&blocks(&node.children), "> ", "> "),
        Kind::Plain(Term::BulletList | Term::TaskList) => list(node, |_| bullet.to_owned()),
        Kind::OrderedList { start } => list(node, |index| format!("{}{dot}", start + index)),
        Kind::Plain(Term::ListItem) => item(&node.children),
        Kind::TaskItem { is_checked } => format!("[{}] {}", if *is_checked { 'x' } else { ' ' }, item(&node.children)),
        Kind::Plain(Term::Table) => table(&node.children),
        Kind::Plain(Term::TableRow) => row(node.children.iter().map(self::node)),
        Kind::Plain(Term::TableHeader | Term::TableCell) => blocks(&node.children).replace('|', "\\|"),
        _ => inline::leaf(node),
    }
}

fn heading(level: usize, spans: &[Span]) -> String {
    let mut text = inline::print(spans);
    // A parser would take trailing number signs for the end of the heading.
    let before_signs = text.trim_end_matches('#').len();
    if before_signs < text.len() && text[..before_signs].ends_with([' ', '\t']) {
        text.insert(before_signs, '\\');
    }
    prefixed(&text, &format!("{} ", "#".repeat(level)), "")
}

fn code_block(language: &str, spans: &[Span]) -> String {
    let texts =
        spans.iter().filter_map(|span| if let Content::Text(text) = &span.content { Some(&**text) } else { None });
    let code: String = texts.collect();
    let fence = escape::fence(&code, 3);
    format!("{fence}{language}\n{code}{}{fence}", if code.is_empty() { "" } else { "\n" })
}

fn list(list: &Node, marker: impl Fn(u64) -> String) -> String {
    let items = (0..).zip(&list.children).map(|(index, item)| {
        let marker = marker(index) + " ";
        prefixed(&node(item), &marker, &" ".repeat(marker.len()))
    });
    items.collect::<Vec<_>>().join("\n")
}

/// Only a paragraph stands on the line of the item's marker, because `- ---` would be a rule.
fn item(children: &[Node]) -> String {
    let mut text = String::new();
    let mut is_after_paragraph = false;
    for (child, markdown) in children.iter().zip(siblings(children)).filter(|(child, _)| !child.is_blank()) {
        let first_line = markdown.lines().next().unwrap_or_default();
        let interrupts_paragraph = is_list(child) && ["- ", "1. "].iter().any(|marker| first_line.starts_with(marker));
        text += match text.is_empty() {
            true if child.is(Term::Paragraph) => "",
            true => "\n",
            false if is_after_paragraph && interrupts_paragraph => "\n",
            false => "\n\n",
        };
        text += &markdown;
        is_after_paragraph = child.is(Term::Paragraph);
    }
    text
}

fn table(rows: &[Node]) -> String {
    let mut lines: Vec<String> = rows.iter().map(node).collect();
    if let Some(headers) = rows.first() {
        lines.insert(1, row(headers.children.iter().map(|_| "---".to_owned())));
    }
    lines.join("\n")
}

fn row(cells: impl Iterator<Item = String>) -> String {
    format!("| {} |", cells.collect::<Vec<_>>().join(" | "))
}

/// Puts `first` before the first line, and `later` before the others. An empty line gets no trailing space.
fn prefixed(text: &str, first: &str, later: &str) -> String {
    let lines = text.split('\n').enumerate().map(|(number, line)| {
        let prefix = if number == 0 { first } else { later };
        format!("{}{line}", if line.is_empty() { prefix.trim_end() } else { prefix })
    });
    lines.collect::<Vec<_>>().join("\n")
}
