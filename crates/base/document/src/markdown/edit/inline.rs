//! Changes the content of a text block, and touches only the characters, marks and inline nodes that differ.

use std::collections::HashMap;
use std::rc::Rc;

use yrs::types::{Attrs, Delta};
use yrs::{Any, Array, ArrayRef, In, Out, Text, TextRef, XmlTextPrelim};

use super::align::Names;
use super::create::{Done, Editor};
use super::plan::{Formats, Inserted, Plan, Step, Steps};
use crate::ChangeError;
use crate::change::OVER_BUDGET;
use crate::formats::set_formats;
use crate::hunks::{FIRST_EMBEDDED, text_hunks};
use crate::markdown::load::url_of_link;
use crate::markdown::node::{Atom, EMPHASES, Marks, Node, Span, atoms, trimmed};
use crate::markdown::schema::Term;
use crate::markdown::url::Url;
use crate::units::utf16_len;

impl Editor<'_, '_> {
    pub fn edit_spans(&mut self, parent: &ArrayRef, old: &[Span], block: &Node) -> Done {
        let (old, new) = (atoms(old), atoms(&block.spans));
        // The spaces around the old text stay, because a person may be about to type the next word.
        let shown = |atoms: &[Atom<'_>]| if block.is(Term::CodeBlock) { 0..atoms.len() } else { trimmed(atoms) };
        let (old_shown, new, mut names) = (shown(&old), &new[shown(&new)], Names::default());
        let mut name = |atom: &Atom<'_>| match atom.node() {
            Some(node) => FIRST_EMBEDDED + names.of(node),
            None => atom.character.map_or(0, u32::from),
        };
        let old_names: Vec<u32> = old[old_shown.clone()].iter().map(&mut name).collect();
        let new_names: Vec<u32> = new.iter().map(name).collect();

        let (mut plan, mut kept) = (Plan::default(), (old_shown.start, 0));
        self.keep(&mut plan, &old[..old_shown.start], &old[..old_shown.start])?;
        for hunk in text_hunks(&old_names, &new_names, Vec::new()) {
            let (start, end) = (old_shown.start + hunk.old.start, old_shown.start + hunk.old.end);
            self.keep(&mut plan, &old[kept.0..start], &new[kept.1..hunk.new.start])?;
            old[start..end].iter().for_each(|atom| plan.delete(atom));
            let inherited = match start.checked_sub(1) {
                _ if start < end => common_formats(&old[start..end]),
                Some(before) if end < old.len() => common_formats(&old[before..=end]),
                _ => Attrs::new(),
            };
            self.add(&mut plan, &new[hunk.new.clone()], &inherited, old.get(end))?;
            kept = (end, hunk.new.end);
        }
        self.keep(&mut plan, &old[kept.0..old_shown.end], &new[kept.1..])?;
        self.keep(&mut plan, &old[old_shown.end..], &old[old_shown.end..])?;
        self.carry_out(parent, plan)
    }

    /// Plans to keep the atoms `old`, and to give them the marks of `new`.
    fn keep<'n>(&mut self, plan: &mut Plan<'n>, old: &[Atom<'n>], new: &[Atom<'_>]) -> Done {
        let pairs: Vec<_> = old.iter().zip(new).collect();
        let is_same = |one: &Atom<'_>, next: &Atom<'_>| std::ptr::eq(one.span, next.span) && one.marks == next.marks;
        for run in pairs.chunk_by(|one, next| is_same(one.0, next.0) && one.1.marks == next.1.marks) {
            let (first, wanted) = run[0];
            let formats = self.formats(&first.span.formats, Some(&first.marks), &wanted.marks)?;
            run.iter().for_each(|(atom, _)| plan.keep(atom, &formats));
        }
        Ok(())
    }

    /// Plans to insert the atoms `new` before the old atom `next`.
    fn add<'n>(&mut self, plan: &mut Plan<'n>, new: &[Atom<'n>], inherited: &Attrs, next: Option<&Atom<'_>>) -> Done {
        let after_nodes = new.iter().rposition(|atom| atom.node().is_some()).map_or(0, |last| last + 1);
        for (atoms, next) in [(&new[..after_nodes], None), (&new[after_nodes..], next)] {
            plan.prefer_text_of(next);
            for run in atoms.chunk_by(|one, next| one.marks == next.marks) {
                let formats = self.formats(inherited, None, &run[0].marks)?;
                run.iter().for_each(|atom| plan.insert(atom, &formats));
            }
        }
        Ok(())
    }

    /// Returns the formats of one run. Each run of a new link stores its address again.
    fn formats(&mut self, stored: &Attrs, shown: Option<&Marks>, wanted: &Marks) -> Result<Formats, ChangeError> {
        if let Some(url) = wanted.link.as_ref().filter(|_| shown.is_none_or(|shown| shown.link != wanted.link)) {
            self.budget.spend(url.address.len() + url.title.len()).ok_or(OVER_BUDGET)?;
        }
        Ok(Formats(Rc::new(self.with_marks(stored.clone(), shown, wanted))))
    }

    /// Sets the marks in which `wanted` differs from `shown`, or all marks if nothing was shown.
    fn with_marks(&self, mut formats: Attrs, shown: Option<&Marks>, wanted: &Marks) -> Attrs {
        if shown == Some(wanted) {
            return formats;
        }
        if wanted.is_code {
            formats.clear();
        }
        let stored_link = self.name(Term::Link).and_then(|name| formats.get(&name).cloned());
        let mut set = |term, format: Option<Any>| match (self.name(term), format) {
            (Some(name), Some(format)) => drop(formats.insert(name, format)),
            (Some(name), None) => drop(formats.remove(&name)),
            (None, _) => {}
        };
        let plain = |is_set: bool| is_set.then(|| Any::from(HashMap::<String, Any>::new()));
        set(Term::Code, plain(wanted.is_code));
        for (index, term) in EMPHASES.into_iter().enumerate() {
            if shown.is_none_or(|shown| shown.emphasis[index] != wanted.emphasis[index]) {
                set(term, plain(wanted.emphasis[index]));
            }
        }
        if shown.is_none_or(|shown| shown.link != wanted.link) {
            set(Term::Link, wanted.link.as_deref().map(|url| link(url, stored_link)));
        }
        formats
    }

    fn carry_out(&mut self, parent: &ArrayRef, plan: Plan<'_>) -> Done {
        let stored: Vec<_> = parent.iter(self.txn).collect();
        for (at, child) in plan.children.into_iter().rev() {
            match stored.get(at) {
                _ if child.is_deleted => self.delete(parent, at..at + 1),
                Some(Out::YXmlText(text)) => self.edit_text(text.as_ref(), &child.text)?,
                _ => {}
            }
            for inserted in child.before.into_iter().rev() {
                match inserted {
                    Inserted::Node(node) => self.insert_node(parent, at, node)?,
                    Inserted::Text(steps) => {
                        let text = parent.insert(self.txn, at as u32, XmlTextPrelim::new(""));
                        self.edit_text(text.as_ref(), &steps)?;
                    }
                }
            }
        }
        Ok(())
    }

    fn edit_text(&mut self, text: &TextRef, steps: &Steps) -> Done {
        let (mut delta, mut wanted) = (Vec::<Delta<In>>::new(), Vec::new());
        for (step, characters) in &steps.0 {
            let units = utf16_len(characters);
            if let Step::Keep(Formats(formats)) | Step::Insert(Formats(formats)) = step {
                wanted.push((units, &**formats));
            }
            delta.push(match step {
                Step::Keep(_) => Delta::Retain(units, None),
                Step::Delete => Delta::Deleted(units),
                Step::Insert(Formats(formats)) => {
                    self.budget.spend(characters.len()).ok_or(OVER_BUDGET)?;
                    self.budget.spend_on_formats(formats).ok_or(OVER_BUDGET)?;
                    Delta::Inserted(In::Any(characters.as_str().into()), Some(Box::new(Attrs::clone(formats))))
                }
            });
        }
        text.apply_delta(self.txn, delta);
        set_formats(text, self.txn, &wanted);
        Ok(())
    }
}

/// Returns the format of a link, with the other attributes of the `stored` one, such as its `target`.
fn link(url: &Url, stored: Option<Any>) -> Any {
    let mut attributes = match stored {
        Some(stored) if url_of_link(&stored).as_ref() == Some(url) => return stored,
        Some(Any::Map(attributes)) => (*attributes).clone(),
        _ => HashMap::new(),
    };
    attributes.insert("href".to_owned(), url.address.as_str().into());
    attributes.remove("title");
    attributes.extend((!url.title.is_empty()).then(|| ("title".to_owned(), url.title.as_str().into())));
    attributes.into()
}

/// Returns the formats that all atoms have. New text in the middle of a comment belongs to the comment.
fn common_formats(atoms: &[Atom<'_>]) -> Attrs {
    let mut spans = atoms.chunk_by(|one, next| std::ptr::eq(one.span, next.span)).map(|run| &run[0].span.formats);
    let mut common = spans.next().cloned().unwrap_or_default();
    spans.for_each(|formats| common.retain(|name, format| formats.get(name) == Some(format)));
    common
}
