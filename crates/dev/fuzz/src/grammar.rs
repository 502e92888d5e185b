//! Generates random Yjs updates that follow the encoding's grammar and refer to existing elements. Most of the updates
//! are valid, although no real editor would produce them.

use std::collections::BTreeMap;

use bytes::Bytes;

use crate::mutate::put_number;
use crate::random::Random;

const CLIENTS: [u64; 5] = [1, 2, 700_000, 5_000_000_000, (1 << 53) - 1];
const ROOTS: [&str; 4] = ["text", "map", "xml", ""];
const KEYS: [&str; 3] = ["a", "b", ""];
const JSON: [&str; 6] = ["null", "true", "-1.5e3", r#""x\"[""#, r#"{"image":[1,2,{"x":"y"}]}"#, "[[[]]]"];
const TEXTS: [&str; 5] = ["a", "hello", "日本é", "𝄞🙂", "\u{0}"];

/// Generator of Yjs updates. It remembers the elements that its earlier updates created, so that later updates can
/// refer to them.
#[derive(Debug, Default)]
pub struct World {
    clocks: BTreeMap<u64, u64>,
    types: Vec<(u64, u64)>,
}

impl World {
    /// Generates an update with blocks from up to two Yjs clients. The update may depend on any earlier update.
    pub fn update(&mut self, random: &mut Random) -> Bytes {
        let mut clients = vec![random.pick(&CLIENTS)];
        let second = random.pick(&CLIENTS);
        if random.true_once_in_n_times(4) && second != clients[0] {
            clients.push(second);
        }
        if random.true_once_in_n_times(12) {
            clients.clear();
        }
        let mut bytes = Vec::new();
        put_number(&mut bytes, clients.len() as u64);
        for client in clients {
            self.section(client, &mut bytes, random);
        }
        self.deletions(&mut bytes, random);
        Bytes::from(bytes)
    }

    fn section(&mut self, client: u64, bytes: &mut Vec<u8>, random: &mut Random) {
        let count = 1 + random.below(5);
        put_number(bytes, count as u64);
        put_number(bytes, client);
        let mut clock = self.clocks.get(&client).copied().unwrap_or_default();
        // Sometimes start at a lower clock, so that this update overlaps an earlier update of the same client.
        if random.true_once_in_n_times(40) {
            clock = clock.saturating_sub(1 + random.below(4) as u64);
        }
        put_number(bytes, clock);
        for _ in 0..count {
            clock += self.block((client, clock), bytes, random);
            let known = self.clocks.entry(client).or_default();
            *known = clock.max(*known);
        }
    }

    /// Writes one random Yjs block, and returns the number of clock values that it occupies.
    fn block(&mut self, at: (u64, u64), bytes: &mut Vec<u8>, random: &mut Random) -> u64 {
        if random.true_once_in_n_times(25) {
            bytes.push(0);
            return encode_and_return_random_length(bytes, random);
        }
        let kind = random.pick(&[1_u8, 3, 4, 4, 4, 4, 5, 6, 7, 7, 7, 8, 8, 8, 9]);
        self.place(kind, bytes, random);
        match kind {
            1 => return encode_and_return_random_length(bytes, random),
            3 => put_text(bytes, "\u{1}\u{2}"),
            4 => {
                let text = random.pick(&TEXTS);
                put_text(bytes, text);
                return text.encode_utf16().count() as u64;
            }
            5 => put_text(bytes, random.pick(&JSON)),
            6 => {
                put_text(bytes, "bold");
                put_text(bytes, random.pick(&["null", "true", r#""x""#]));
            }
            7 => {
                let nested = random.pick(&[0_u8, 1, 2, 3, 4, 6]);
                bytes.push(nested);
                if nested == 3 {
                    put_text(bytes, "p");
                }
                self.types.push(at);
            }
            8 => {
                let count = 1 + random.below(3);
                put_number(bytes, count as u64);
                (0..count).for_each(|_| write_random_value(bytes, 0, random));
                return count as u64;
            }
            _ => {
                put_text(bytes, "sub");
                bytes.extend([118, 0]);
            }
        }
        1
    }

    fn place(&self, kind: u8, bytes: &mut Vec<u8>, random: &mut Random) {
        let left = if random.true_once_in_n_times(3) { None } else { self.element(random) };
        let right = if random.true_once_in_n_times(2) { None } else { self.element(random) };
        if left.is_some() || right.is_some() {
            bytes.push(kind | u8::from(left.is_some()) << 7 | u8::from(right.is_some()) << 6);
            left.into_iter().chain(right).for_each(|id| append_yjs_id(bytes, id));
            return;
        }
        let keyed = random.true_once_in_n_times(2);
        bytes.push(kind | u8::from(keyed) << 5);
        match self.types.len() {
            0 => put_random_root_name(bytes, random),
            _ if random.true_once_in_n_times(3) => put_random_root_name(bytes, random),
            _ => {
                bytes.push(0);
                append_yjs_id(bytes, random.pick(&self.types));
            }
        }
        if keyed {
            put_text(bytes, random.pick(&KEYS));
        }
    }

    fn element(&self, random: &mut Random) -> Option<(u64, u64)> {
        if !self.types.is_empty() && random.true_once_in_n_times(4) {
            return Some(random.pick(&self.types));
        }
        let (client, clock) = self.clocks.iter().nth(random.below(self.clocks.len()))?;
        // Prefer recently inserted elements, because real typing mostly continues next to them.
        let back = if random.true_once_in_n_times(3) { random.below(*clock as usize) } else { random.below(3) } as u64;
        Some((*client, clock.checked_sub(1 + back)?))
    }

    fn deletions(&self, bytes: &mut Vec<u8>, random: &mut Random) {
        let of: Vec<(u64, u64)> = self.clocks.iter().map(|(client, clock)| (*client, *clock)).collect();
        let of: Vec<_> = of.into_iter().filter(|(_, clock)| *clock > 0 && random.true_once_in_n_times(4)).collect();
        put_number(bytes, of.len() as u64);
        for (client, clock) in of {
            let from = random.below(clock as usize) as u64;
            put_number(bytes, client);
            bytes.push(1);
            put_number(bytes, from);
            put_number(bytes, 1 + random.below((clock - from).min(6) as usize) as u64);
        }
    }
}

fn encode_and_return_random_length(bytes: &mut Vec<u8>, random: &mut Random) -> u64 {
    let length = 1 + random.below(5) as u64;
    put_number(bytes, length);
    length
}

fn append_yjs_id(bytes: &mut Vec<u8>, (client, clock): (u64, u64)) {
    put_number(bytes, client);
    put_number(bytes, clock);
}

fn put_random_root_name(bytes: &mut Vec<u8>, random: &mut Random) {
    bytes.push(1);
    put_text(bytes, random.pick(&ROOTS));
}

fn put_text(bytes: &mut Vec<u8>, text: &str) {
    put_number(bytes, text.len() as u64);
    bytes.extend(text.as_bytes());
}

/// Writes a random value of any type.
fn write_random_value(bytes: &mut Vec<u8>, depth: usize, random: &mut Random) {
    let kind = if depth < 3 { 116 + random.below(12) } else { 120 + random.below(8) } as u8;
    bytes.push(kind);
    match kind {
        125 => bytes.push(random.byte() & 0x7f),
        124 => bytes.extend([0x40, 0x49, 0x0f, 0xdb]),
        123 | 122 => bytes.extend(random.number().to_be_bytes()),
        119 => put_text(bytes, random.pick(&TEXTS)),
        118 => {
            let count = random.below(3);
            put_number(bytes, count as u64);
            for _ in 0..count {
                put_text(bytes, random.pick(&KEYS));
                write_random_value(bytes, depth + 1, random);
            }
        }
        117 => {
            let count = random.below(3);
            put_number(bytes, count as u64);
            (0..count).for_each(|_| write_random_value(bytes, depth + 1, random));
        }
        116 => put_text(bytes, "bytes"),
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn most_generated_updates_are_valid() {
        let (mut random, mut valid) = (Random::new(1), 0);
        for _ in 0..200 {
            let mut world = World::default();
            valid += (0..5).filter(|_| conclave_document::validate(&world.update(&mut random)).is_ok()).count();
        }
        assert!(valid > 900, "{valid} of 1,000");
    }
}
