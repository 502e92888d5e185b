//! Reads and edits random documents, whose text is full of Markdown's own characters and whose marks overlap.

use yrs::XmlTextPrelim;

use super::*;
use crate::author::Random;

const PIECES: [&str; 40] = [
    "a", "b", "word", "é", "你", "。", "🌍", "1", "1.", "2)", " ", " ", " ", "  ", "\t", "\u{a0}", "*", "_", "~", "`",
    "#", "-", "+", "=", ">", "<", "[", "]", "(", ")", "!", "\\", "&", "amp;", "|", ":", "\"", "<b>", "[ ] ", "---",
];
const ADDRESSES: [&str; 5] = ["/a", "https://a.test/(b", "a b&amp;<c>\\", "", "javascript:x"];

fn pick<'a>(random: &mut Random, choices: &[&'a str]) -> &'a str {
    choices[random.below(choices.len() as u32) as usize]
}

fn words(random: &mut Random) -> String {
    (0..1 + random.below(3)).map(|_| pick(random, &PIECES)).collect()
}

fn marks(random: &mut Random) -> Attrs {
    if random.below(8) == 0 {
        return mark("code", json!({}));
    }
    let plain = ["bold", "italic", "strike", "underline"].into_iter().filter(|_| random.below(3) == 0);
    let mut marks: Attrs = plain.flat_map(|name| mark(name, json!({}))).collect();
    if random.below(4) == 0 {
        marks.extend(mark(
            "link",
            json!({"href": pick(random, &ADDRESSES), "title": pick(random, &["", "", "a \"b\""])}),
        ));
    }
    marks
}

fn fill(txn: &mut TransactionMut<'_>, node: &XmlElementRef, random: &mut Random, depth: u32) {
    let add = |txn: &mut TransactionMut<'_>, random: &mut Random, name: &str| {
        let child = node.push_back(txn, XmlElementPrelim::empty(name));
        fill(txn, &child, random, depth + 1);
    };
    match &**node.tag() {
        tag @ ("paragraph" | "heading") => {
            for line in 0..random.below(3) {
                if line > 0 && tag == "paragraph" {
                    add(txn, random, "hardBreak");
                }
                let text = node.push_back(txn, XmlTextPrelim::new(""));
                for _ in 0..random.below(6) {
                    text.insert_with_attributes(txn, text.len(txn), &words(random), marks(random));
                }
            }
        }
        "codeBlock" => {
            let lines: Vec<String> = (0..random.below(3)).map(|_| words(random)).collect();
            node.push_back(txn, XmlTextPrelim::new(lines.join("\n")));
        }
        "bulletList" | "orderedList" => (0..1 + random.below(3)).for_each(|_| add(txn, random, "listItem")),
        tag @ ("listItem" | "blockquote") => {
            let first = if tag == "listItem" { "paragraph" } else { block_name(random, depth) };
            add(txn, random, first);
            for _ in 0..random.below(3) {
                let name = block_name(random, depth);
                add(txn, random, name);
            }
            // The parser ends an outer list after a quote that ends in an empty item, so that would be a reference.
            if tag == "blockquote" && depth > 0 {
                add(txn, random, "horizontalRule");
            }
        }
        _ => {}
    }
}

fn block_name(random: &mut Random, depth: u32) -> &'static str {
    let names = [
        "paragraph",
        "paragraph",
        "paragraph",
        "heading",
        "codeBlock",
        "horizontalRule",
        "blockquote",
        "bulletList",
        "orderedList",
    ];
    pick(random, if depth < 4 { &names } else { &names[..6] })
}

fn random_notes(random: &mut Random) -> Notes {
    let mut notes = Notes::default();
    notes.change(|txn, root| {
        for _ in 0..1 + random.below(4) {
            let block = root.push_back(txn, XmlElementPrelim::empty(block_name(random, 0)));
            fill(txn, &block, random, 0);
        }
    });
    notes
}

/// Checks the starter kit's rules, and lists the characters other than spaces with the marks that Markdown has.
fn checked_content(node: &Value, found: &mut Vec<(char, Vec<String>)>) {
    let children = node["children"].as_array().or(node.as_array()).map_or(&[][..], Vec::as_slice);
    match node["name"].as_str() {
        Some("listItem") => assert_eq!(children[0]["name"], "paragraph"),
        Some("blockquote" | "bulletList" | "orderedList") => assert!(!children.is_empty()),
        _ => {}
    }
    children.iter().for_each(|child| checked_content(child, found));
    for run in node["delta"].as_array().into_iter().flatten() {
        let mut marks = run["attributes"].as_object().cloned().unwrap_or_default();
        assert!(!marks.contains_key("code") || marks.len() == 1, "{run}");
        marks.retain(|name, mark| name != "underline" && mark["href"] != "javascript:x");
        let marks = marks.iter().map(|(name, mark)| format!("{name}{}", mark["href"].as_str().unwrap_or_default()));
        let (marks, characters) = (marks.collect::<Vec<_>>(), run["insert"].as_str().unwrap().chars());
        found.extend(
            characters.filter(|character| !character.is_whitespace()).map(|character| (character, marks.clone())),
        );
    }
}

fn content(notes: &Notes) -> Vec<(char, Vec<String>)> {
    let (tree, mut found) = (notes.loaded().json("/$tree/default").unwrap(), Vec::new());
    checked_content(&tree.unwrap_or_default(), &mut found);
    found
}

/// The seeds are fixed. `PROPTEST_CASES` sets their number.
fn seeds() -> std::ops::Range<u64> {
    0..std::env::var("PROPTEST_CASES").map_or(64, |cases| cases.parse().unwrap())
}

#[test]
fn markdown_has_all_content_and_writing_it_back_changes_nothing() {
    for seed in seeds() {
        let mut notes = random_notes(&mut Random::new(seed));
        let markdown = notes.markdown();
        assert!(!markdown.contains("(node:"), "seed {seed}: {markdown}\n{}", notes.xml());
        assert_eq!(content(&Notes::of(&markdown)), content(&notes), "seed {seed}: {markdown}");
        assert_eq!(notes.edit(Place::ReplaceAll, &markdown), Ok(false), "seed {seed}");
        for Block { id, markdown } in notes.blocks() {
            assert_eq!(notes.edit(Place::Replace(id), &markdown), Ok(false), "seed {seed}");
        }
    }
}

#[test]
fn replacing_a_document_by_another_gives_its_markdown() {
    for seed in seeds() {
        let random = &mut Random::new(seed);
        let mut notes = random_notes(random);
        for _ in 0..3 {
            let other = random_notes(random);
            notes.edit(Place::ReplaceAll, &other.markdown()).unwrap();
            assert_eq!(notes.markdown(), other.markdown(), "seed {seed}");
            assert_eq!(content(&notes), content(&other), "seed {seed}");
        }
    }
}
