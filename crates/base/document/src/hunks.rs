//! Computes the differences (hunks) between two sequences.
//!
//! The caller represents each element as a number, and gives equal elements the same number. The search has a step
//! limit, so the diff is short but not always minimal. A region with too many differences is reported as one
//! replacement.

use std::collections::HashMap;
use std::ops::Range;

/// Maximum number of steps that the diff of two sequences may take. This many steps take about a tenth of a second.
const MAX_STEPS: usize = 1 << 26;
/// Maximum edit distance that Myers' algorithm searches. Its memory use grows with the square of this number.
const MAX_EDITS: usize = 1_000;

/// Lowest number that identifies an embed in the diff of a text. Characters are identified by their code points.
pub const FIRST_EMBEDDED: u32 = 0x11_0000;

/// A range of the old sequence and the range of the new sequence that replaces it. The sequences are equal between
/// hunks.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Hunk {
    pub old: Range<usize>,
    pub new: Range<usize>,
}

/// Diffs two sequences, and returns the hunks in order. Every hunk deletes or inserts at least one element.
pub fn hunks(old: &[u32], new: &[u32]) -> Vec<Hunk> {
    let mut found = Vec::new();
    compare(old, new, (0, 0), &mut found);
    found
}

/// Returns the differences between two texts, given as characters. `same` lists, in ascending order, pairs of an index
/// in `old` and an index in `new` that the diff must treat as unchanged.
///
/// Compares lines first, then words, then characters. Because lines come first, the diff leaves alone the text that a
/// person would consider unchanged. For the same reason, the cost for a long text depends on its number of lines.
pub fn text_hunks(old: &[u32], new: &[u32], same: Vec<(usize, usize)>) -> Vec<Hunk> {
    let by_words = |hunk| {
        refine(old, new, hunk, |before, next| {
            is_alphanumeric_code_point(before) != is_alphanumeric_code_point(next) || !is_alphanumeric_code_point(next)
        })
    };
    let by_lines = |_: &[u32], _: &[u32], gap: Hunk, found: &mut Vec<Hunk>| {
        let lines = refine(old, new, gap, |before, _| before == u32::from('\n'));
        let words = lines.into_iter().flat_map(by_words);
        found.extend(words.flat_map(|hunk| trimmed(old, new, hunk)));
    };
    let mut found = Vec::new();
    between(old, new, (0, 0), same, by_lines, &mut found);
    found
}

fn is_alphanumeric_code_point(character: u32) -> bool {
    char::from_u32(character).is_some_and(char::is_alphanumeric)
}

/// Splits the old and the new side of a hunk into tokens (lines or words) and diffs the tokens. `cuts(a, b)` must
/// return true if a token ends between the characters `a` and `b`.
fn refine(old: &[u32], new: &[u32], hunk: Hunk, cuts: impl Fn(u32, u32) -> bool) -> Vec<Hunk> {
    let mut names = HashMap::new();
    let (old, new) = (&old[..hunk.old.end], &new[..hunk.new.end]);
    let (old_ends, old_names) = pieces(old, hunk.old.start, &cuts, &mut names);
    let (new_ends, new_names) = pieces(new, hunk.new.start, &cuts, &mut names);
    let whole = |ends: &[usize], pieces: Range<usize>| ends[pieces.start]..ends[pieces.end];
    let found = hunks(&old_names, &new_names).into_iter();
    found.map(|hunk| Hunk { old: whole(&old_ends, hunk.old), new: whole(&new_ends, hunk.new) }).collect()
}

/// Splits `text` into tokens, starting at the index `from`. Returns the indexes of the token boundaries, of which
/// `from` is the first, and an id for each token. Equal tokens get the same id.
fn pieces<'a>(
    text: &'a [u32],
    from: usize,
    cuts: impl Fn(u32, u32) -> bool,
    names: &mut HashMap<&'a [u32], u32>,
) -> (Vec<usize>, Vec<u32>) {
    let (mut ends, mut named, mut begin) = (vec![from], Vec::new(), from);
    for end in from + 1..=text.len() {
        if end == text.len() || cuts(text[end - 1], text[end]) {
            let next = names.len() as u32;
            named.push(*names.entry(&text[begin..end]).or_insert(next));
            ends.push(end);
            begin = end;
        }
    }
    (ends, named)
}

/// Removes the common prefix and suffix from a hunk. Returns `None` if nothing remains.
fn trimmed(old: &[u32], new: &[u32], hunk: Hunk) -> Option<Hunk> {
    let (prefix, suffix) = common_prefix_and_suffix_lengths(&old[hunk.old.clone()], &new[hunk.new.clone()]);
    let Hunk { old, new } = hunk;
    let hunk = Hunk { old: old.start + prefix..old.end - suffix, new: new.start + prefix..new.end - suffix };
    (!hunk.old.is_empty() || !hunk.new.is_empty()).then_some(hunk)
}

fn common_prefix_and_suffix_lengths(old: &[u32], new: &[u32]) -> (usize, usize) {
    let prefix = old.iter().zip(new).take_while(|(one, other)| one == other).count();
    let rest = old[prefix..].iter().rev().zip(new[prefix..].iter().rev());
    (prefix, rest.take_while(|(one, other)| one == other).count())
}

fn compare(old: &[u32], new: &[u32], at: (usize, usize), found: &mut Vec<Hunk>) {
    let whole = Hunk { old: 0..old.len(), new: 0..new.len() };
    let Some(Hunk { old: left, new: right }) = trimmed(old, new, whole) else { return };
    let (old, new) = (&old[left.clone()], &new[right.clone()]);
    let at = (at.0 + left.start, at.1 + right.start);
    match follow(old, new) {
        Some(pairs) => between(old, new, at, pairs, |_, _, hunk, found| found.push(hunk), found),
        None => {
            let follow_or_replace = |old: &[u32], new: &[u32], hunk: Hunk, found: &mut Vec<Hunk>| {
                let pairs = follow(old, new).unwrap_or_default();
                between(old, new, (hunk.old.start, hunk.new.start), pairs, |_, _, hunk, found| found.push(hunk), found);
            };
            between(old, new, at, anchors(old, new), follow_or_replace, found);
        }
    }
}

/// Calls `gap`, in order, for each unmatched stretch of `old` and `new`. `pairs` lists the indexes at which an element
/// of `old` matches an element of `new`.
fn between(
    old: &[u32],
    new: &[u32],
    at: (usize, usize),
    pairs: Vec<(usize, usize)>,
    gap: impl Fn(&[u32], &[u32], Hunk, &mut Vec<Hunk>),
    found: &mut Vec<Hunk>,
) {
    let (mut left, mut right) = (0, 0);
    for (one, other) in pairs.into_iter().chain([(old.len(), new.len())]) {
        if left < one || right < other {
            let hunk = Hunk { old: at.0 + left..at.0 + one, new: at.1 + right..at.1 + other };
            gap(&old[left..one], &new[right..other], hunk, found);
        }
        (left, right) = (one + 1, other + 1);
    }
}

/// Runs Myers' diff algorithm and returns the matched index pairs, or `None` if the edit distance is too large.
fn follow(old: &[u32], new: &[u32]) -> Option<Vec<(usize, usize)>> {
    if old.is_empty() || new.is_empty() {
        return Some(Vec::new());
    }
    let most = MAX_EDITS.min(MAX_STEPS / (old.len() + new.len())).min(old.len() + new.len());
    // `reach` holds the furthest index in `old` reached on each diagonal of Myers' edit graph. Diagonal numbers can be
    // negative, so diagonal k is stored at `reach[middle + k]`.
    let middle = most + 1;
    let mut reach = vec![0_usize; 2 * middle + 1];
    let mut trace: Vec<Vec<usize>> = Vec::new();
    for edits in 0..=most {
        for diagonal in (middle - edits..=middle + edits).step_by(2) {
            let down =
                diagonal == middle - edits || (diagonal != middle + edits && reach[diagonal - 1] < reach[diagonal + 1]);
            let mut left = if down { reach[diagonal + 1] } else { reach[diagonal - 1] + 1 };
            let mut right = left + middle - diagonal;
            while left < old.len() && right < new.len() && old[left] == new[right] {
                (left, right) = (left + 1, right + 1);
            }
            reach[diagonal] = left;
            if left >= old.len() && right >= new.len() {
                return Some(backtrack_matched_index_pairs(old, new, &trace, middle));
            }
        }
        trace.push(reach[middle - edits..=middle + edits].to_vec());
    }
    None
}

fn backtrack_matched_index_pairs(old: &[u32], new: &[u32], trace: &[Vec<usize>], middle: usize) -> Vec<(usize, usize)> {
    let (mut left, mut right) = (old.len(), new.len());
    let mut pairs = Vec::new();
    for (edits, reach) in trace.iter().enumerate().rev() {
        // `reach` holds, for each diagonal of Myers' edit graph, the furthest index in `old` after `edits` edits. The
        // current position took `edits + 1` edits. Find the neighbouring diagonal from which the last of these edits
        // started.
        let known = |diagonal: usize| {
            let index = (diagonal + edits).checked_sub(middle)?;
            reach.get(index).copied().filter(|_| index % 2 == 0)
        };
        let diagonal = left + middle - right;
        let (below, above) = (known(diagonal + 1), known(diagonal - 1));
        let down = match (above, below) {
            (None, _) => true,
            (Some(above), Some(below)) => above < below,
            (Some(_), None) => false,
        };
        let from = if down { below } else { above }.unwrap_or_default();
        let begin = if down { from } else { from + 1 };
        while left > begin {
            (left, right) = (left - 1, right - 1);
            pairs.push((left, right));
        }
        if down { right -= 1 } else { left -= 1 }
    }
    while left > 0 && right > 0 {
        (left, right) = (left - 1, right - 1);
        pairs.push((left, right));
    }
    pairs.reverse();
    pairs
}

/// Returns the longest common subsequence of the elements that occur exactly once in each sequence, as in patience
/// diff.
fn anchors(old: &[u32], new: &[u32]) -> Vec<(usize, usize)> {
    let once = |sequence: &[u32]| {
        let mut places: HashMap<u32, Option<usize>> = HashMap::new();
        for (at, element) in sequence.iter().enumerate() {
            places.entry(*element).and_modify(|place| *place = None).or_insert(Some(at));
        }
        places
    };
    let (in_old, in_new) = (once(old), once(new));
    let pairs: Vec<(usize, usize)> = old
        .iter()
        .enumerate()
        .filter(|(_, element)| in_old.get(element).is_some_and(Option::is_some))
        .filter_map(|(at, element)| Some((at, (*in_new.get(element)?)?)))
        .collect();
    // Find the longest subsequence of `pairs` whose indexes in `new` ascend (patience sorting). Of all subsequences of
    // length `n + 1` found so far, take the one that ends at the lowest index in `new`: `lasts[n]` points to its last
    // pair. `before` holds each pair's predecessor in its subsequence.
    let (mut lasts, mut before): (Vec<usize>, Vec<Option<usize>>) = (Vec::new(), Vec::new());
    for (index, (_, place)) in pairs.iter().enumerate() {
        let length = lasts.partition_point(|last| pairs[*last].1 < *place);
        before.push(length.checked_sub(1).map(|shorter| lasts[shorter]));
        match lasts.get_mut(length) {
            Some(last) => *last = index,
            None => lasts.push(index),
        }
    }
    let mut run: Vec<_> = std::iter::successors(lasts.last().copied(), |at| before[*at]).map(|at| pairs[at]).collect();
    run.reverse();
    run
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    fn rebuilt(old: &[u32], new: &[u32], hunks: &[Hunk]) -> Vec<u32> {
        let (mut result, mut at) = (Vec::new(), 0);
        for hunk in hunks {
            assert!(!hunk.old.is_empty() || !hunk.new.is_empty());
            result.extend(&old[at..hunk.old.start]);
            assert_eq!(result.len(), hunk.new.start, "{hunk:?}");
            result.extend(&new[hunk.new.clone()]);
            at = hunk.old.end;
        }
        result.extend(&old[at..]);
        result
    }

    fn changed(hunks: &[Hunk]) -> usize {
        hunks.iter().map(|hunk| hunk.old.len() + hunk.new.len()).sum()
    }

    /// Returns the length of the longest common subsequence, computed by dynamic programming.
    fn common(old: &[u32], new: &[u32]) -> usize {
        let mut row = vec![0; new.len() + 1];
        for one in old {
            let mut corner = 0;
            for (at, other) in new.iter().enumerate() {
                let above = row[at + 1];
                row[at + 1] = if one == other { corner + 1 } else { above.max(row[at]) };
                corner = above;
            }
        }
        row[new.len()]
    }

    proptest! {
        #[test]
        fn hunks_are_minimal_and_turn_old_into_new(old in vec(0..4_u32, 0..24), new in vec(0..4_u32, 0..24)) {
            let hunks = hunks(&old, &new);
            prop_assert_eq!(rebuilt(&old, &new, &hunks), new.clone());
            prop_assert_eq!(changed(&hunks), old.len() + new.len() - 2 * common(&old, &new));
        }

        #[test]
        fn text_hunks_turn_the_old_text_into_the_new(old in "[ab \n,é🌍]{0,40}", new in "[ab \n,é🌍]{0,40}") {
            let [old, new] = [old, new].map(|text| text.chars().map(u32::from).collect::<Vec<_>>());
            prop_assert_eq!(rebuilt(&old, &new, &text_hunks(&old, &new, Vec::new())), new.clone());
            // Diff again, and declare some of the characters that both texts share as unchanged (`same`). No hunk may
            // touch these characters, even if another diff is possible.
            let same: Vec<_> = anchors(&old, &new).into_iter().step_by(2).collect();
            let hunks = text_hunks(&old, &new, same.clone());
            prop_assert_eq!(rebuilt(&old, &new, &hunks), new);
            prop_assert!(same.iter().all(|(at, _)| hunks.iter().all(|hunk| !hunk.old.contains(at))));
        }

        #[test]
        fn patience_diff_anchors_pair_equal_elements_in_ascending_order(old in vec(0..30_u32, 0..20), new in vec(0..30_u32, 0..20)) {
            let pairs = anchors(&old, &new);
            prop_assert!(pairs.iter().all(|(one, other)| old[*one] == new[*other]));
            prop_assert!(pairs.windows(2).all(|pair| pair[0].0 < pair[1].0 && pair[0].1 < pair[1].1));
        }
    }

    #[test]
    fn diff_beyond_the_maximum_edit_distance_still_keeps_unchanged_elements_that_occur_once() {
        // Replace every second element of 8,000, so that the edit distance exceeds `MAX_EDITS`.
        let old: Vec<u32> = (0..8_000).collect();
        let new: Vec<u32> = old.iter().map(|element| element + element % 2 * 10_000).collect();
        let hunks = hunks(&old, &new);
        assert_eq!(rebuilt(&old, &new, &hunks), new);
        assert_eq!(changed(&hunks), 8_000);
        let other = vec![1; 8_000];
        assert_eq!(rebuilt(&old, &other, &super::hunks(&old, &other)), other);
    }

    #[test]
    fn text_diff_covers_only_the_changed_characters() {
        let [old, new] = ["the colour of\nmoney", "the color of\nmoney!"]
            .map(|text| text.chars().map(u32::from).collect::<Vec<_>>());
        let expected = [Hunk { old: 8..9, new: 8..8 }, Hunk { old: 19..19, new: 18..19 }];
        assert_eq!(text_hunks(&old, &new, Vec::new()), expected);
    }
}
