//! Rewrites a client's updates so that they keep to the schema.
//!
//! A client cannot take an update back, and its later updates build on it. A block that breaks the schema is therefore
//! stored as deleted content with the same clocks, and an attribute gets its previous value back. The rewritten update
//! has the same effect in its author's copy.
//!
//! Each block costs a few lookups in the [`Outline`], whatever the size of the document.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use conclave_types::{AddedClocks, Clocks, YjsClient};
use yrs::Any;

use super::outline::{Home, NewBlock, Node, Parent, Run};
use super::schema::quote;
use super::{Outline, ROOT, Schema, TEXT, recovery};
use crate::admission::{Survey, UpdateError, survey};
use crate::order::visit_blocks_in_causal_order;
use crate::structure::parts::{Payload, Position, UpdateWriter};
use crate::structure::{Bounds, Id};
use crate::{guard, view};

/// Maximum number of problems that one review reports.
const MAX_PROBLEMS: usize = 8;
/// Maximum number of searches through the outline in one review. Only a neighbour of a lost block needs one.
const MAX_SEARCHES: usize = 16;

/// The client whose updates are reviewed.
#[derive(Debug)]
pub struct Author {
    pub schema: Arc<Schema>,
    /// The state vector with which the client reopened the document. Empty if it had no copy.
    pub clocks: Clocks,
}

#[derive(Debug, Default)]
pub struct Review {
    /// The updates to store, in order.
    pub updates: Vec<Reviewed>,
    /// The first reasons for which something was undone.
    pub problems: Vec<String>,
    /// The clocks that an update needs and the document lacks. The review ended in front of that update.
    pub missing: Clocks,
}

#[derive(Debug)]
pub struct Reviewed {
    pub update: Bytes,
    /// True if the update undoes something, so that its author needs it too.
    pub corrects_author: bool,
    /// True if the update neither changes text nor removes a child.
    pub is_simple: bool,
}

/// Reviews consecutive updates, none of which has a hole or unsupported content; see [`accept`](crate::accept()).
pub fn review(outline: &Outline, author: &Author, updates: &[Bytes], random: u32) -> Result<Review, UpdateError> {
    Ok(Reviewer::run(outline, author, updates, random)?.review)
}

pub(super) struct Reviewer<'a> {
    stored: &'a Outline,
    /// The blocks and deletions of the updates reviewed so far.
    pub draft: Outline,
    author: &'a Author,
    random: u32,
    searches: usize,
    review: Review,
}

/// The rewritten form of one update.
#[derive(Default)]
struct Rewrite {
    writer: UpdateWriter,
    /// The attributes whose newest value was refused, with the id of that value.
    refused: BTreeMap<Home, Id>,
    corrects_author: bool,
    is_complex: bool,
}

impl<'a> Reviewer<'a> {
    pub fn run(stored: &'a Outline, author: &'a Author, updates: &[Bytes], random: u32) -> Result<Self, UpdateError> {
        let mut this =
            Reviewer { stored, draft: Outline::default(), author, random, searches: 0, review: Review::default() };
        for update in updates {
            let survey = survey(update, Bounds::UPDATE)?;
            let required = survey.clocks.required.iter().map(|required| (required.client, required.clock));
            let needed = required.chain(survey.clocks.added.iter().map(|added| (added.client, added.from)));
            this.review.missing = needed.filter(|(client, clock)| this.clock(*client) < *clock).collect();
            if !this.review.missing.is_empty() {
                break;
            }
            this.update(update, &survey)?;
        }
        Ok(this)
    }

    fn update(&mut self, update: &[u8], survey: &Survey) -> Result<(), UpdateError> {
        let mut rewrite = Rewrite::default();
        visit_blocks_in_causal_order(update, survey, |block| {
            if let Some(block) = NewBlock::read(update, block, self.clock(block.client))? {
                self.block(block, &mut rewrite);
            }
            Ok(())
        })?;
        for (attribute, refused) in std::mem::take(&mut rewrite.refused) {
            self.restore(attribute, refused, &mut rewrite);
        }
        survey.deleted.iter().for_each(|range| self.deletion(*range, &mut rewrite));
        let Rewrite { writer, corrects_author, is_complex, .. } = rewrite;
        writer.deleted.iter().for_each(|range| self.draft.delete(*range));
        if !writer.is_empty() {
            let is_simple = !is_complex && !corrects_author;
            self.review.updates.push(Reviewed { update: writer.finish(), corrects_author, is_simple });
        }
        Ok(())
    }

    fn block(&mut self, mut block: NewBlock<'_>, rewrite: &mut Rewrite) {
        if let Position::Beside { left, right } = block.position {
            block.position = self.between(left, right);
        }
        let mut home = Home::of(block.position, &|id| self.find(id));
        let verdict = home.as_ref().map(|home| self.check(home, block.payload));
        let is_allowed = verdict == Some(Ok(()));
        let has_content = !matches!(block.payload, Payload::Deleted(_));
        match verdict {
            Some(Err(problem)) => self.report(problem),
            None if has_content && block.position == Position::Gone => self.report(recovery::NO_PLACE.to_owned()),
            _ => {}
        }
        home.take_if(|home| home.parent == Parent::OtherRoot);
        match &home {
            None => block.position = Position::Gone,
            Some(Home { key: None, .. }) => {}
            Some(attribute) if is_allowed => {
                rewrite.refused.remove(attribute);
            }
            Some(attribute) => {
                rewrite.refused.insert(attribute.clone(), Id { clock: block.clocks().to - 1, ..block.id });
            }
        }
        if !is_allowed {
            block.payload = Payload::Deleted(block.payload.clocks());
            rewrite.writer.deleted.push(block.clocks());
            rewrite.corrects_author |= has_content;
        }
        rewrite.is_complex |= !matches!(block.payload, Payload::Element(_) | Payload::TextNode | Payload::Value(_));
        self.write(block, home, rewrite);
    }

    /// Returns a position whose neighbours are in one list. A neighbour that is garbage, while the other is not, was
    /// lost on its way from the author. The block then takes that neighbour's place.
    fn between(&mut self, left: Option<Id>, right: Option<Id>) -> Position<'static> {
        let placed = |id: Option<Id>| Some((id?, self.find(id?)?.home.clone()?));
        match (placed(left), placed(right)) {
            (None, None) => Position::Gone,
            (Some((_, one)), Some((_, other))) if one != other => Position::Beside { left, right: None },
            (Some((known, _)), None) if right.is_some() => {
                let is_searched = recovery::had(self.author, known) && self.may_search();
                let right = is_searched.then(|| recovery::successor(self.stored, self.author, known)).flatten();
                Position::Beside { left, right }
            }
            (None, Some((known, _))) if left.is_some() => match self.may_search() {
                true => Position::Beside { left: recovery::predecessor([&self.draft, self.stored], known), right },
                false => Position::Gone,
            },
            _ => Position::Beside { left, right },
        }
    }

    fn check(&self, home: &Home, payload: Payload<'_>) -> Result<(), String> {
        let schema = &self.author.schema;
        let tag = match home.parent {
            Parent::OtherRoot => return Err(format!("only the root type `{ROOT}` can be edited")),
            Parent::Tree => Some(schema.root.as_str()),
            Parent::Node(id) => match self.find(id) {
                Some(Run { node: Some(Node::Element(tag)), .. }) => Some(&**tag),
                _ => None,
            },
        };
        match (tag, home.key.as_deref(), payload) {
            (_, _, Payload::Deleted(_))
            | (None, None, Payload::Characters(_) | Payload::Format { .. } | Payload::Embed { .. })
            | (Some(TEXT), None, Payload::TextNode) => Ok(()),
            (None, _, _) => Err("a text can contain only characters, formats and embedded values".to_owned()),
            (Some(tag), None, Payload::Element(child)) => schema.check_child(tag, child),
            (Some(tag), None, _) => Err(format!("{} can contain only elements", quote(tag))),
            // The SDKs' `append_json` also stores the list of children as an attribute, which the JSON form hides.
            (Some(tag), Some(name), Payload::Value(_))
                if schema.children_of(tag).is_some_and(|list| list.property == name) =>
            {
                Ok(())
            }
            (Some(tag), Some(name), payload) => match plain_value(payload) {
                Some(value) => schema.check_attribute(tag, name, &view::plain(&value)),
                None => Err(format!("{} of {} must be a string, number, boolean or null", quote(name), quote(tag))),
            },
        }
    }

    /// Writes an attribute's previous value behind a refused one. A value that the author has set meanwhile wins.
    fn restore(&mut self, attribute: Home, refused: Id, rewrite: &mut Rewrite) {
        let previous = self.draft.values.get(&attribute).or(self.stored.values.get(&attribute));
        let previous = previous.filter(|(id, _)| !self.draft.is_deleted(*id) && !self.stored.is_deleted(*id));
        let Some((_, value)) = previous.cloned() else { return };
        let client = self.stored.unused_client_below(refused.client, self.random);
        let (id, position) =
            (Id { client, clock: self.clock(client) }, Position::Beside { left: Some(refused), right: None });
        self.write(NewBlock { id, position, payload: Payload::Value(&value) }, Some(attribute), rewrite);
    }

    /// Keeps the parts of a deletion that are new and inside the tree.
    fn deletion(&self, range: AddedClocks, rewrite: &mut Rewrite) {
        for range in self.stored.undeleted(range) {
            for (part, run) in self.stored.runs_in(range).chain(self.draft.runs_in(range)) {
                if let Some(home) = run.home.as_ref().filter(|home| home.parent != Parent::OtherRoot) {
                    rewrite.is_complex |= home.key.is_none();
                    rewrite.writer.deleted.push(part);
                }
            }
        }
    }

    fn write(&mut self, block: NewBlock<'_>, home: Option<Home>, rewrite: &mut Rewrite) {
        rewrite.writer.start_at(block.id);
        rewrite.writer.push(block.id.client, block.position, block.payload);
        self.draft.insert(block, home);
    }

    fn report(&mut self, problem: String) {
        if self.review.problems.len() < MAX_PROBLEMS && !self.review.problems.contains(&problem) {
            self.review.problems.push(problem);
        }
    }

    fn may_search(&mut self) -> bool {
        self.searches += 1;
        self.searches <= MAX_SEARCHES && !self.author.clocks.is_empty()
    }

    fn find(&self, id: Id) -> Option<&Run> {
        self.draft.run(id).or_else(|| self.stored.run(id))
    }

    fn clock(&self, client: YjsClient) -> u64 {
        self.draft.clock(client).max(self.stored.clock(client))
    }
}

fn plain_value(payload: Payload<'_>) -> Option<Any> {
    let Payload::Value(bytes) = payload else { return None };
    let value = guard::catch(|| Any::decode(&mut yrs::encoding::read::Cursor::new(bytes))).ok()?.ok()?;
    (!matches!(value, Any::Buffer(_) | Any::Array(_) | Any::Map(_))).then_some(value)
}
