//! Prints lines for the user and asks questions.

use std::fmt::Display;
use std::io::{self, IsTerminal, Write};

use anyhow::{Context, Result};

/// Prints one line. Ignores write errors, so that a closed stdout cannot stop `setup` halfway through its changes.
pub(crate) fn say(line: impl Display) {
    let _ = writeln!(io::stdout(), "{line}");
}

/// Asks a question and returns the trimmed answer, or `None` if the input is not a terminal.
pub(crate) fn ask(question: &str) -> Result<Option<String>> {
    if !io::stdin().is_terminal() {
        return Ok(None);
    }
    write!(io::stderr(), "{question} ").context("cannot ask on the terminal")?;
    let mut answer = String::new();
    io::stdin().read_line(&mut answer).context("cannot read the answer from the terminal")?;
    Ok(Some(answer.trim().to_owned()))
}
