//! Prepares text of any script for SQLite's full-text search. Indexes store the result, so it must not change.
//!
//! Where a script has no spaces, each letter is a token, and a search asks for pairs of neighbouring letters.

use unicode_normalization::UnicodeNormalization;
use unicode_normalization::char::is_combining_mark;

/// The option of an FTS5 table for the output of [`tokens`]. By default, the vowels of Hindi or Thai would end a word.
pub const TOKENIZER: &str = r#"tokenize = "porter unicode61 remove_diacritics 0 categories 'L* N* Co M*'""#;
/// A run of letters up to this length may be one word, whose exact occurrences should come first.
const MAX_WORD_LETTERS: usize = 12;
/// A run of Chinese characters of this length may contain words of one character.
const MIN_SENTENCE_LETTERS: usize = 4;

/// Returns the tokens of a text, with spaces between them.
pub fn tokens(text: &str) -> String {
    if text.is_ascii() { text.to_owned() } else { runs(text).concat().join(" ") }
}

/// Returns the words and phrases, any of which makes a match for the text.
pub fn terms(text: &str) -> Vec<String> {
    let mut terms = Vec::new();
    for run in runs(text) {
        if run.len() <= MAX_WORD_LETTERS {
            terms.push(run.join(" "));
        }
        if run.len() > 2 {
            terms.extend(run.windows(2).map(|pair| pair.join(" ")));
        }
        if run.len() >= MIN_SENTENCE_LETTERS {
            terms.extend(run.into_iter().filter(|letter| letter.starts_with(is_chinese)));
        }
    }
    terms
}

/// Returns an FTS5 query for any of the terms, in which no text is syntax.
pub fn any_of(terms: impl Iterator<Item = impl AsRef<str>>) -> String {
    Vec::from_iter(terms.map(|term| format!("\"{}\"", term.as_ref().replace(['"', '\0'], " ")))).join(" OR ")
}

/// Returns each word as a run of one token, and each stretch of a script without spaces as a run of its letters.
fn runs(text: &str) -> Vec<Vec<String>> {
    let mut runs: Vec<Vec<String>> = Vec::new();
    for word in text.split(|letter| !is_part_of_word(letter)) {
        let mut was_unspaced = None;
        for letter in folded(word) {
            let is_mark = is_combining_mark(letter);
            let is_unspaced = was_unspaced.filter(|_| is_mark).unwrap_or(is_unspaced(letter));
            let continues = was_unspaced.replace(is_unspaced) == Some(is_unspaced);
            match runs.last_mut().filter(|_| continues) {
                Some(run) if is_unspaced && !is_mark => run.push(letter.into()),
                Some(run) => run.last_mut().into_iter().for_each(|token| token.push(letter)),
                None => runs.push(vec![letter.into()]),
            }
        }
    }
    runs
}

/// Removes the differences of case, width and accents.
fn folded(word: &str) -> impl Iterator<Item = char> {
    // Going through upper case also unites ß with ss, and both forms of sigma.
    word.nfkd().filter(|letter| !is_optional(*letter)).flat_map(char::to_uppercase).flat_map(char::to_lowercase).nfc()
}

fn is_part_of_word(letter: char) -> bool {
    letter.is_alphanumeric() || is_combining_mark(letter) || is_optional(letter)
}

/// True for accents, the vowel marks of Hebrew and Arabic, and characters that only shape a word.
fn is_optional(letter: char) -> bool {
    match letter {
        '\u{ad}' | '\u{640}' | '\u{200d}' => true,
        '\u{300}'..='\u{6ff}' | '\u{fe00}'..='\u{fe0f}' | '\u{e0100}'..='\u{e01ef}' => is_combining_mark(letter),
        _ => false,
    }
}

/// True for Thai, Lao, Burmese, Khmer, Japanese and Chinese; and for Korean, which joins particles to its words.
fn is_unspaced(letter: char) -> bool {
    matches!(letter, '\u{e00}'..='\u{eff}' | '\u{1000}'..='\u{109f}' | '\u{1780}'..='\u{17ff}')
        || matches!(letter, '\u{3040}'..='\u{30ff}' | '\u{ac00}'..='\u{d7af}')
        || is_chinese(letter)
}

fn is_chinese(letter: char) -> bool {
    matches!(letter, '\u{3005}'..='\u{3007}' | '\u{3400}'..='\u{9fff}' | '\u{20000}'..='\u{3ffff}')
}

#[cfg(test)]
pub mod tests {
    use super::*;

    /// Texts, each with a search that must put it first.
    pub const LANGUAGES: [(&str, &str); 10] = [
        ("明天在北京开会", "北京"),
        ("我有一只猫", "猫去哪里了？"),
        ("新しいiPhoneでカメラを使う", "ｶﾒﾗ"),
        ("ฉันชอบกินข้าวผัดมาก", "ข้าวผัด"),
        ("서울에서 만나요", "서울"),
        ("Καλημέρα κόσμος", "ΚΟΣΜΟΣ"),
        ("ذَهَبَ إلى المَدْرَسَة", "المدرسة"),
        ("שָׁלוֹם עולם", "שלום"),
        ("मुझे किताब पसंद है", "किताब"),
        ("die große Straße", "STRASSE"),
    ];

    #[test]
    fn stored_tokens_stay_the_same() {
        assert_eq!(tokens("Zoë’s ＡＢ北京 ข้าว किताब Acme™"), "zoe s ab 北 京 ข้ า ว किताब acme");
    }
}
