//! Finds passages, names and search terms in text, without a model.

use std::collections::{BTreeSet, HashSet};
use std::sync::LazyLock;

/// A passage is about one paragraph, so that several fit into a prompt.
const MAX_PASSAGE_BYTES: usize = 1_000;
const MAX_NAME_BYTES: usize = 80;
const MAX_NAMES_IN_PASSAGE: usize = 16;
const MAX_TERMS: usize = 256;

/// English words that say nothing about a topic.
static STOP_WORDS: LazyLock<HashSet<&str>> = LazyLock::new(|| {
    let words = "a about after all also am an and any are as at be been before but by can could d did do does for from \
        had has have he her here hers him his how i if in into is it its ll m me my no not of on or our re s she \
        should so some t than that the their them then there these they this those to us ve was we were what when \
        where which who whom whose why will with would yes you your";
    words.split(' ').collect()
});

/// Splits a text at its empty lines, and a long paragraph at the ends of sentences or lines.
pub fn passages(text: &str) -> Vec<String> {
    let lines: Vec<&str> = text.lines().collect();
    let mut passages = Vec::new();
    for paragraph in lines.split(|line| line.trim().is_empty()).map(|lines| lines.join("\n")) {
        let mut rest = paragraph.trim();
        while !rest.is_empty() {
            let most = &rest[..rest.floor_char_boundary(MAX_PASSAGE_BYTES)];
            let after = |mark: &str| most.rfind(mark).map(|start| start + mark.len());
            let end = [". ", ".\n", "。", "\n", " "].into_iter().filter_map(after).find(|end| *end > most.len() / 2);
            let (passage, later) = rest.split_at(end.filter(|_| most.len() < rest.len()).unwrap_or(most.len()));
            passages.push(passage.trim_end().to_owned());
            rest = later.trim_start();
        }
    }
    passages
}

/// Returns the start of a passage, as its name.
pub fn title(passage: &str) -> &str {
    passage[..passage.floor_char_boundary(MAX_NAME_BYTES)].lines().next().unwrap_or_default()
}

/// Returns the runs of capitalized words, each once.
pub fn names(passage: &str) -> Vec<String> {
    let is_plain = |word: &&str| !word.starts_with(char::is_uppercase) || is_stop_word(&word.to_lowercase());
    let mut names = Vec::new();
    for clause in passage.split(|letter: char| is_separator(letter) && !matches!(letter, ' ' | '-')) {
        let words: Vec<&str> = clause.split_whitespace().collect();
        for name in words.split(is_plain).map(|run| run.join(" ")) {
            if (2..=MAX_NAME_BYTES).contains(&name.len()) && !names.contains(&name) {
                names.push(name);
            }
        }
    }
    names.truncate(MAX_NAMES_IN_PASSAGE);
    names
}

/// Returns the names in the values of a table's row, whose lines have the form `column: value`.
pub fn names_in_row(passage: &str) -> Vec<String> {
    let values = passage.lines().map(|line| line.split_once(": ").map_or(line, |(_, value)| value));
    names(&Vec::from_iter(values).join("\n"))
}

/// Returns an FTS5 query for any word of a question. Stop words count only if there are no others.
pub fn any_word(question: &str, terms: fn(&str) -> Vec<String>) -> String {
    let (common, telling): (BTreeSet<String>, BTreeSet<String>) =
        terms(question).into_iter().partition(|word| is_stop_word(word));
    crate::words::any_of(if telling.is_empty() { common } else { telling }.into_iter().take(MAX_TERMS))
}

/// Returns the terms for an index of [`spaced`] texts.
pub fn spaced_terms(question: &str) -> Vec<String> {
    spaced(&question.to_lowercase()).split(is_separator).filter(|word| !word.is_empty()).map(String::from).collect()
}

/// Makes each Chinese and Japanese character a word, as the index does before feature level 4.
pub fn spaced(text: &str) -> String {
    let mut spaced = String::with_capacity(text.len());
    for letter in text.chars() {
        match letter {
            '\u{3040}'..='\u{30ff}' | '\u{3400}'..='\u{9fff}' => spaced.extend([' ', letter, ' ']),
            _ => spaced.push(letter),
        }
    }
    spaced
}

/// Combining accents belong to their word.
fn is_separator(letter: char) -> bool {
    !letter.is_alphanumeric() && !('\u{300}'..='\u{36f}').contains(&letter)
}

fn is_stop_word(word: &str) -> bool {
    STOP_WORDS.contains(word)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn passages_are_bounded_and_lose_only_white_space() {
        assert_eq!(passages("one\r\ntwo\r\n \r\nthree"), ["one\ntwo", "three"]);
        for text in ["A short sentence. ".repeat(200), "語".repeat(2_000)] {
            let passages = passages(&text);
            assert!(passages.iter().all(|passage| passage.len() <= MAX_PASSAGE_BYTES));
            assert_eq!(passages.concat().replace(' ', ""), text.replace(' ', ""));
        }
    }

    #[test]
    fn names_are_runs_of_capitalized_words() {
        assert_eq!(names("When I met Zoë Day-Lee's son in Oslo, Oslo was dark."), ["Zoë Day-Lee", "Oslo"]);
    }
}
