//! Draws sentences and names at random, to test whether a reader understands them without the code.

use std::collections::BTreeSet;
use std::path::Path;
use std::process::ExitCode;

use anyhow::{Context, Result, bail};

use super::{Source, sources};

const SENTENCES: usize = 75;
const NAMES: usize = 25;
/// Minimum number of words in a sampled sentence. Shorter sentences are almost always clear, so including them would
/// make the repository's prose look clearer than it is.
const MIN_SENTENCE_WORDS: usize = 4;

#[derive(Debug, Clone, PartialEq, Eq)]
struct Item {
    /// File and line.
    location: String,
    text: String,
    context: String,
}

/// Prints a random sample of sentences and names. The same `--seed N` and the same sources give the same sample.
pub fn run(root: &Path, arguments: &[String]) -> Result<ExitCode> {
    let seed = match arguments {
        [flag, seed] if flag == "--seed" => seed.parse().context("the seed must be a whole number")?,
        _ => bail!("usage: cargo xtask sample --seed N"),
    };
    let sources = sources(root)?;
    let sentences = draw(sources.iter().flat_map(sentences), SENTENCES, seed);
    let names = draw(sources.iter().flat_map(names), NAMES, seed);
    for (number, Item { location, text, context }) in (1..).zip(sentences.iter().chain(&names)) {
        println!("{number}. {text}\n    {location}  {context}");
    }
    Ok(ExitCode::SUCCESS)
}

fn sentences(source: &Source) -> Vec<Item> {
    let mut items = Vec::new();
    let passages = source.passages();
    let (mut previous, mut previous_line) = ("", 0);
    for passage in &passages {
        // In Markdown each sentence has its own line, so a paragraph consists of several passages.
        let continues_paragraph = source.path.ends_with(".md") && passage.line == previous_line + 1;
        if !continues_paragraph {
            previous = "";
        }
        previous_line = passage.line;
        for text in passage.text.split_inclusive(". ").map(str::trim) {
            // Show each sentence together with the previous one, because its pronouns may refer to that sentence.
            let before = std::mem::replace(&mut previous, text);
            let after = if before.is_empty() { String::new() } else { format!("\n    follows: {before}") };
            if text.split(' ').count() >= MIN_SENTENCE_WORDS {
                let location = format!("{}:{}", source.path, passage.line);
                items.push(Item { location, text: text.to_owned(), context: passage.context.clone() + &after });
            }
        }
    }
    items
}

/// Returns the names of functions, tests and types that have at least two words.
fn names(source: &Source) -> Vec<Item> {
    let declared = |(line, code): (usize, &str)| {
        let mut words = code.split_whitespace().skip_while(|word| word.starts_with("pub") || *word == "async");
        words.next().filter(|word| ["fn", "struct", "enum", "trait"].contains(word))?;
        let name = words.next()?.split(|letter: char| !letter.is_alphanumeric() && letter != '_').next()?;
        let is_compound = name.chars().skip(1).any(|letter| letter == '_' || letter.is_uppercase());
        let location = format!("{}:{line}", source.path);
        is_compound.then(|| Item { location, text: format!("`{name}`"), context: code.trim().to_owned() })
    };
    (1..).zip(source.text.lines()).filter(|_| source.path.ends_with(".rs")).filter_map(declared).collect()
}

/// Picks `count` random items with distinct texts. A text that occurs several times is no more likely than any other.
fn draw(items: impl Iterator<Item = Item>, count: usize, mut seed: u64) -> Vec<Item> {
    let mut seen = BTreeSet::new();
    let mut items: Vec<Item> = items.filter(|item| seen.insert(item.text.clone())).collect();
    let mut take = |_| {
        // Advance a linear congruential random number generator with Knuth's constants. Only the high bits of its
        // output are random enough to use.
        seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        let index = ((seed >> 33) as usize).checked_rem(items.len())?;
        Some(items.swap_remove(index))
    };
    (0..count).map_while(&mut take).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn texts(items: &[Item]) -> Vec<&str> {
        items.iter().map(|item| item.text.as_str()).collect()
    }

    #[test]
    fn short_sentences_and_one_word_names_are_left_out() {
        let text = "/// Adds one. Wraps at the limit.\npub async fn add_one() {}\nfn new() {}\nstruct RoomName;";
        let source = Source { path: "a.rs".to_owned(), text: text.to_owned() };
        assert_eq!(texts(&sentences(&source)), ["Wraps at the limit."]);
        assert_eq!(texts(&names(&source)), ["`add_one`", "`RoomName`"]);
    }

    #[test]
    fn markdown_sentence_is_shown_with_the_previous_sentence_of_its_paragraph() {
        let text = "# Rooms\nA room has a name.\nIt cannot be changed.\n\nA queue holds items.";
        let items = sentences(&Source { path: "a.md".to_owned(), text: text.to_owned() });
        let contexts: Vec<&str> = items.iter().map(|item| item.context.as_str()).collect();
        assert_eq!(contexts, ["# Rooms", "# Rooms\n    follows: A room has a name.", "# Rooms"]);
    }

    #[test]
    fn random_sample_depends_only_on_the_seed_and_has_no_duplicates() {
        let item =
            |number: u32| Item { location: String::new(), text: (number % 50).to_string(), context: String::new() };
        let drawn = |count, seed| draw((0..100).map(item), count, seed);
        assert_eq!(drawn(10, 1), drawn(10, 1));
        assert_ne!(drawn(10, 1), drawn(10, 2));
        assert_eq!(drawn(100, 1).len(), 50);
    }
}
