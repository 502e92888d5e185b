//! Merges consecutive updates into one, working directly on their bytes.
//!
//! A fast typist sends further keystrokes before the first has been forwarded. One merged update costs the room and its
//! subscribers only as much as a single keystroke. The merged update has the same effect as the original updates.
//! Consecutively typed text becomes one block, as in Yjs itself. All other blocks are copied unchanged.

use std::collections::BTreeMap;

use bytes::Bytes;
use conclave_types::YjsClient;

use crate::admission::UpdateError;
use crate::places::MAX_NESTED_TYPES;
use crate::state_vector::write_varint;
use crate::structure::{self, Block, Bounds, Content, Id, Place, Visitor};

/// A merged update and the number of original updates in it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Gathered {
    pub update: Bytes,
    pub count: usize,
}

/// Merges `updates` into as few equivalent updates as possible, each merged one at most `max_bytes` long. An update is
/// not merged into the preceding ones if it is malformed, has blocks of several Yjs clients, or does not start at the
/// clock where its client's previous update ended. Merging never makes an update exceed the nesting limit.
pub fn gather(updates: &[Bytes], max_bytes: usize) -> Vec<Gathered> {
    if let [only] = updates {
        return vec![Gathered { update: only.clone(), count: 1 }];
    }
    let mut all = Vec::new();
    let mut open = Open::default();
    let mut read = Read::default();
    for update in updates {
        let may_join = update.len() <= max_bytes && read.parse_single_client_update(update);
        let is_full = open.bytes + update.len() > max_bytes || open.types + read.types > MAX_NESTED_TYPES;
        if !may_join || is_full || !open.can_append_without_clock_gap(&read) {
            all.extend(std::mem::take(&mut open).close());
        }
        match may_join {
            true => open.add(update, &read),
            false => all.push(Gathered { update: update.clone(), count: 1 }),
        }
    }
    all.extend(open.close());
    all
}

/// The parsed content of a Yjs update whose blocks, if it has any, all come from one client.
#[derive(Default)]
struct Read {
    sections: usize,
    types: usize,
    blocks: Vec<Block>,
    deleted: Vec<(YjsClient, u64, u64)>,
}

impl Read {
    /// Parses `update`. Returns false if it is malformed or has blocks of several clients.
    fn parse_single_client_update(&mut self, update: &[u8]) -> bool {
        self.sections = 0;
        self.types = 0;
        self.blocks.clear();
        self.deleted.clear();
        structure::walk(update, Bounds::UPDATE, self).is_ok() && self.sections <= 1
    }
}

impl Visitor for Read {
    fn block(&mut self, block: &Block) -> Result<(), UpdateError> {
        self.types += usize::from(block.content == Content::Type);
        self.blocks.push(*block);
        Ok(())
    }

    fn section(&mut self, _: YjsClient, _: u64, _: u64) {
        self.sections += 1;
    }

    fn deleted(&mut self, client: YjsClient, from: u64, to: u64) {
        self.deleted.push((client, from, to));
    }
}

/// A merged update under construction.
#[derive(Default)]
struct Open {
    first: Bytes,
    count: usize,
    /// Total size of the updates merged so far: an upper bound on the size of the result.
    bytes: usize,
    types: usize,
    sections: BTreeMap<YjsClient, Section>,
    deleted: BTreeMap<YjsClient, Vec<(u64, u64)>>,
}

/// Blocks of one Yjs client with consecutive clocks.
struct Section {
    from: u64,
    to: u64,
    count: u64,
    blocks: Vec<u8>,
    text: Option<Text>,
}

/// A Yjs client's last block in the merged update, if that block is text. The block is kept open, because the client's
/// next block may continue the same text.
struct Text {
    head: Vec<u8>,
    right: Option<Id>,
    text: String,
}

impl Open {
    fn can_append_without_clock_gap(&self, next: &Read) -> bool {
        let Some(first) = next.blocks.first() else { return true };
        self.sections.get(&first.client).is_none_or(|section| section.to == first.clock)
    }

    fn add(&mut self, update: &Bytes, read: &Read) {
        if self.count == 0 {
            self.first = update.clone();
        }
        self.count += 1;
        self.bytes += update.len();
        self.types += read.types;
        for block in &read.blocks {
            self.sections.entry(block.client).or_insert_with(|| Section::at(block.clock)).add(update, block);
        }
        for (client, from, to) in &read.deleted {
            self.deleted.entry(*client).or_default().push((*from, *to));
        }
    }

    fn close(self) -> Option<Gathered> {
        let update = match self.count {
            0 => return None,
            1 => self.first,
            _ => encode(self.sections, self.deleted, self.bytes),
        };
        Some(Gathered { update, count: self.count })
    }
}

impl Section {
    fn at(clock: u64) -> Section {
        Section { from: clock, to: clock, count: 0, blocks: Vec::new(), text: None }
    }

    fn add(&mut self, update: &[u8], block: &Block) {
        let typed = structure::header_and_text_of_string_block(update, block);
        let last = Id { client: block.client, clock: self.to.wrapping_sub(1) };
        self.to = block.clock + block.len;
        match (&mut self.text, typed, block.place) {
            (Some(open), Some((_, more)), Place::Beside { left: Some(left), right })
                if left == last && right == open.right =>
            {
                open.text.push_str(more);
            }
            (_, Some((head, text)), place) => {
                self.flush_pending_text_block();
                self.count += 1;
                let right = if let Place::Beside { right, .. } = place { right } else { None };
                self.text = Some(Text { head: head.to_vec(), right, text: text.to_owned() });
            }
            (_, None, _) => {
                self.flush_pending_text_block();
                self.count += 1;
                self.blocks.extend_from_slice(&update[block.bytes.0..block.bytes.1]);
            }
        }
    }

    fn flush_pending_text_block(&mut self) {
        let Some(Text { head, text, .. }) = self.text.take() else { return };
        self.blocks.extend(head);
        write_varint(&mut self.blocks, text.len() as u64);
        self.blocks.extend(text.as_bytes());
    }
}

/// Encodes the merged update, highest client id first, as Yjs does.
fn encode(
    sections: BTreeMap<YjsClient, Section>,
    deleted: BTreeMap<YjsClient, Vec<(u64, u64)>>,
    most_bytes: usize,
) -> Bytes {
    let mut update = Vec::with_capacity(most_bytes);
    write_varint(&mut update, sections.len() as u64);
    for (client, mut section) in sections.into_iter().rev() {
        section.flush_pending_text_block();
        for number in [section.count, client.0, section.from] {
            write_varint(&mut update, number);
        }
        update.extend(section.blocks);
    }
    write_varint(&mut update, deleted.len() as u64);
    for (client, mut ranges) in deleted.into_iter().rev() {
        join(&mut ranges);
        write_varint(&mut update, client.0);
        write_varint(&mut update, ranges.len() as u64);
        for (from, to) in ranges {
            write_varint(&mut update, from);
            write_varint(&mut update, to - from);
        }
    }
    debug_assert!(update.len() <= most_bytes, "what is gathered is not longer than its parts");
    update.into()
}

/// Sorts the ranges and merges adjacent or overlapping ranges.
pub(crate) fn join(ranges: &mut Vec<(u64, u64)>) {
    ranges.sort_unstable();
    ranges.dedup_by(|next, last| {
        let joins = next.0 <= last.1;
        if joins {
            last.1 = last.1.max(next.1);
        }
        joins
    });
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::{Edit, Replica, admit};

    const ROOT: &str = "text";
    const ENOUGH: usize = 20_000;

    /// Generates human-like edits. Positions are fractions of the text's length.
    fn edits() -> impl Strategy<Value = Vec<(usize, f64, u32, String)>> {
        prop::collection::vec((0..2_usize, 0.0..=1.0, 0..3_u32, "[a-zä😀]{0,3}"), 1..30)
    }

    fn apply<'a>(replica: &mut Replica, updates: impl IntoIterator<Item = &'a Bytes>) {
        for update in updates {
            replica.apply(update).expect("an update");
        }
    }

    fn edit(replica: &mut Replica, at: f64, delete: u32, insert: String) -> Bytes {
        let text: Vec<u16> = replica.text(ROOT).encode_utf16().collect();
        let length = text.len() as u32;
        let at = (f64::from(length) * at) as u32;
        // Avoid edits that split a surrogate pair. Such edits are outside the scope of this test.
        let is_whole = |at: u32| text.get(at as usize).is_none_or(|unit| !(0xdc00..0xe000).contains(unit));
        let at = if is_whole(at) { at } else { length };
        let delete = (0..=delete.min(length - at)).rev().find(|delete| is_whole(at + delete)).unwrap_or(0);
        replica.edit(ROOT, &[Edit { at, delete, insert }]).expect("it fits")
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]

        #[test]
        fn merged_updates_are_equivalent_to_the_originals(edits in edits(), max_bytes in 30..2_000_usize) {
            // Two writers type concurrently. They exchange their updates just before each edit of the second writer.
            let mut writers = [Replica::new(YjsClient(7)), Replica::new(YjsClient(300))];
            let mut log: Vec<Bytes> = Vec::new();
            let mut heard = [0, 0];
            for (writer, at, delete, insert) in edits {
                if writer == 1 {
                    for (replica, heard) in writers.iter_mut().zip(&mut heard) {
                        apply(replica, &log[*heard..]);
                        *heard = log.len();
                    }
                }
                log.push(edit(&mut writers[writer], at, delete, insert));
            }
            let gathered = gather(&log, max_bytes);
            prop_assert_eq!(gathered.iter().map(|one| one.count).sum::<usize>(), log.len());
            let [mut apart, mut together] = [Replica::new(YjsClient(1)), Replica::new(YjsClient(1))];
            apply(&mut apart, &log);
            for Gathered { update, count } in gathered {
                admit(&update).expect("it may be stored");
                prop_assert!(count == 1 || update.len() <= max_bytes);
                apply(&mut together, [&update]);
                prop_assert!(!together.has_updates_awaiting_dependencies());
            }
            prop_assert_eq!((together.text(ROOT), together.clocks()), (apart.text(ROOT), apart.clocks()));
            let all = Default::default();
            prop_assert_eq!(together.diff(&all).unwrap(), apart.diff(&all).unwrap());
        }
    }

    #[test]
    fn consecutive_keystrokes_merge_into_one_block() {
        let mut replica = Replica::new(YjsClient(7));
        let typed: Vec<Bytes> = (0..200).map(|at| replica.insert(ROOT, at, "x").unwrap()).collect();
        let gathered = gather(&typed, ENOUGH);
        let [Gathered { update, count: 200 }] = &gathered[..] else { panic!("{gathered:?}") };
        assert!(update.len() < 220, "{} bytes", update.len());
    }

    #[test]
    fn non_consecutive_or_malformed_updates_are_not_merged() {
        let mut replica = Replica::new(YjsClient(7));
        let [first, second, third] = [0, 1, 2].map(|at| replica.insert(ROOT, at, "x").unwrap());
        let counts = |updates: &[&Bytes]| {
            let updates: Vec<Bytes> = updates.iter().copied().cloned().collect();
            gather(&updates, ENOUGH).into_iter().map(|one| one.count).collect::<Vec<_>>()
        };
        let garbage = Bytes::from_static(b"no update");
        assert_eq!(counts(&[&first, &third]), [1, 1], "a gap");
        assert_eq!(counts(&[&first, &second, &second]), [2, 1], "said twice");
        assert_eq!(counts(&[&first, &garbage, &second, &third]), [1, 1, 2]);
        assert!(counts(&[]).is_empty());
    }
}
