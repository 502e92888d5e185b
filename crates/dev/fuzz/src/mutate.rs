//! Mutates a fuzz input, which is a list of byte strings. A mutation changes bytes or numbers, splices in a piece of
//! another input, or reorders the byte strings.

use std::ops::Range;

use bytes::Bytes;

use crate::input::Input;
use crate::random::Random;

/// Limits on a mutated input: its number of parts, and the size of each part. The initial inputs, from which mutation
/// starts, may be larger.
const MAX_PARTS: usize = 48;
const MAX_PART_BYTES: usize = 32 << 10;

/// Numbers that are likely to break a parser. Most are limits of one byte or of the integer types in Yjs, yrs and
/// protobuf. The values from 2^27 to 2^31 once caused huge allocations when used as lengths.
const BOUNDARIES: [u64; 20] = [
    0,
    1,
    2,
    63,
    64,
    127,
    128,
    255,
    16_383,
    16_384,
    65_535,
    1 << 27,
    (1 << 31) - 2,
    (1 << 31) - 1,
    1 << 31,
    u32::MAX as u64,
    1 << 32,
    (1 << 53) - 1,
    1 << 53,
    u64::MAX,
];

/// Applies one to four mutations to `input`. Spliced bytes come from `other`.
pub fn mutate(input: &Input, other: &Input, random: &mut Random) -> Input {
    let mut parts = input.parts.clone();
    for _ in 0..1 + random.below(4) {
        if parts.is_empty() || (input.parts.len() > 1 && random.true_once_in_n_times(3)) {
            rearrange(&mut parts, other, random);
        } else {
            let at = random.below(parts.len());
            let donor = if other.parts.is_empty() { &parts[at] } else { random.one_of(&other.parts) };
            let mut bytes = parts[at].to_vec();
            change(&mut bytes, donor, random);
            bytes.truncate(MAX_PART_BYTES.max(input.parts.get(at).map_or(0, Bytes::len)));
            parts[at] = Bytes::from(bytes);
        }
    }
    Input { parts }
}

/// Removes, duplicates or swaps parts, or inserts a part of `other`.
fn rearrange(parts: &mut Vec<Bytes>, other: &Input, random: &mut Random) {
    let (one, two) = (random.below(parts.len()), random.below(parts.len()));
    match random.below(4) {
        0 if parts.len() > 1 => drop(parts.remove(one)),
        1 if parts.len() > 1 => parts.swap(one, two),
        2 if (1..MAX_PARTS).contains(&parts.len()) => parts.insert(two, parts[one].clone()),
        _ if parts.len() < MAX_PARTS && !other.parts.is_empty() => {
            parts.insert(one, random.one_of(&other.parts).clone());
        }
        _ => {}
    }
}

fn change(bytes: &mut Vec<u8>, donor: &[u8], random: &mut Random) {
    let at = random.below(bytes.len() + 1);
    let inside = random.below(bytes.len());
    match random.below(13) {
        0 if !bytes.is_empty() => bytes[inside] ^= 1 << random.below(8),
        1 if !bytes.is_empty() => bytes[inside] = random.byte(),
        // Write a byte below 12, because most numbers, type tags and lengths in a Yjs update are below 12.
        2 if !bytes.is_empty() => bytes[inside] = random.below(12) as u8,
        3 if !bytes.is_empty() => {
            bytes[inside] = if random.true_once_in_n_times(2) {
                bytes[inside].wrapping_add(1)
            } else {
                bytes[inside].wrapping_sub(1)
            };
        }
        4 => bytes.insert(at, random.below(12) as u8),
        5 if !bytes.is_empty() => drop(bytes.remove(inside)),
        6 => bytes.truncate(at),
        7 => drop(bytes.drain(range(bytes.len(), random))),
        8 => {
            let again = bytes[range(bytes.len(), random)].to_vec();
            bytes.splice(at..at, again);
        }
        // The next three mutations copy bytes from a second input, `donor`. The copied bytes are inserted, overwrite a
        // range, or replace the end of `bytes`.
        9 => drop(bytes.splice(at..at, donor[range(donor.len(), random)].to_vec())),
        10 => drop(bytes.splice(range(bytes.len(), random), donor[range(donor.len(), random)].to_vec())),
        11 => drop(bytes.splice(at.., donor[random.below(donor.len() + 1)..].to_vec())),
        _ => {
            let number = if random.true_once_in_n_times(3) {
                random.number() >> random.below(64)
            } else {
                random.pick(&BOUNDARIES)
            };
            let from = at.min(bytes.len());
            let length = bytes[from..].iter().take_while(|byte| **byte >= 0x80).count() + 1;
            let to = (from + length).min(bytes.len());
            let mut written = Vec::with_capacity(10);
            put_number(&mut written, number);
            bytes.splice(from..to, written);
        }
    }
}

/// Returns a random range within `0..len`, usually a short one.
fn range(len: usize, random: &mut Random) -> Range<usize> {
    let from = random.below(len + 1);
    let most = if random.true_once_in_n_times(4) { len - from } else { (len - from).min(16) };
    from..from + random.below(most + 1)
}

/// Appends `number` as a varint, as in Yjs and protobuf.
pub fn put_number(bytes: &mut Vec<u8>, mut number: u64) {
    while number >= 0x80 {
        bytes.push(number as u8 | 0x80);
        number >>= 7;
    }
    bytes.push(number as u8);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mutation_is_deterministic_for_a_seed() {
        let other = Input { parts: vec![Bytes::from_static(b"other"), Bytes::new()] };
        for parts in [vec![], vec![Bytes::new()], vec![Bytes::from_static(b"x"), Bytes::from(vec![9; 40])]] {
            let (input, mut changed) = (Input { parts }, 0);
            for seed in 0..2_000 {
                let once = mutate(&input, &other, &mut Random::new(seed));
                assert_eq!(once, mutate(&input, &other, &mut Random::new(seed)), "seed {seed}");
                changed += usize::from(once != input);
                mutate(&once, &Input::default(), &mut Random::new(seed));
            }
            assert!(changed > 1_000, "{changed}");
        }
    }
}
