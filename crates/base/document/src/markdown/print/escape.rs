//! Escapes text, so that a parser reads it as text, and reads the delimiters around it as delimiters.

use crate::markdown::url::Url;

const BOLD: usize = 0;
const ITALIC: usize = 1;

#[derive(PartialEq, Eq)]
pub enum Token {
    Character(char),
    /// A character that is written as its number, such as `&#32;`.
    Entity(char),
    /// Finished Markdown, which begins and ends with punctuation.
    Syntax(String),
    Break,
    /// The delimiters of an emphasis, with its index in `EMPHASES`.
    Open(usize),
    Close(usize),
}

impl Token {
    pub fn is_space(&self) -> bool {
        *self == Token::Break || self.is(char::is_whitespace)
    }

    fn is(&self, test: impl Fn(char) -> bool) -> bool {
        matches!(self, Token::Character(character) if test(*character))
    }

    fn emphasis(&self) -> Option<usize> {
        if let Token::Open(index) | Token::Close(index) = self { Some(*index) } else { None }
    }

    fn encode(&mut self) {
        if let Token::Character(character) = *self {
            *self = Token::Entity(character);
        }
    }
}

pub fn join(mut tokens: Vec<Token>) -> String {
    // Adjacent asterisks would be one delimiter.
    let is_mixed = |pair: &[Token]| {
        matches!((pair[0].emphasis(), pair[1].emphasis()), (Some(BOLD), Some(ITALIC)) | (Some(ITALIC), Some(BOLD)))
    };
    let delimiters = ["**", if tokens.windows(2).any(is_mixed) { "_" } else { "*" }, "~~"];
    for at in 0..tokens.len() {
        let is_indent = at > 0 && tokens[at - 1] == Token::Break && tokens[at].is_space();
        if is_indent || tokens[at].is(|character| character.is_control() && character != '\t') {
            tokens[at].encode();
        }
    }
    make_flanking(&mut tokens, &delimiters);
    let mut text = String::new();
    for (at, token) in tokens.iter().enumerate() {
        match token {
            Token::Character(character) => {
                text.extend(needs_backslash(*character, &tokens[..at], &tokens[at + 1..]).then_some('\\'));
                text.push(*character);
            }
            Token::Entity(character) => text += &format!("&#{};", u32::from(*character)),
            Token::Syntax(syntax) => text += syntax,
            Token::Break => text += "\\\n",
            Token::Open(index) | Token::Close(index) => text += delimiters[*index],
        }
    }
    text
}

/// A delimiter with punctuation on its inner side needs a space or punctuation on its outer side, and `_` always does.
/// An entity counts as punctuation, so encoding a character can affect the next delimiter in the same direction.
fn make_flanking(tokens: &mut [Token], delimiters: &[&str; 3]) {
    let middle = 1..tokens.len().saturating_sub(1);
    let mut separate = |at: usize, inner: usize, outer: usize| {
        let index = match tokens[at] {
            Token::Close(index) if inner < outer => index,
            Token::Open(index) if outer < inner => index,
            _ => return,
        };
        let is_word = |character: char| !character.is_whitespace() && !character.is_ascii_punctuation();
        if (delimiters[index] == "_" || !tokens[inner].is(char::is_alphanumeric)) && tokens[outer].is(is_word) {
            tokens[outer].encode();
        }
    };
    middle.clone().for_each(|at| separate(at, at - 1, at + 1));
    middle.rev().for_each(|at| separate(at, at + 1, at - 1));
}

fn needs_backslash(character: char, before: &[Token], after: &[Token]) -> bool {
    let starts_line = |before: &[Token]| before.last().is_none_or(|token| *token == Token::Break);
    let is = |token: Option<&Token>, test: fn(char) -> bool| token.is_some_and(|token| token.is(test));
    match character {
        '\\' | '*' | '`' | '[' | ']' | '~' => true,
        '_' => !(is(before.last(), char::is_alphanumeric) && is(after.first(), char::is_alphanumeric)),
        '<' => !is(after.first(), |next| next == ' '),
        '!' => matches!(after.first(), Some(Token::Syntax(syntax)) if syntax == "["),
        '&' => {
            let is_of_name = |token: &&Token| token.is(|next| next.is_ascii_alphanumeric() || next == '#');
            is(after.iter().find(|token| !is_of_name(token)), |next| next == ';')
        }
        '#' | '>' | '-' | '+' | '=' | '|' | ':' => starts_line(before),
        '.' | ')' => {
            let digits = before.iter().rev().take_while(|token| token.is(|digit| digit.is_ascii_digit())).count();
            digits > 0 && starts_line(&before[..before.len() - digits]) && after.first().is_none_or(Token::is_space)
        }
        _ => false,
    }
}

/// Escapes the text between the brackets of an image.
pub fn label(text: &str) -> String {
    join(text.chars().map(Token::Character).collect())
}

/// Returns the end of a link or image, from its closing bracket.
pub fn destination(Url { address, title }: &Url) -> String {
    let address = match address.is_empty() || address.contains(char::is_whitespace) {
        true => format!("<{}>", quoted(address, "<>")),
        false => quoted(address, "<()"),
    };
    if title.is_empty() { format!("]({address})") } else { format!("]({address} \"{}\")", quoted(title, "\"")) }
}

fn quoted(text: &str, special: &str) -> String {
    let may_have_entity = text.contains(';');
    let is_special =
        |character| character == '\\' || special.contains(character) || (character == '&' && may_have_entity);
    text.chars().flat_map(|character| is_special(character).then_some('\\').into_iter().chain([character])).collect()
}

/// Returns a code span. A parser strips one space from both of its ends.
pub fn code(code: &str) -> String {
    let (code, fence) = (code.replace(['\n', '\r'], " "), fence(code, 1));
    let has_spaces = code.starts_with(' ') && code.ends_with(' ') && !code.trim_matches(' ').is_empty();
    let padding = if has_spaces || code.starts_with('`') || code.ends_with('`') { " " } else { "" };
    format!("{fence}{padding}{code}{padding}{fence}")
}

/// Returns more backticks than `code` has in a row.
pub fn fence(code: &str, least: usize) -> String {
    let longest = code.split(|character| character != '`').map(str::len).max().unwrap_or_default();
    "`".repeat(least.max(longest + 1))
}
