//! Detects changes of formats and embeds, which the string of a `Y.Text` does not show.

use std::collections::HashMap;

use serde_json::Value;

use crate::hunks::text_hunks;
use crate::view::rich::{ATTRIBUTES, DELTA, INSERT, TEXT, TYPE};

/// Stands for an embed among code points.
const EMBED: u32 = 0x11_0000;
/// Stands for the end of a text among code points.
const END: u32 = EMBED + 1;

/// True if the texts in two tree views differ by more than typing and deleting. Typed characters have the formats of a
/// neighbour, or of the characters that they replace.
pub fn differ(old: &Value, new: &Value) -> bool {
    let (old, new) = (runs(old), runs(new));
    if old.iter().chain(&new).all(|run| run.style == (None, None)) {
        return false;
    }
    let mut styles = HashMap::from([((None, None), 0)]);
    let (old, new) = (Letters::of(&old, &mut styles), Letters::of(&new, &mut styles));
    let (mut left, mut right) = (0, 0);
    for hunk in text_hunks(&old.codes, &new.codes, Vec::new()) {
        let kept_differ = old.styles[left..hunk.old.start] != new.styles[right..hunk.new.start];
        let has_embed = old.codes[hunk.old.clone()].contains(&EMBED) || new.codes[hunk.new.clone()].contains(&EMBED);
        let neighbours = [
            new.styles[..hunk.new.start].last(),
            new.styles.get(hunk.new.end),
            old.styles[hunk.old.clone()].first(),
            Some(&0),
        ];
        let is_typed = |style| new.styles[hunk.new.clone()].iter().all(|inserted| inserted == style);
        if kept_differ || has_embed || !neighbours.into_iter().flatten().any(is_typed) {
            return true;
        }
        (left, right) = (hunk.old.end, hunk.new.end);
    }
    old.styles[left..] != new.styles[right..]
}

/// The attributes of a run or of a whole text, and the value of an embed.
type Style<'a> = (Option<&'a Value>, Option<&'a Value>);

struct Run<'a> {
    /// `None` for the end of a text.
    insert: Option<&'a Value>,
    style: Style<'a>,
}

/// Returns the runs of all texts in a tree view, in order.
fn runs(tree: &Value) -> Vec<Run<'_>> {
    let (mut runs, mut pending) = (Vec::new(), vec![tree]);
    while let Some(value) = pending.pop() {
        match (value, &value[DELTA]) {
            (_, Value::Array(delta)) if value[TYPE] == TEXT => {
                for run in delta {
                    let embed = run.get(INSERT).filter(|insert| !insert.is_string());
                    runs.push(Run { insert: run.get(INSERT), style: (run.get(ATTRIBUTES), embed) });
                }
                runs.push(Run { insert: None, style: (value.get(ATTRIBUTES), None) });
            }
            (Value::Object(entries), _) => pending.extend(entries.values().rev()),
            (Value::Array(elements), _) => pending.extend(elements.iter().rev()),
            _ => {}
        }
    }
    runs
}

/// The code point of each character, and a number for its style.
#[derive(Default)]
struct Letters {
    codes: Vec<u32>,
    styles: Vec<u32>,
}

impl Letters {
    fn of<'a>(runs: &[Run<'a>], styles: &mut HashMap<Style<'a>, u32>) -> Letters {
        let mut letters = Letters::default();
        for run in runs {
            match run.insert {
                Some(Value::String(characters)) => letters.codes.extend(characters.chars().map(u32::from)),
                Some(_) => letters.codes.push(EMBED),
                None => letters.codes.push(END),
            }
            let next = styles.len() as u32;
            letters.styles.resize(letters.codes.len(), *styles.entry(run.style).or_insert(next));
        }
        letters
    }
}
