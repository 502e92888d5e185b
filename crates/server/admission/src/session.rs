//! Admits a session's frames in batches, with one ticket for the frames that arrived together.

use std::collections::VecDeque;
use std::sync::Arc;

use crate::{Admission, Answer, Flow, Ticket};

/// Fixed cost of a frame. It is small, because the frames of a batch share one log entry.
const FRAME_BYTES: usize = 128;
/// Cost up to which a batch without prompt replies needs no turn.
const FREE_BYTES: usize = 1 << 10;

/// The tickets of one session's stream. For each batch, call [`Self::add`] for the known frames, [`Self::enter`],
/// [`Self::turn`] if the batch must wait, [`Self::add`] for any further frames, and [`Self::start`].
pub struct SessionTickets {
    admission: Arc<Admission>,
    flow: Flow,
    /// The ticket of the batch that has not started yet.
    next: Option<Ticket>,
    /// Cost of the added frames that no ticket covers yet.
    uncharged: usize,
    /// Sequence number of the last added frame that gets a prompt reply.
    last_sequence: Option<u64>,
    /// The started batches, each with the sequence number whose reply ends it.
    started: VecDeque<(u64, Ticket)>,
    /// Sum of the replies since the last batch ended.
    answer: Answer,
}

impl SessionTickets {
    pub fn new(admission: Arc<Admission>, flow: Flow) -> Self {
        let (started, answer) = Default::default();
        SessionTickets { admission, flow, next: None, uncharged: 0, last_sequence: None, started, answer }
    }

    /// Adds a frame to the next batch. `sequence` is `None` if the frame gets no reply, or waits for other clients.
    pub fn add(&mut self, bytes: usize, sequence: Option<u64>) {
        self.uncharged += FRAME_BYTES + bytes;
        self.last_sequence = sequence.or(self.last_sequence);
    }

    /// Queues the batch. A few small frames without replies, such as pings and credit, need no turn.
    pub fn enter(&mut self) {
        if self.last_sequence.is_some() || self.uncharged > FREE_BYTES {
            self.next = Some(self.admission.enter(&self.flow, std::mem::take(&mut self.uncharged)));
        }
    }

    pub fn is_waiting(&self) -> bool {
        self.next.as_ref().is_some_and(Ticket::is_waiting)
    }

    /// Waits until the batch is admitted. Dropping the future keeps the batch's position.
    pub async fn turn(&mut self) {
        if let Some(ticket) = &mut self.next {
            ticket.turn().await;
        }
    }

    /// True if the batch has been admitted, and so may take further frames.
    pub fn has_turn(&self) -> bool {
        self.next.as_ref().is_some_and(|ticket| !ticket.is_waiting())
    }

    /// Counts the batch as in flight until its last prompt reply.
    pub fn start(&mut self) {
        let uncharged = std::mem::take(&mut self.uncharged);
        let (Some(ticket), Some(sequence)) = (self.next.take(), self.last_sequence.take()) else { return };
        if uncharged > 0 {
            ticket.charge(uncharged);
        }
        self.started.push_back((sequence, ticket));
    }

    /// Records a reply, and ends the batches up to its frame.
    pub fn record_reply(&mut self, sequence: u64, reply: Answer) {
        self.answer.bytes += reply.bytes;
        self.answer.has_written |= reply.has_written;
        while let Some((_, ticket)) = self.started.pop_front_if(|(last, _)| *last <= sequence) {
            ticket.finish(std::mem::take(&mut self.answer));
        }
        if self.started.is_empty() {
            self.answer = Answer::default();
        }
    }
}
