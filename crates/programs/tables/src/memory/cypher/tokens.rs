//! Splits a Cypher statement into words, symbols and literals.

use std::ops::Range;

use serde_json::Value;

use crate::{Error, Result};

const DOUBLE_SYMBOLS: [&str; 5] = ["<=", ">=", "<>", "!=", ".."];

enum Token {
    /// A keyword or a name.
    Name(String),
    Literal(Value),
    Symbol,
}

pub struct Tokens<'a> {
    statement: &'a str,
    tokens: Vec<(Token, Range<usize>)>,
    next: usize,
}

impl<'a> Tokens<'a> {
    pub fn new(statement: &'a str) -> Result<Tokens<'a>> {
        let mut tokens = Vec::new();
        let mut rest = statement.trim_start();
        while !rest.is_empty() {
            let start = statement.len() - rest.len();
            if rest.starts_with("//") {
                rest = rest.split_once('\n').unwrap_or_default().1.trim_start();
                continue;
            }
            let invalid = || Error::sql(format!("the text or number at byte {start} is not closed, or not valid"));
            let (token, length) = token(rest).ok_or_else(invalid)?;
            tokens.push((token, start..start + length));
            rest = rest[length..].trim_start();
        }
        Ok(Tokens { statement, tokens, next: 0 })
    }

    /// Consumes the keywords or symbols of `phrase`, which spaces separate, if all of them are next.
    pub fn take(&mut self, phrase: &str) -> bool {
        let is_next =
            phrase.split(' ').zip(self.next..).all(|(word, index)| self.text(index).eq_ignore_ascii_case(word));
        if is_next {
            self.next += phrase.split(' ').count();
        }
        is_next
    }

    pub fn take_any(&mut self, phrases: &[&'static str]) -> Option<&'static str> {
        phrases.iter().copied().find(|phrase| self.take(phrase))
    }

    pub fn require(&mut self, phrase: &str) -> Result<()> {
        if self.take(phrase) { Ok(()) } else { Err(self.expected(phrase)) }
    }

    pub fn name(&mut self) -> Result<String> {
        let Some((Token::Name(name), _)) = self.tokens.get(self.next) else { return Err(self.expected("a name")) };
        self.next += 1;
        Ok(name.clone())
    }

    pub fn literal(&mut self) -> Option<Value> {
        let (Token::Literal(value), _) = self.tokens.get(self.next)? else { return None };
        self.next += 1;
        Some(value.clone())
    }

    pub fn end(&mut self) -> Result<()> {
        self.take(";");
        if self.next == self.tokens.len() { Ok(()) } else { Err(self.expected("the end of the statement")) }
    }

    /// Returns the byte at which the next token starts.
    pub fn position(&self) -> usize {
        self.tokens.get(self.next).map_or(self.statement.len(), |(_, range)| range.start)
    }

    /// Returns the consumed text from an earlier [`Self::position`] on.
    pub fn text_since(&self, start: usize) -> String {
        let end = self.tokens[..self.next].last().map_or(start, |(_, range)| range.end);
        self.statement.get(start..end).unwrap_or_default().to_owned()
    }

    pub fn expected(&self, what: &str) -> Error {
        let found = if self.next < self.tokens.len() { self.text(self.next) } else { "the end" };
        Error::sql(format!("expected {what} at byte {}, but found {found}", self.position()))
    }

    fn text(&self, index: usize) -> &str {
        self.tokens.get(index).map_or("", |(_, range)| &self.statement[range.clone()])
    }
}

/// Returns the first token, and its length in bytes.
fn token(text: &str) -> Option<(Token, usize)> {
    match text.chars().next()? {
        quote @ ('\'' | '"') => quoted(text, quote).map(|(text, length)| (Token::Literal(text.into()), length)),
        '`' => text[1..].split_once('`').map(|(name, _)| (Token::Name(name.to_owned()), name.len() + 2)),
        '0'..='9' => number(text),
        letter if letter.is_alphabetic() || letter == '_' => {
            let word = text.split(|letter: char| !letter.is_alphanumeric() && letter != '_').next()?;
            // `true`, `false` and `null` are the only words that are JSON.
            let literal = serde_json::from_str(&word.to_ascii_lowercase());
            Some((literal.map_or_else(|_| Token::Name(word.to_owned()), Token::Literal), word.len()))
        }
        _ if DOUBLE_SYMBOLS.iter().any(|symbol| text.starts_with(symbol)) => Some((Token::Symbol, 2)),
        symbol => Some((Token::Symbol, symbol.len_utf8())),
    }
}

fn number(text: &str) -> Option<(Token, usize)> {
    let mut length = 0;
    for mark in ["", ".", "e", "E", "e-", "E-", "e+", "E+"] {
        let digits =
            text[length..].strip_prefix(mark).unwrap_or_default().bytes().take_while(u8::is_ascii_digit).count();
        if digits > 0 {
            length += mark.len() + digits;
        }
    }
    Some((Token::Literal(serde_json::from_str(&text[..length]).ok()?), length))
}

fn quoted(text: &str, quote: char) -> Option<(String, usize)> {
    let (mut letters, mut content) = (text[1..].chars(), String::new());
    loop {
        let letter = match letters.next()? {
            letter if letter == quote => return Some((content, text.len() - letters.as_str().len())),
            '\\' => match letters.next()? {
                'n' => '\n',
                'r' => '\r',
                't' => '\t',
                'u' => char::from_u32(u32::from_str_radix(&String::from_iter(letters.by_ref().take(4)), 16).ok()?)?,
                letter @ ('\\' | '\'' | '"') => letter,
                _ => return None,
            },
            letter => letter,
        };
        content.push(letter);
    }
}
