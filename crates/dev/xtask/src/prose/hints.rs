//! Computes two statistics about the wording in the repository: doc comments that open with a question word, and uses
//! of project jargon. They are only hints and never fail a check.

use std::collections::BTreeMap;

use super::Source;

/// Words that should not open a doc comment. A doc comment should begin with a verb or a noun.
const QUESTION_WORDS: [&str; 6] = ["What", "Who", "Where", "How", "Of", "As"];

/// Jargon that this project once used. Each row has the forms of one such word, and the standard term to use instead.
const HOUSE_WORDS: [(&[&str], &str); 17] = [
    (&["lap", "laps"], "segment"),
    (&["written over"], "recycled"),
    (&["become tables", "becomes tables", "became tables"], "be flushed"),
    (&["young tables"], "L0 files"),
    (&["held up"], "write stall"),
    (&["log that all hold"], "fully replicated entries"),
    (&["end of a life", "end of its life"], "expiry"),
    (&["give back", "gives back", "gave back", "given back", "giving back"], "nack"),
    (&["bury", "buries", "buried", "burial"], "dead-letter"),
    (&["death", "deaths"], "dead-lettering"),
    (&["story", "stories"], "delivery history"),
    (&["noise"], "incompressible payload"),
    (&["spot", "spots", "seat", "seats"], "position"),
    (&["kept outcome", "kept outcomes"], "stored result"),
    (&["judge", "judges", "judged"], "checker"),
    (&["errand", "errands"], "rare operation"),
    (&["fate", "fates"], "action"),
];

/// Returns two lines of statistics: one on doc comments that open with a question word, and one on project jargon.
pub fn hints(sources: &[Source]) -> [String; 2] {
    [report_question_word_percentage(sources), jargon_summary_line(sources)]
}

fn report_question_word_percentage(sources: &[Source]) -> String {
    let comments: Vec<_> = sources.iter().flat_map(Source::passages).filter(|found| found.is_doc_comment).collect();
    let first_words = comments.iter().filter_map(|comment| comment.text.split([' ', ',', ':']).next());
    let questions = first_words.filter(|word| QUESTION_WORDS.contains(word)).count();
    let share = 100.0 * questions as f64 / comments.len().max(1) as f64;
    format!("{share:.1}% of {} doc comments begin with a question word; under 2% is normal", comments.len())
}

/// Counts the remaining uses of project jargon. Searches whole files, so identifiers and string literals count too.
fn jargon_summary_line(sources: &[Source]) -> String {
    let mut found: BTreeMap<(&str, &str), usize> = BTreeMap::new();
    for source in sources.iter().filter(|source| source.path != file!()) {
        let words = words(&source.text);
        for (forms, term) in HOUSE_WORDS {
            let count: usize = forms.iter().map(|form| words.matches(&format!(" {form} ")).count()).sum();
            *found.entry((forms[0], term)).or_default() += count;
        }
    }
    found.retain(|_, count| *count > 0);
    let listed: Vec<_> = found.iter().map(|((word, term), count)| format!("{word} {count} (write: {term})")).collect();
    format!("house words that remain: {}", if listed.is_empty() { "none".to_owned() } else { listed.join(", ") })
}

/// Returns the words of `text` in lower case, with one space before and after each word. Splits `snake_case` and
/// `CamelCase` names into words.
fn words(text: &str) -> String {
    let (mut words, mut previous) = (String::from(" "), ' ');
    for letter in text.chars().chain([' ']) {
        let ends_word = !letter.is_alphanumeric() || (letter.is_uppercase() && previous.is_lowercase());
        if ends_word && !words.ends_with(' ') {
            words.push(' ');
        }
        words.extend(letter.is_alphanumeric().then(|| letter.to_ascii_lowercase()));
        previous = letter;
    }
    words
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn statistics_count_jargon_words_and_comments_that_open_with_a_question_word() {
        let text = "/// What overlaps.\nfn give_back() {}\n/// Asks.\nstruct LapIndex;\n// How it is given back.";
        assert_eq!(
            hints(&[Source { path: "a.rs".to_owned(), text: text.to_owned() }]),
            [
                "50.0% of 2 doc comments begin with a question word; under 2% is normal",
                "house words that remain: give back 2 (write: nack), lap 1 (write: segment)",
            ]
        );
    }
}
