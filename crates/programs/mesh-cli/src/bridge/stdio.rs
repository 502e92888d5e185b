//! Reads and writes the editor's messages, one on each line.
//!
//! Reading and writing both block, so each runs on its own OS thread outside the tokio runtime. If they blocked one of
//! the runtime's threads, the process could not exit after a signal.

use std::io::{self, BufRead, Read, Write};

use anyhow::{Context, Result};
use serde_json::Value;
use tokio::sync::{mpsc, oneshot};

/// Maximum length of an input line that is parsed. The limit is well above the gateway's request size limit, so that
/// the bridge can still parse an oversized request. The bridge needs the request's id to tell the model that the
/// request is too long.
pub(super) const MAX_LINE_BYTES: usize = 4 << 20;
/// Capacity, in lines, of each channel between the tokio runtime and the threads that read standard input and write
/// standard output.
const QUEUED_LINES: usize = 8;

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Line {
    Complete(Vec<u8>),
    /// The line had more than [`MAX_LINE_BYTES`] and was skipped.
    TooLong,
}

/// Sender of the channel whose messages are written to standard output.
pub(super) struct Output(mpsc::Sender<String>);

impl Output {
    /// Queues a message. Drops the message if the editor has closed the output.
    pub(super) async fn send(&self, message: &Value) {
        let _ = self.0.send(format!("{message}\n")).await;
    }

    /// Completes when a write has failed, which means that the editor is gone.
    pub(super) async fn closed(&self) {
        self.0.closed().await;
    }
}

/// Starts reading standard input. The channel closes when the input ends or fails.
pub(super) fn read_lines() -> Result<mpsc::Receiver<Line>> {
    let (tx, rx) = mpsc::channel(QUEUED_LINES);
    start_thread("stdin", move || {
        let mut input = io::stdin().lock();
        while let Ok(Some(line)) = read_line(&mut input, MAX_LINE_BYTES) {
            if tx.blocking_send(line).is_err() {
                break;
            }
        }
    })?;
    Ok(rx)
}

/// Starts writing standard output. The receiver completes when the [`Output`] is dropped and all lines are written.
pub(super) fn start_stdout_writer() -> Result<(Output, oneshot::Receiver<()>)> {
    let (tx, mut rx) = mpsc::channel::<String>(QUEUED_LINES);
    let (written_tx, written_rx) = oneshot::channel();
    start_thread("stdout", move || {
        let mut output = io::stdout();
        while let Some(line) = rx.blocking_recv() {
            if output.write_all(line.as_bytes()).and_then(|()| output.flush()).is_err() {
                break;
            }
        }
        let _ = written_tx.send(());
    })?;
    Ok((Output(tx), written_rx))
}

/// Runs blocking work on a thread that does not delay the end of the process.
#[expect(clippy::disallowed_methods, reason = "the bridge is a program, and the runtime waits for its own threads")]
pub(super) fn start_thread(name: &str, work: impl FnOnce() + Send + 'static) -> Result<()> {
    let thread = std::thread::Builder::new().name(name.to_owned()).spawn(work);
    thread.map(drop).with_context(|| format!("cannot start the thread `{name}`"))
}

/// Returns the next line that is not blank, or `None` at the end of the input.
fn read_line(input: &mut impl BufRead, max_bytes: usize) -> io::Result<Option<Line>> {
    loop {
        let mut line = Vec::new();
        if input.by_ref().take(max_bytes as u64 + 1).read_until(b'\n', &mut line)? == 0 {
            return Ok(None);
        }
        if line.len() > max_bytes && !line.ends_with(b"\n") {
            input.skip_until(b'\n')?;
            return Ok(Some(Line::TooLong));
        }
        if !line.trim_ascii().is_empty() {
            return Ok(Some(Line::Complete(line.trim_ascii().to_vec())));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lines(mut input: &[u8]) -> Vec<Line> {
        std::iter::from_fn(|| read_line(&mut input, 4).unwrap()).collect()
    }

    #[test]
    fn blank_lines_are_skipped_and_the_last_line_needs_no_line_end() {
        assert_eq!(lines(b"ab\r\n\n \ncd"), [Line::Complete(b"ab".to_vec()), Line::Complete(b"cd".to_vec())]);
    }

    #[test]
    fn line_over_the_limit_is_skipped_and_the_next_line_is_read() {
        assert_eq!(lines(b"123456789\n1234\n"), [Line::TooLong, Line::Complete(b"1234".to_vec())]);
    }
}
