//! Writes log lines on a thread of their own, so that a log file on a disk that hangs blocks no other thread.
//!
//! The thread that logs still waits for its line, because the process may abort right afterwards. If that wait times out,
//! no thread waits until the output has caught up.

use std::collections::VecDeque;
use std::io::{self, Write};
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use parking_lot::{Condvar, Mutex, MutexGuard};

/// Longest wait for one line. Shorter than a leader's lease.
const MAX_WAIT: Duration = Duration::from_millis(500);
/// Limit on the lines that wait for the output. Further lines are dropped, and counted.
const MAX_WAITING_BYTES: usize = 1 << 20;

/// Takes one whole line in each call of `write`.
#[derive(Clone)]
pub struct LogOutput(Arc<Shared>);

#[derive(Default)]
struct Shared {
    queue: Mutex<Queue>,
    queued: Condvar,
    written: Condvar,
}

#[derive(Default)]
struct Queue {
    lines: VecDeque<Vec<u8>>,
    bytes: usize,
    /// Numbers of the lines that were accepted and written since the start.
    accepted: u64,
    written: u64,
    /// Number of lines dropped since the output last caught up.
    dropped: u64,
    is_stuck: bool,
}

impl LogOutput {
    /// Starts a thread that writes to `output` until the process ends.
    #[expect(clippy::disallowed_methods, reason = "a write may block, so it stays off the runtime's threads")]
    pub fn start(mut output: impl Write + Send + 'static) -> io::Result<LogOutput> {
        let shared = Arc::<Shared>::default();
        let handle = LogOutput(shared.clone());
        thread::Builder::new().name("log-output".into()).spawn(move || shared.write_lines(&mut output))?;
        Ok(handle)
    }
}

impl Shared {
    fn write_lines(&self, output: &mut impl Write) {
        let mut queue = self.queue.lock();
        loop {
            if let Some(line) = queue.lines.pop_front() {
                // A failure cannot be logged.
                let _ = MutexGuard::unlocked(&mut queue, || output.write_all(&line));
                queue.bytes -= line.len();
                queue.written += 1;
                self.written.notify_all();
            } else if let dropped @ 1.. = std::mem::take(&mut queue.dropped) {
                // The output is still marked as stuck, so this thread does not wait for itself.
                MutexGuard::unlocked(&mut queue, || tracing::warn!(dropped, "log lines were lost: the output hung"));
            } else {
                queue.is_stuck = false;
                self.queued.wait(&mut queue);
            }
        }
    }
}

impl Write for LogOutput {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        let mut queue = self.0.queue.lock();
        if queue.is_stuck && queue.bytes >= MAX_WAITING_BYTES {
            queue.dropped += 1;
            return Ok(line.len());
        }
        queue.lines.push_back(line.to_vec());
        queue.bytes += line.len();
        queue.accepted += 1;
        let own = queue.accepted;
        self.0.queued.notify_one();
        self.0.written.wait_while_for(&mut queue, |queue| queue.written < own && !queue.is_stuck, MAX_WAIT);
        queue.is_stuck |= queue.written < own;
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::{SyncSender, sync_channel};

    use super::*;

    /// An output whose writes block until the test receives them.
    struct Handed(SyncSender<Vec<u8>>);

    impl Write for Handed {
        fn write(&mut self, line: &[u8]) -> io::Result<usize> {
            self.0.send(line.to_vec()).map(|()| line.len()).map_err(io::Error::other)
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn output_that_hangs_blocks_no_logger_and_later_gets_the_first_lines_in_order() {
        let (sender, lines) = sync_channel(0);
        let mut output = LogOutput::start(Handed(sender)).unwrap();
        let line = |number: u8| vec![number; MAX_WAITING_BYTES / 4];
        for number in 0..=u8::MAX {
            output.write_all(&line(number)).unwrap();
        }
        assert_eq!(output.0.queue.lock().dropped, 252);
        for number in 0..4 {
            assert!(lines.recv().unwrap() == line(number));
        }
        output.write_all(b"later").unwrap();
        assert_eq!(lines.recv().unwrap(), b"later");
    }
}
