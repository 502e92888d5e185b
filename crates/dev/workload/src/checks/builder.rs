//! Builds small single-room histories for testing the checks. Operations are sequential unless a test gives their
//! times.

use crate::history::{
    AckResult, Answer, Call, Consumption, DeadLetter, DeadLetterReason, Delivery, DocumentCopy, Ending, Failure,
    History, ItemOptions, LoggedMessage, Operation, Outcome, QueueRules, Received, StreamDelivery, Transcript, Value,
    Values,
};

pub struct HistoryBuilder {
    history: History,
    clock: u64,
}

pub fn value(writer: u32, serial: u32) -> Value {
    Value { writer, serial }
}

pub fn post(writer: u32, serial: u32) -> Call {
    Call::Post { value: value(writer, serial), again: false }
}

pub fn push(writer: u32, serial: u32) -> Call {
    Call::Push { document: 0, value: value(writer, serial) }
}

pub fn done(revision: u64) -> Outcome {
    Outcome::Ok { revision, answer: Answer::Done }
}

pub fn unknown() -> Outcome {
    Outcome::Unknown { why: "no answer in time".to_owned() }
}

pub fn refused(reason: &str) -> Outcome {
    Outcome::Refused { reason: reason.to_owned() }
}

pub fn delivery(item: u64, attempt: u32) -> Delivery {
    Delivery { item, attempt }
}

/// Returns a call that sends one item.
pub fn single_item_send_call(options: ItemOptions, value: Value) -> Call {
    Call::Send { queue: 0, values: vec![value], options: vec![options] }
}

/// Returns a call that nacks one delivery.
pub fn nack(delivery: Delivery, delay_ms: Option<u64>) -> Call {
    Call::Nack { queue: 0, deliveries: vec![delivery], delay_ms, reject: false }
}

pub fn extend(delivery: Delivery, lease_ms: u64) -> Call {
    Call::Extend { queue: 0, deliveries: vec![delivery], lease_ms }
}

/// In test histories, items are dead-lettered after two deliveries.
pub const MAX_ATTEMPTS: u32 = 2;

impl HistoryBuilder {
    pub fn begin() -> HistoryBuilder {
        let mut history = History::new(0, vec!["room".to_owned()]);
        history.queues.push(QueueRules { name: "jobs".to_owned(), max_attempts: MAX_ATTEMPTS });
        history.endings.push(Ending::default());
        HistoryBuilder { history, clock: 0 }
    }

    /// Appends an operation that starts after all earlier ones have ended.
    pub fn then(self, call: Call, outcome: Outcome) -> HistoryBuilder {
        let invoked = self.clock + 1_000;
        self.during(invoked, invoked + 1_000, None, call, outcome)
    }

    /// Appends an operation made in `session`. The operation starts after all earlier operations have ended.
    pub fn append_session_operation(self, session: u32, call: Call, outcome: Outcome) -> HistoryBuilder {
        let invoked = self.clock + 1_000;
        self.during(invoked, invoked + 1_000, Some(session), call, outcome)
    }

    pub fn during(
        mut self,
        invoked: u64,
        answered: u64,
        session: Option<u32>,
        call: Call,
        outcome: Outcome,
    ) -> HistoryBuilder {
        self.clock = self.clock.max(answered);
        let answered = (!matches!(outcome, Outcome::Unknown { .. })).then_some(answered);
        let operation = Operation { actor: 0, session, room: 0, invoked, answered, call, outcome };
        self.history.operations.push(operation);
        self.history.operations.sort_by_key(|operation| operation.invoked);
        self
    }

    /// Appends a successful send of one item to the history.
    pub fn send(self, writer: u32, serial: u32, item: u64, revision: u64) -> HistoryBuilder {
        self.send_with_options(ItemOptions::default(), writer, serial, item, revision)
    }

    pub fn send_with_options(
        self,
        options: ItemOptions,
        writer: u32,
        serial: u32,
        item: u64,
        revision: u64,
    ) -> HistoryBuilder {
        self.send_with_answer(
            options,
            value(writer, serial),
            Answer::Sent { first_item: item, duplicates: vec![] },
            revision,
        )
    }

    /// Appends a send of one item that is reported as a duplicate.
    pub fn duplicate(self, options: ItemOptions, value: Value, item: u64, revision: u64) -> HistoryBuilder {
        self.send_with_answer(options, value, Answer::Sent { first_item: item, duplicates: vec![0] }, revision)
    }

    fn send_with_answer(self, options: ItemOptions, value: Value, answer: Answer, revision: u64) -> HistoryBuilder {
        self.then(single_item_send_call(options, value), Outcome::Ok { revision, answer })
    }

    /// Appends a receive of one item that was sent at revision `sent`.
    pub fn receive(self, of: Value, delivery: Delivery, sent: u64, revision: u64) -> HistoryBuilder {
        let deliveries = vec![Received { delivery, value: Some(of), sent_revision: sent }];
        let outcome = Outcome::Ok { revision, answer: Answer::Received { deliveries } };
        self.then(Call::Receive { queue: 0, lease_ms: 5_000 }, outcome)
    }

    pub fn ack(self, delivery: Delivery, result: AckResult, revision: u64) -> HistoryBuilder {
        let outcome = Outcome::Ok { revision, answer: Answer::Acked { results: vec![result] } };
        self.then(Call::Ack { queue: 0, deliveries: vec![delivery] }, outcome)
    }

    pub fn nack(self, delivery: Delivery, delay_ms: Option<u64>, result: AckResult, revision: u64) -> HistoryBuilder {
        self.then(nack(delivery, delay_ms), Outcome::Ok { revision, answer: Answer::Acked { results: vec![result] } })
    }

    pub fn reject(self, delivery: Delivery, revision: u64) -> HistoryBuilder {
        let outcome = Outcome::Ok { revision, answer: Answer::Acked { results: vec![AckResult::Acked] } };
        self.then(Call::Nack { queue: 0, deliveries: vec![delivery], delay_ms: None, reject: true }, outcome)
    }

    pub fn extend(self, delivery: Delivery, lease_ms: u64, result: AckResult, revision: u64) -> HistoryBuilder {
        self.then(extend(delivery, lease_ms), Outcome::Ok { revision, answer: Answer::Acked { results: vec![result] } })
    }

    /// Appends to the history one delivery that `consumer` receives on a newly opened stream.
    pub fn handed(
        self,
        consumer: u32,
        of: Value,
        delivery: Delivery,
        sent: u64,
        revision: Option<u64>,
    ) -> HistoryBuilder {
        let asked = self.clock + 1_000;
        self.add_stream_delivery(asked, consumer, of, delivery, sent, revision)
    }

    /// Appends one delivery to `consumer`, through a stream that the consumer opened at time `asked`.
    pub fn add_stream_delivery(
        mut self,
        asked: u64,
        consumer: u32,
        of: Value,
        delivery: Delivery,
        sent: u64,
        revision: Option<u64>,
    ) -> HistoryBuilder {
        self.clock += 2_000;
        let received = Received { delivery, value: Some(of), sent_revision: sent };
        let handed = vec![StreamDelivery { asked, at: self.clock, revision, received }];
        let (room, queue, lease_ms, streams) = (0, 0, 5_000, vec![asked]);
        self.history.consumptions.push(Consumption { consumer, room, queue, lease_ms, streams, handed });
        self
    }

    /// Adds a dead letter to the room's final state.
    pub fn dead(self, of: Value, delivery: Delivery, reason: DeadLetterReason, revision: u64) -> HistoryBuilder {
        let Delivery { item, attempt: attempts } = delivery;
        let last = if reason == DeadLetterReason::Rejected { Failure::Rejected } else { Failure::LeaseEnded };
        let kinds = |attempt| if attempt == attempts { last } else { Failure::LeaseEnded };
        let failures = (1..=attempts).map(|attempt| (attempt, kinds(attempt))).collect();
        let (of, value, queue) = (0, Some(of), "jobs".to_owned());
        self.dead_letter(DeadLetter { of, queue, item, value, reason, attempts, failures, revision })
    }

    pub fn dead_letter(mut self, letter: DeadLetter) -> HistoryBuilder {
        self.history.endings[0].dead_letters.push(letter);
        self
    }

    pub fn ack_with_unknown_outcome(self, delivery: Delivery) -> HistoryBuilder {
        self.then(Call::Ack { queue: 0, deliveries: vec![delivery] }, unknown())
    }

    /// Advances the clock.
    pub fn wait_ms(mut self, ms: u64) -> HistoryBuilder {
        self.clock += ms * 1_000;
        self
    }

    pub fn describe(self, text: &str, revision: u64) -> HistoryBuilder {
        let answer = Answer::Holds { values: Values::parse_from_text(text) };
        self.then(Call::DescribeDocument { document: 0 }, Outcome::Ok { revision, answer })
    }

    pub fn log(mut self, log: &[(u64, Value)]) -> HistoryBuilder {
        self.history.endings[0].log = heard(log);
        self
    }

    pub fn left(mut self, left: u64) -> HistoryBuilder {
        self.history.endings[0].left_in_queues = vec![left];
        self
    }

    pub fn copy(mut self, text: &str) -> HistoryBuilder {
        let copies = &mut self.history.endings[0].copies;
        let reader = format!("reader {}", copies.len());
        copies.push(DocumentCopy { document: 0, reader, text: text.to_owned(), clocks: Some(vec![(1, 5)]) });
        self
    }

    pub fn follower(mut self, told: &[(u64, Value)], complete_to: u64) -> HistoryBuilder {
        let (follower, room, resumes) = (self.history.transcripts.len() as u32, 0, 0);
        let transcript = Transcript { follower, room, heard: heard(told), complete_to, resumes, breaks: Vec::new() };
        self.history.transcripts.push(transcript);
        self
    }

    pub fn end(self) -> History {
        self.history
    }
}

fn heard(log: &[(u64, Value)]) -> Vec<LoggedMessage> {
    log.iter().map(|(revision, value)| LoggedMessage { revision: *revision, value: Some(*value) }).collect()
}
