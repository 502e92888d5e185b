//! Rewrites a tenant's Dockerfile, so that it can name only images that its project may use.
//!
//! The result has one instruction on each line, and no comments or directives, so the engine reads it as we do.
//!
//! Docker's builder without BuildKit lacks `--chmod`. A Dockerfile with that flag therefore gets one copy of its context
//! for each mode, and each `COPY` reads from one of them.

use std::collections::{BTreeMap, HashMap, HashSet};

use crate::BackendError;
use crate::reference::Reference;

const PLAIN: [&str; 13] = [
    "ARG",
    "CMD",
    "ENTRYPOINT",
    "ENV",
    "EXPOSE",
    "HEALTHCHECK",
    "LABEL",
    "MAINTAINER",
    "SHELL",
    "STOPSIGNAL",
    "USER",
    "VOLUME",
    "WORKDIR",
];

const MAX_CONTEXT_COPIES: usize = 8;

/// The prefix of each copy of the context, with the mode of its files.
pub type Modes = BTreeMap<String, Option<u32>>;

#[derive(Debug)]
pub enum Piece {
    Text(String),
    Image(Reference),
}

pub fn parse(text: &str) -> Result<(Vec<Piece>, Modes), BackendError> {
    let mut parser = Parser { has_modes: text.contains("--chmod="), ..Parser::default() };
    let mut instruction = String::new();
    for (line, number) in text.trim_start_matches('\u{feff}').lines().zip(1..) {
        let line = line.trim_end();
        if line.is_empty() || line.trim_start().starts_with('#') {
            continue;
        }
        instruction.push_str(line.strip_suffix('\\').unwrap_or(line));
        if !line.ends_with('\\') {
            let added = parser.add(&std::mem::take(&mut instruction));
            added.map_err(|problem| BackendError::invalid("dockerfile", format!("line {number}: {problem}")))?;
        }
    }
    if parser.stage_count == 0 || !instruction.is_empty() {
        return Err(BackendError::invalid("dockerfile", "must have a FROM line, and must not end with a backslash"));
    }
    Ok((parser.pieces, if parser.has_modes { parser.modes } else { [(String::new(), None)].into() }))
}

#[derive(Default)]
struct Parser {
    pieces: Vec<Piece>,
    /// Values of the `ARG`s before the first stage.
    arguments: HashMap<String, String>,
    /// Names of the finished stages. An engine takes any other name for an image.
    stages: HashSet<String>,
    current_stage: Option<String>,
    stage_count: usize,
    has_modes: bool,
    modes: Modes,
}

impl Parser {
    fn add(&mut self, instruction: &str) -> Result<(), String> {
        let (verb, rest) = first_word(instruction);
        let verb = verb.to_ascii_uppercase();
        self.text(format!("{verb} "));
        match verb.as_str() {
            "FROM" => self.start_stage(rest)?,
            // The engine would download from its own network.
            "ADD" if rest.split_whitespace().any(|word| !word.starts_with("--") && word.contains([':', '$', '\\'])) => {
                return Err("ADD takes only plain paths; download with RUN, or use COPY".into());
            }
            "ADD" | "COPY" if self.has_modes && !rest.contains("--from=") => self.copy_with_mode(rest)?,
            "ADD" | "COPY" | "RUN" => self.with_flags(rest)?,
            "ARG" if self.stage_count == 0 => {
                let values = rest.split_whitespace().filter_map(|word| word.split_once('='));
                self.arguments
                    .extend(values.map(|(name, value)| (name.into(), value.trim_matches(['"', '\'']).into())));
                self.text(rest);
            }
            verb if PLAIN.contains(&verb) => self.text(rest),
            _ => return Err(format!("the instruction `{verb:.40}` is not supported")),
        }
        self.text("\n");
        Ok(())
    }

    fn start_stage(&mut self, rest: &str) -> Result<(), String> {
        let words: Vec<&str> = rest.split_whitespace().skip_while(|word| word.starts_with("--platform=")).collect();
        let is_name = |name: &str| {
            name.starts_with(|first: char| first.is_ascii_alphabetic())
                && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_-.".contains(&byte))
        };
        let (base, name) = match words[..] {
            [base] => (base, None),
            [base, word, name] if word.eq_ignore_ascii_case("as") && is_name(name) => (base, Some(name.to_lowercase())),
            _ => return Err("write FROM IMAGE, or FROM IMAGE AS NAME".into()),
        };
        self.stages.extend(std::mem::replace(&mut self.current_stage, name.clone()));
        self.stage_count += 1;
        match self.expand(base).as_str() {
            "scratch" => self.text("scratch"),
            base => self.stage_or_image(base)?,
        }
        self.text(name.map(|name| format!(" AS {name}")).unwrap_or_default());
        Ok(())
    }

    fn copy_with_mode(&mut self, mut rest: &str) -> Result<(), String> {
        let mut mode = None;
        while rest.starts_with("--") {
            let (flag, after) = first_word(rest);
            match flag.strip_prefix("--chmod=").and_then(|digits| u32::from_str_radix(digits, 8).ok()) {
                Some(bits @ ..=0o7777) => mode = Some(bits),
                _ => self.with_flags(flag)?,
            }
            rest = after;
        }
        let prefix = mode.map_or("plain".into(), |bits| format!("mode-{bits:o}"));
        let mut paths: Vec<String> =
            serde_json::from_str(rest).unwrap_or_else(|_| rest.split_whitespace().map(String::from).collect());
        paths.iter_mut().rev().skip(1).for_each(|source| *source = format!("{prefix}/{source}"));
        self.text(serde_json::json!(paths).to_string());
        self.modes.insert(prefix, mode);
        if self.modes.len() > MAX_CONTEXT_COPIES {
            return Err(format!("files can get at most {MAX_CONTEXT_COPIES} modes; use RUN chmod for further ones"));
        }
        Ok(())
    }

    fn with_flags(&mut self, mut rest: &str) -> Result<(), String> {
        while rest.starts_with("--") {
            let (flag, after) = first_word(rest);
            match flag.split_once('=') {
                Some(("--from", source)) => {
                    self.text("--from=");
                    match source.parse::<usize>() {
                        Ok(index) if index < self.stage_count.saturating_sub(1) => self.text(index.to_string()),
                        _ => self.stage_or_image(source)?,
                    }
                }
                Some(("--chown" | "--chmod", value)) if value.is_ascii() && !value.contains(['"', '\'', '\\']) => {
                    self.text(flag)
                }
                _ => return Err(format!("`{flag:.40}` is not supported; the flags are --from, --chown and --chmod")),
            }
            self.text(" ");
            rest = after;
        }
        self.text(rest);
        Ok(())
    }

    fn stage_or_image(&mut self, name: &str) -> Result<(), String> {
        self.pieces.push(match self.stages.get(&name.to_lowercase()) {
            Some(stage) => Piece::Text(stage.clone()),
            None => Piece::Image(Reference::parse(name).map_err(|error| error.to_string())?),
        });
        Ok(())
    }

    /// Replaces `$NAME`, `${NAME}` and `${NAME:-default}`. Stops when the result is too long for an image.
    fn expand(&self, text: &str) -> String {
        let mut parts = text.split('$');
        let mut expanded = parts.next().unwrap_or_default().to_owned();
        for part in parts {
            let end = part.find(|letter: char| !letter.is_ascii_alphanumeric() && letter != '_').unwrap_or(part.len());
            let (name, rest) =
                part.strip_prefix('{').and_then(|part| part.split_once('}')).unwrap_or(part.split_at(end));
            let (name, default) = name.split_once(":-").unwrap_or((name, ""));
            expanded.extend([self.arguments.get(name).map_or(default, String::as_str), rest]);
            if expanded.len() > 1024 {
                break;
            }
        }
        expanded
    }

    fn text(&mut self, text: impl Into<String>) {
        self.pieces.push(Piece::Text(text.into()));
    }
}

fn first_word(text: &str) -> (&str, &str) {
    let text = text.trim();
    text.split_once(char::is_whitespace).map_or((text, ""), |(word, rest)| (word, rest.trim_start()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn images_are_told_from_stages_in_a_file_from_windows() {
        let text = "\u{feff}# syntax=x\r\nARG V=3\r\nfrom py:${V} as Base\r\nRUN a \\\r\n# note\r\n b\r\n\r\nFROM base\r\n\
            COPY --from=0 a b\r\nCOPY --chown=1:1 --fr\\\r\nom=tool a b";
        let pieces = parse(text).unwrap().0.into_iter().map(|piece| match piece {
            Piece::Text(text) => text,
            Piece::Image(image) => format!("<{}>", image.familiar()),
        });
        let expected = "ARG V=3\nFROM <py:3> AS base\nRUN a  b\nFROM base\nCOPY --from=0 a b\n\
            COPY --chown=1:1 --from=<tool:latest> a b\n";
        assert_eq!(pieces.collect::<String>(), expected);
    }

    #[test]
    fn instructions_that_leave_the_project_are_refused_with_their_line() {
        for line in [
            "RUN --network=host a",
            "RUN --mount=type=cache a",
            "ADD http://a.test/ b",
            "ONBUILD RUN a",
            "COPY --from=$A a b",
            "FROM dir:/a",
        ] {
            let error = parse(&format!("FROM a\n{line}")).unwrap_err().to_string();
            assert!(error.starts_with("dockerfile: line 2: "), "{line}: {error}");
        }
    }
}
