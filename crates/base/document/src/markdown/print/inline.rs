//! Prints the content of a paragraph or heading. Marks may overlap, whereas Markdown's delimiters must nest.

use std::cmp::Reverse;
use std::rc::Rc;

use super::escape::{self, Token};
use crate::markdown::node::{Atom, Kind, Node, Span, atoms, trimmed};
use crate::markdown::references::SCHEME;
use crate::markdown::url::Url;

pub fn print(spans: &[Span]) -> String {
    let atoms = atoms(spans);
    let atoms = &atoms[trimmed(&atoms)];
    let runs: Vec<&[Atom<'_>]> =
        atoms.chunk_by(|one, next| one.marks == next.marks && one.is_space() == next.is_space()).collect();
    let mut printer = Printer::default();
    for (run, wanted) in runs.iter().zip(marks_of_runs(&runs)) {
        printer.change_marks(wanted, &run[0]);
        printer.content(run);
    }
    printer.close_from(0);
    escape::join(printer.tokens)
}

/// Prints a node without content.
pub fn leaf(node: &Node) -> String {
    match &node.kind {
        Kind::Image { url, alt, .. } => format!("![{}{}", escape::label(alt), escape::destination(url)),
        Kind::Reference(to) => format!("![{}]({SCHEME}{})", escape::label(&to.label), to.id),
        _ => "\\\n".to_owned(),
    }
}

#[derive(Clone, PartialEq, Eq)]
enum Mark {
    /// An index into `EMPHASES`.
    Emphasis(usize),
    Link(Rc<Url>),
}

/// A mark, and the index of the last run that has it without interruption.
type Lasting = (Mark, usize);

/// Returns the marks of each run, with those first that last longest.
fn marks_of_runs(runs: &[&[Atom<'_>]]) -> Vec<Vec<Lasting>> {
    let mut all: Vec<Vec<Lasting>> = Vec::with_capacity(runs.len());
    for (at, run) in runs.iter().enumerate().rev() {
        let marks = &run[0].marks;
        let emphases = (0..marks.emphasis.len()).filter(|index| marks.emphasis[*index]).map(Mark::Emphasis);
        let lasting = |mark: Mark| {
            let next = all.last().and_then(|next| next.iter().find(|(other, _)| *other == mark));
            (mark, next.map_or(at, |(_, last)| *last))
        };
        let mut marks: Vec<Lasting> = emphases.chain(marks.link.clone().map(Mark::Link)).map(lasting).collect();
        marks.sort_by_key(|(_, last)| Reverse(*last));
        all.push(marks);
    }
    all.reverse();
    all
}

#[derive(Default)]
struct Printer {
    tokens: Vec<Token>,
    open: Vec<Lasting>,
}

impl Printer {
    fn change_marks(&mut self, wanted: Vec<Lasting>, next: &Atom<'_>) {
        // An emphasis that ends within a link goes inside it, so that the link stays whole.
        let new_link = wanted.iter().find(|mark| matches!(mark.0, Mark::Link(_)) && !self.open.contains(mark));
        let stays = |mark: &Lasting| wanted.contains(mark) && new_link.is_none_or(|(_, last)| mark.1 >= *last);
        self.close_from(self.open.iter().take_while(|mark| stays(mark)).count());
        for mark in wanted {
            match mark.0 {
                _ if self.open.contains(&mark) => continue,
                Mark::Link(_) => self.tokens.push(Token::Syntax("[".to_owned())),
                Mark::Emphasis(_) if next.is_space() => continue,
                Mark::Emphasis(index) => self.tokens.push(Token::Open(index)),
            }
            self.open.push(mark);
        }
    }

    fn close_from(&mut self, depth: usize) {
        for (mark, _) in self.open.drain(depth..).rev() {
            match mark {
                Mark::Link(url) => self.tokens.push(Token::Syntax(escape::destination(&url))),
                Mark::Emphasis(index) => {
                    let spaces = self.tokens.iter().rev().take_while(|token| token.is_space()).count();
                    self.tokens.insert(self.tokens.len() - spaces, Token::Close(index));
                }
            }
        }
    }

    fn content(&mut self, run: &[Atom<'_>]) {
        if run[0].marks.is_code {
            let code: String = run.iter().filter_map(|atom| atom.character).collect();
            return self.tokens.push(Token::Syntax(escape::code(&code)));
        }
        self.tokens.extend(run.iter().map(|atom| match (atom.character, atom.node()) {
            (Some(character), _) => Token::Character(character),
            (None, Some(node)) if !atom.is_space() => Token::Syntax(leaf(node)),
            (None, _) => Token::Break,
        }));
    }
}
