//! Uses the delete set in an editor's sync reply to decide whether the server can ignore the reply, or remove deleted
//! content from it. The sync reply is the update that the editor sends in response to a state vector.
//!
//! A state vector does not show which deletions the server already has. Yjs therefore includes its whole delete set in
//! every sync reply. A client that has just received the document may reply with deletions only. The server usually has
//! all of those deletions already, and then need not store the reply.
//!
//! An editor's reply can also contain deleted content in full, because Yjs keeps such content while the user can still
//! undo or redo the edit. An example is a paste that was undone. Stripping this content shrinks the reply.

use std::collections::BTreeMap;

use bytes::Bytes;
use conclave_types::{AddedClocks, YjsClient};

use crate::admission::UpdateError;
use crate::gather;
use crate::state_vector::write_varint;
use crate::structure::{self, Block, Bounds, Content, Place, Visitor, walk};

/// Ranges of deleted clocks.
#[derive(Debug, Default)]
pub struct Deletions {
    ranges: BTreeMap<YjsClient, Vec<(u64, u64)>>,
    has_blocks: bool,
}

/// True if the new update `answer` adds nothing to the stored `updates`. That is the case if `answer` inserts nothing,
/// and deletes only what `updates` have already deleted.
pub fn is_redundant_update<'a>(
    updates: impl IntoIterator<Item = &'a [u8]>,
    answer: &[u8],
) -> Result<bool, UpdateError> {
    let mut said = Deletions::default();
    walk(answer, Bounds::MESSAGE, &mut said)?;
    if said.has_blocks {
        return Ok(false);
    }
    let mut known = Deletions::default();
    updates.into_iter().try_for_each(|update| walk(update, Bounds::DOCUMENT, &mut known))?;
    known.join();
    Ok(said.ranges.iter().all(|(client, ranges)| known.hold(*client, ranges)))
}

/// Garbage-collects content that the update both inserts and deletes, as compaction would. Returns the update unchanged
/// if there is no such content or the update is malformed.
pub fn collect(update: &Bytes) -> Bytes {
    let mut deletions = Deletions::default();
    if walk(update, Bounds::MESSAGE, &mut deletions).is_err() || !deletions.has_blocks {
        return update.clone();
    }
    deletions.join();
    let mut collecting = Collecting { update, deletions, bytes: Vec::new(), copied: 0 };
    match walk(update, Bounds::MESSAGE, &mut collecting) {
        Ok(()) if collecting.copied > 0 => {
            collecting.bytes.extend(&update[collecting.copied..]);
            collecting.bytes.into()
        }
        _ => update.clone(),
    }
}

/// Visitor that copies an update without its deleted content.
struct Collecting<'a> {
    update: &'a [u8],
    deletions: Deletions,
    bytes: Vec<u8>,
    /// Number of bytes at the start of `update` that are already handled. Their output is in `bytes`.
    copied: usize,
}

impl Visitor for Collecting<'_> {
    /// Handles a block with unsupported content like any other block. It is up to [`accept`](crate::accept()) to decide
    /// later whether the block is stored.
    fn flawed(&mut self, block: &Block, _: UpdateError) -> Result<(), UpdateError> {
        self.block(block)
    }

    fn hole(&mut self, _: YjsClient, _: u64, _: u64) -> Result<(), UpdateError> {
        Ok(())
    }

    fn block(&mut self, block: &Block) -> Result<(), UpdateError> {
        // Garbage-collect only deleted blocks with plain content. Skip shared types, which may contain other items, and
        // blocks that are already garbage-collected.
        let is_plain = block.content == Content::Plain && block.place != Place::Gone;
        if is_plain && self.deletions.hold(block.client, &[(block.clock, block.clock + block.len)]) {
            self.bytes.extend(&self.update[self.copied..block.bytes.0]);
            self.bytes.extend(structure::collected(self.update, block)?);
            self.copied = block.bytes.1;
        }
        Ok(())
    }

    fn section(&mut self, _: YjsClient, _: u64, _: u64) {}
}

impl Deletions {
    /// Sorts each client's ranges and merges adjacent or overlapping ranges.
    fn join(&mut self) {
        for ranges in self.ranges.values_mut() {
            gather::join(ranges);
        }
    }

    fn hold(&self, client: YjsClient, ranges: &[(u64, u64)]) -> bool {
        let known = self.ranges.get(&client).map(Vec::as_slice).unwrap_or_default();
        ranges.iter().all(|(from, to)| {
            let at = known.partition_point(|(begin, _)| begin <= from);
            at.checked_sub(1).is_some_and(|at| known[at].1 >= *to)
        })
    }
}

impl Visitor for Deletions {
    fn flawed(&mut self, block: &Block, _: UpdateError) -> Result<(), UpdateError> {
        self.block(block)
    }

    fn hole(&mut self, _: YjsClient, _: u64, _: u64) -> Result<(), UpdateError> {
        Ok(())
    }

    fn block(&mut self, _: &Block) -> Result<(), UpdateError> {
        self.has_blocks = true;
        Ok(())
    }

    fn section(&mut self, _: YjsClient, _: u64, _: u64) {}

    fn deleted(&mut self, client: YjsClient, from: u64, to: u64) {
        self.ranges.entry(client).or_default().push((from, to));
    }
}

/// Sorts the ranges and merges adjacent or overlapping ranges.
pub(crate) fn joined(mut ranges: Vec<AddedClocks>) -> Vec<AddedClocks> {
    ranges.sort_unstable_by_key(|range| (range.client, range.from));
    ranges.dedup_by(|next, last| {
        let joins = next.client == last.client && next.from <= last.to;
        if joins {
            last.to = last.to.max(next.to);
        }
        joins
    });
    ranges
}

/// Writes the delete set, which is the last part of an update. The ranges may be unsorted and may overlap.
pub(crate) fn write_deletions(ranges: Vec<AddedClocks>, bytes: &mut Vec<u8>) {
    let ranges = joined(ranges);
    let clients = || ranges.chunk_by(|one, next| one.client == next.client);
    write_varint(bytes, clients().count() as u64);
    for ranges in clients() {
        write_varint(bytes, ranges[0].client.0);
        write_varint(bytes, ranges.len() as u64);
        for AddedClocks { from, to, .. } in ranges {
            write_varint(bytes, *from);
            write_varint(bytes, to - from);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Encodes an update that only deletes the given ranges of each client.
    fn deleting(clients: &[(u8, &[(u8, u8)])]) -> Vec<u8> {
        let mut bytes = vec![0, clients.len() as u8];
        for (client, ranges) in clients {
            bytes.extend([*client, ranges.len() as u8]);
            ranges.iter().for_each(|(clock, len)| bytes.extend([*clock, *len]));
        }
        bytes
    }

    #[test]
    fn update_is_redundant_if_the_stored_updates_together_contain_its_deletions() {
        let known = [deleting(&[(2, &[(0, 3), (9, 1)]), (1, &[(0, 2)])]), deleting(&[(1, &[(2, 3)])])];
        let all = |answer: &[u8]| is_redundant_update(known.iter().map(Vec::as_slice), answer).unwrap();
        assert!(all(&[0, 0]));
        assert!(all(&deleting(&[(1, &[(1, 4)])])), "over a seam");
        assert!(all(&deleting(&[(2, &[(1, 1), (9, 1)]), (1, &[(0, 5)])])));
        assert!(!all(&deleting(&[(1, &[(1, 5)])])), "one more");
        assert!(!all(&deleting(&[(2, &[(2, 2)])])), "into a hole");
        assert!(!all(&deleting(&[(3, &[(0, 1)])])), "of somebody else");
        assert!(!all(&[1, 1, 1, 0, 4, 1, 1, b't', 1, b'a', 0]), "inserts");
        assert!(is_redundant_update([], &[7]).is_err());
    }

    #[test]
    fn garbage_collecting_an_update_drops_deleted_content_and_keeps_its_clocks() {
        // Build an update with three elements: "paste" in the text `t`, "b" after "paste", and a map entry. The update
        // also deletes "paste" and the map entry.
        let [paste, typed] = [&[4, 1, 1, b't', 5, b'p', b'a', b's', b't', b'e'][..], &[0x84, 1, 4, 1, b'b']];
        let value = [0x28, 1, 1, b'm', 1, b'k', 1, 125, 5];
        let deleted = [1, 1, 2, 0, 5, 6, 1];
        let update = Bytes::from([&[1, 3, 1, 0], paste, typed, &value, &deleted].concat());
        let (gone, no_value) = ([1, 1, 1, b't', 5], [0x21, 1, 1, b'm', 1, b'k', 1]);
        let collected = [&[1, 3, 1, 0], &gone[..], typed, &no_value, &deleted].concat();
        assert_eq!(collect(&update), collected);
        for as_it_came in [&deleting(&[(1, &[(0, 5)])])[..], &[1, 1, 1, 0, 4, 1, 1, b't', 1, b'a', 0], &[7]] {
            assert_eq!(collect(&Bytes::copy_from_slice(as_it_came)), as_it_came);
        }
    }
}
