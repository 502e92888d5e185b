//! Reads a session's request body, and counts what its client sends while its frames must wait.
//!
//! Such bytes lie in the stream's HTTP/2 window, and h2 does not report how full that is. Counting the whole window for
//! each waiting session would cut many that send little. So a session reads a little ahead, and counts the window only
//! if its client goes on sending.

use std::convert::Infallible;

use bytes::BytesMut;
use conclave_budget::{Charge, Footprint};
use tonic::body::Body;

use crate::pool::STREAM_WINDOW_BYTES;
use crate::wire::{self, Read};

const READ_AHEAD_BYTES: usize = 64 << 10;

pub struct Input {
    body: Body,
    ahead: BytesMut,
    /// The end of the body, if it follows `ahead`.
    end: Option<Box<Read>>,
    charge: Charge,
}

impl Input {
    pub fn new(body: Body, footprint: &Footprint) -> Input {
        Input { body, ahead: BytesMut::new(), end: None, charge: footprint.kept() }
    }

    /// Cancel-safe.
    pub async fn read(&mut self) -> Read {
        if !self.ahead.is_empty() {
            self.charge.set(0);
            return Read::Data(std::mem::take(&mut self.ahead).freeze());
        }
        match self.end.take() {
            Some(end) => *end,
            None => wire::read(&mut self.body).await,
        }
    }

    /// Must run while the session cannot take further frames. Cancel-safe.
    pub async fn read_ahead(&mut self) -> Infallible {
        while self.end.is_none() && self.ahead.len() < READ_AHEAD_BYTES {
            match wire::read(&mut self.body).await {
                Read::Data(bytes) => self.ahead.extend_from_slice(&bytes),
                end => self.end = Some(Box::new(end)),
            }
            let window_bytes = if self.ahead.len() < READ_AHEAD_BYTES { 0 } else { STREAM_WINDOW_BYTES as usize };
            self.charge.set(self.ahead.len() + window_bytes);
        }
        std::future::pending().await
    }
}

#[cfg(test)]
mod tests {
    use conclave_budget::Memory;
    use futures::FutureExt;

    use super::*;
    use crate::wire::Part;

    #[tokio::test]
    async fn window_counts_only_if_the_client_goes_on_sending_and_no_byte_is_lost() {
        const KIB: usize = 1 << 10;
        for (parts, counted_kib) in [(0, 0), (1, 32), (3, 64 + 256)] {
            let (memory, (client, body)) = (Memory::new(16 << 20), wire::written());
            let mut input = Input::new(body, &Footprint::new(&memory, None));
            let sent: Vec<u8> = (0..parts).flat_map(|part| [part; 32 * KIB]).collect();
            sent.chunks(32 * KIB).for_each(|part| client.try_send(Part::Data(part.to_vec().into())).unwrap());
            client.try_send(Part::End).unwrap();
            assert!(input.read_ahead().now_or_never().is_none());
            assert_eq!(memory.budget().used(), counted_kib * KIB);
            let mut received = Vec::new();
            while let Read::Data(bytes) = input.read().await {
                received.extend(bytes);
            }
            assert!(received == sent && memory.budget().used() == 0);
        }
    }
}
