//! Lets a client go on after some of its updates were lost, although it never sends an update twice.
//!
//! Yjs applies nothing behind a gap in a client's clocks. Two updates close the gap:
//!
//! 1. [`fill`] stores the lost clocks as garbage.
//! 2. [`mend`] deletes them in the client's copy, and writes anchors.
//!
//! The lost blocks stay in that copy as tombstones, and a later block that names only a tombstone as its neighbour has
//! no known place. An **anchor** is an invisible block that gives it a known neighbour: at the start of a list, at the
//! end of a text, or as the newest value of an attribute.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use bytes::Bytes;
use conclave_types::{AddedClocks, Clocks, YjsClient};

use super::outline::{Home, Node, Parent, Run};
use super::review::Reviewer;
use super::{Author, Outline};
use crate::admission::UpdateError;
use crate::structure::Id;
use crate::structure::parts::{Payload, Position, UpdateWriter};

pub(super) const NO_PLACE: &str =
    "it builds on content that was deleted or lost; if this repeats, close the document and open it again";
/// Maximum number of lists and texts that get anchors. The most recently edited ones do.
const MAX_ANCHORED_LISTS: usize = 1_024;
/// Number of the client's newest runs in which an overwritten attribute gets an anchor.
const RECENT_RUNS: usize = 64;

/// Returns the clocks below `needed` that the document lacks.
pub fn gaps(outline: &Outline, needed: &Clocks) -> Vec<AddedClocks> {
    let ranges = needed.iter().map(|(&client, &to)| AddedClocks { client, from: outline.clock(client), to });
    ranges.filter(|range| range.from < range.to).collect()
}

/// Returns the update that fills the gaps. It deletes nothing, so it is harmless if the real blocks arrive first.
pub fn fill(gaps: &[AddedClocks]) -> Bytes {
    let mut writer = UpdateWriter::default();
    for &AddedClocks { client, from, to } in gaps {
        writer.start_at(Id { client, clock: from });
        writer.push(client, Position::Gone, Payload::Deleted(to - from));
    }
    writer.finish()
}

/// Returns the update that makes the author's copy usable again, or `None` if nothing was lost after all. The outline
/// must cover the gaps by now. `waiting` holds the author's updates that will be stored next.
pub fn mend(
    outline: &Outline,
    author: &Author,
    gaps: &[AddedClocks],
    waiting: &[Bytes],
    random: u32,
) -> Result<Option<Bytes>, UpdateError> {
    let runs = gaps.iter().flat_map(|gap| outline.runs_in(*gap));
    let mut writer = UpdateWriter::default();
    writer.deleted = runs.filter(|(_, run)| run.home.is_none()).map(|(lost, _)| lost).collect();
    let Some(&lost) = writer.deleted.first() else { return Ok(None) };

    // Yjs orders blocks without neighbours by client id.
    let (first, last) = outermost_clients(outline, random);
    for list in recent_lists(outline, author) {
        writer.push(first, list.position(None), Payload::Deleted(1));
        if matches!(node(outline, list), Some(Node::Text)) {
            writer.push(last, list.position(None), Payload::Deleted(1));
        }
    }
    let draft = Reviewer::run(outline, author, waiting, random)?.draft;
    for attribute in doubtful_attributes(outline, author, lost, &draft) {
        let payload = match outline.values.get(&attribute) {
            None => Payload::Deleted(1),
            // The value may have lost against a concurrent one, which the outline does not hold.
            Some((id, _)) if outline.is_deleted(*id) => continue,
            Some((_, value)) => Payload::Value(value),
        };
        writer.push(last, attribute.parent.position(attribute.key.as_deref()), payload);
    }
    Ok(Some(writer.finish()))
}

/// Returns an id below and an id above those of all clients with 32 bits. Both use little of the room that is left.
fn outermost_clients(outline: &Outline, random: u32) -> (YjsClient, YjsClient) {
    const SHARE_OF_ROOM: u64 = 64;
    let end = YjsClient(u32::MAX.into());
    let clients = || outline.clocks().range(..=end).map(|(client, _)| client.0);
    let (lowest, highest) = (clients().next().unwrap_or(0), clients().next_back().unwrap_or(0));
    let step = |room: u64| Some(1 + u64::from(random).checked_rem(room.div_ceil(SHARE_OF_ROOM))?);
    let any = outline.unused_client_below(end, random);
    let below = step(lowest).map_or(any, |step| YjsClient(lowest - step));
    (below, step(end.0 - highest).map_or(any, |step| YjsClient(highest + step)))
}

fn recent_lists(outline: &Outline, author: &Author) -> BTreeSet<Parent> {
    let mut runs: Vec<_> = outline.runs.iter().collect();
    runs.sort_unstable_by_key(|(_, run)| Reverse(run.order));
    let touched = runs.into_iter().filter_map(|(id, run)| Some([run.home.as_ref()?.parent, Parent::Node(*id)]));
    let mut lists = BTreeSet::from([Parent::Tree]);
    for parent in touched.flatten() {
        let is_list = node(outline, parent).is_some_and(|node| match node {
            Node::Element(tag) => author.schema.children_of(tag).is_some(),
            Node::Text => true,
        });
        if is_list && outline.is_visible(parent) && lists.insert(parent) && lists.len() == MAX_ANCHORED_LISTS {
            break;
        }
    }
    lists
}

/// Returns the attributes that a lost block has probably set. An anchor wins against a concurrent value of another
/// client, as the lost block could have, so other attributes get none.
fn doubtful_attributes(outline: &Outline, author: &Author, lost: AddedClocks, draft: &Outline) -> BTreeSet<Home> {
    // The client reports a value as deleted, and no new value arrived.
    let replaced = outline.values.iter().filter(|(_, (id, _))| draft.is_deleted(*id));
    let mut attributes: BTreeSet<Home> = replaced.map(|(attribute, _)| attribute.clone()).collect();

    // The client has been overwriting the attribute.
    let recent = || outline.runs_in(AddedClocks { from: 0, to: lost.from, ..lost }).take(RECENT_RUNS);
    let overwrites = recent().filter(|(clocks, run)| run.left.is_some() || clocks.to - clocks.from > 1);
    attributes.extend(overwrites.filter_map(|(_, run)| run.home.clone()).filter(|home| home.key.is_some()));

    // The client was still setting the first values of a new element.
    if let Some((_, Run { home: Some(Home { parent, key: Some(_) }), left: None, .. })) = recent().next()
        && let Some(Node::Element(tag)) = node(outline, *parent)
        && let Some(element) = author.schema.elements.get(&**tag)
    {
        let all = element.attributes.keys().map(|name| Home { parent: *parent, key: Some(name.as_str().into()) });
        attributes.extend(all.filter(|attribute| !outline.values.contains_key(attribute)));
    }
    attributes.retain(|attribute| outline.is_visible(attribute.parent) && !draft.values.contains_key(attribute));
    attributes
}

fn node(outline: &Outline, parent: Parent) -> Option<&Node> {
    let Parent::Node(id) = parent else { return None };
    outline.run(id)?.node.as_ref()
}

/// True if the author had this block when it reopened the document.
pub(super) fn had(author: &Author, id: Id) -> bool {
    author.clocks.get(&id.client).is_some_and(|clock| id.clock < *clock)
}

/// Returns the newest block that the author knows to be inserted directly behind `left`.
pub(super) fn successor(outline: &Outline, author: &Author, left: Id) -> Option<Id> {
    let inserted = outline.runs.iter().filter(|(id, run)| run.left == Some(left) && had(author, **id));
    let next = Id { clock: left.clock + 1, ..left };
    let in_same_run = (next.clock < outline.run(left)?.end).then_some(next);
    inserted.max_by_key(|(_, run)| run.order).map(|(id, _)| *id).or(in_same_run)
}

/// Returns the newest block that was inserted directly in front of `right`, or else the block that it follows. The
/// newer outline comes first.
pub(super) fn predecessor(outlines: [&Outline; 2], right: Id) -> Option<Id> {
    for outline in outlines {
        let inserted = outline.runs.iter().filter(|(_, run)| run.right == Some(right));
        if let Some((id, run)) = inserted.max_by_key(|(_, run)| run.order) {
            return Some(Id { clock: run.end - 1, ..*id });
        }
        if let Some(run) = outline.runs.get(&right) {
            return run.left;
        }
    }
    Some(Id { clock: right.clock.checked_sub(1)?, ..right })
}
