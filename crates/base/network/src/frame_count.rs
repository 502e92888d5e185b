//! Counts the HTTP/2 frames in one direction of a connection, for `cargo xtask bench counts`.

use conclave_faults::Count;

const HEADER_BYTES: usize = 9;
/// The first bytes of a header hold the length of the payload.
const LENGTH_BYTES: usize = 3;
const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

#[derive(Default)]
pub(crate) struct FrameCount {
    has_begun: bool,
    /// The number of bytes that were seen of the current header.
    header_bytes: usize,
    payload_bytes: usize,
    /// The rest of the current payload, or of the preface.
    skipped_bytes: usize,
}

impl FrameCount {
    pub(crate) fn add(&mut self, bytes: &[u8]) {
        (0..self.pass(bytes)).for_each(|_| Count::Frames.add());
    }

    /// Returns the number of headers that end in the next bytes.
    fn pass(&mut self, mut bytes: &[u8]) -> usize {
        if !std::mem::replace(&mut self.has_begun, true) && bytes.first() == PREFACE.first() {
            self.skipped_bytes = PREFACE.len();
        }
        let mut frames = 0;
        loop {
            let skipped = self.skipped_bytes.min(bytes.len());
            self.skipped_bytes -= skipped;
            let Some((byte, rest)) = bytes[skipped..].split_first() else { return frames };
            bytes = rest;
            if self.header_bytes < LENGTH_BYTES {
                self.payload_bytes = (self.payload_bytes << 8) | usize::from(*byte);
            }
            self.header_bytes = (self.header_bytes + 1) % HEADER_BYTES;
            if self.header_bytes == 0 {
                self.skipped_bytes = std::mem::take(&mut self.payload_bytes);
                frames += 1;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn frames_are_counted_however_the_bytes_are_divided() {
        let frame = |bytes: u32| [&bytes.to_be_bytes()[1..], &[0; 6], &vec![0xff; bytes as usize]].concat();
        let frames = [0, 5, 300, 0, 70_000].map(frame).concat();
        for (start, piece_bytes) in [(PREFACE, 1), (PREFACE, 100_000), (&[], 7), (&[], 100_000)] {
            let (mut count, stream) = (FrameCount::default(), [start, &frames].concat());
            assert_eq!(stream.chunks(piece_bytes).map(|piece| count.pass(piece)).sum::<usize>(), 5);
        }
    }
}
