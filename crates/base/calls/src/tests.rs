//! Tests of endpoints and a router, connected by queues that each test moves and breaks.

mod directory;
mod flow;
mod outcomes;
mod random;

use std::collections::VecDeque;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};

use bytes::Bytes;
use conclave_proto::google::rpc::Status;
use conclave_proto::methods::Framed;
use conclave_proto::status::{ApiError, reason_of_frame};
use conclave_proto::v1::client_frame::Body as Request;
use conclave_proto::v1::*;

use super::{Mailbox, *};

const CALLER: usize = 0;
const PROVIDER: usize = 1;
/// A second provider, which offers the toolkit only if a test says so.
const SPARE: usize = 2;

struct Room {
    router: Router,
    numbers: StreamNumbers,
    sessions: Vec<Session>,
    batches: usize,
    dropped: u64,
}

struct Session {
    calls: Endpoint,
    offer: Option<OfferKey>,
    /// `None` while the session has no stream.
    mailbox: Option<Arc<Mailbox>>,
    /// Batches on their way to the leader.
    sent: VecDeque<CallBatch>,
}

fn context() -> Context<'static> {
    Context::from_waker(Waker::noop())
}

fn item(data: impl Into<Bytes>) -> CallItem {
    CallItem { data: data.into(), ..Default::default() }
}

fn reason(status: Status) -> ErrorReason {
    reason_of_frame(&status).expect("a reason")
}

fn failed(reason: ErrorReason) -> Poll<Result<Option<CallItem>, ErrorReason>> {
    Poll::Ready(Err(reason))
}

fn got(data: impl Into<Bytes>) -> Poll<Result<Option<CallItem>, ErrorReason>> {
    Poll::Ready(Ok(Some(item(data))))
}

impl Room {
    fn new() -> Room {
        let session = |_| Session { calls: Endpoint::default(), offer: None, mailbox: None, sent: VecDeque::new() };
        let sessions = (CALLER..=SPARE).map(session).collect();
        let mut room =
            Room { router: Router::default(), numbers: StreamNumbers::default(), sessions, batches: 0, dropped: 0 };
        (CALLER..=SPARE).for_each(|index| room.reconnect(index));
        room.offer(PROVIDER);
        room.settle();
        room
    }

    fn calls(&mut self, index: usize) -> &mut Endpoint {
        &mut self.sessions[index].calls
    }

    fn offer(&mut self, index: usize) {
        let tools = vec![Tool { name: "tool".into(), ..Default::default() }];
        let toolkit = Toolkit { name: "kit".into(), tools, ..Default::default() };
        self.sessions[index].offer = Some(self.calls(index).offer(toolkit).unwrap());
    }

    fn withdraw(&mut self, index: usize) {
        if let Some(offer) = self.sessions[index].offer.take() {
            self.calls(index).release_offer(offer);
        }
    }

    fn start(&mut self, input: Option<CallItem>) -> CallKey {
        self.calls(CALLER).start(ToolCall::new("kit", "tool"), input).unwrap()
    }

    /// Starts a call and accepts it. Returns its keys at the caller and at the provider.
    fn running(&mut self, input: Option<CallItem>) -> (CallKey, CallKey) {
        let made = self.start(input);
        self.settle();
        (made, self.accept(PROVIDER).expect("a call").0)
    }

    fn accept(&mut self, index: usize) -> Option<(CallKey, CallOpen)> {
        let offer = self.sessions[index].offer?;
        let Poll::Ready(accepted) = self.calls(index).poll_accept(offer, &context()) else { return None };
        Some(accepted.unwrap())
    }

    fn read(&mut self, index: usize, key: CallKey) -> Poll<Result<Option<CallItem>, ErrorReason>> {
        self.calls(index).poll_read(key, &context()).map(|read| read.map(|read| read.item).map_err(reason))
    }

    fn answer(&mut self, index: usize, key: CallKey, output: CallItem) {
        self.calls(index).write(key, Some(output), Some(CallEnd::default())).unwrap();
        self.release(index, key);
    }

    fn release(&mut self, index: usize, key: CallKey) {
        self.calls(index).release_writer(key);
        self.calls(index).release_reader(key);
    }

    /// Breaks a session's stream, which loses the frames in both directions.
    fn cut(&mut self, index: usize) -> Option<(Address, u64)> {
        self.sessions[index].sent.clear();
        let mailbox = self.sessions[index].mailbox.take()?;
        self.router.disconnect(&mailbox)
    }

    fn lose(&mut self, index: usize) {
        if let Some((address, stream)) = self.cut(index) {
            self.router.expire(address, stream);
        }
    }

    fn reconnect(&mut self, index: usize) {
        if self.sessions[index].mailbox.is_none() {
            self.sessions[index].mailbox = Some(Mailbox::new(Address(index as u64), &self.numbers, Box::new(())));
            self.calls(index).resume();
        }
    }

    fn change_leader(&mut self) {
        (CALLER..=SPARE).for_each(|index| _ = self.cut(index));
        self.router = Router::taking_over();
    }

    /// Moves frames until none is left.
    fn settle(&mut self) {
        while (CALLER..=SPARE).filter(|&at| self.send(at) | self.forward(at) | self.receive(at)).count() > 0 {}
    }

    /// Moves all frames of one session to the mailboxes.
    fn upload(&mut self, index: usize) {
        while self.send(index) | self.forward(index) {}
    }

    fn send(&mut self, index: usize) -> bool {
        let Some(mailbox) = self.sessions[index].mailbox.clone() else { return false };
        if let Some((ticket, request)) = self.calls(index).next_request() {
            let reply = self.serve(Address(index as u64), &mailbox, request).map_err(Status::from);
            self.calls(index).answered(ticket, reply);
            return true;
        }
        let Some(batch) = self.calls(index).next_batch() else { return false };
        self.sessions[index].sent.push_back(batch);
        true
    }

    fn forward(&mut self, index: usize) -> bool {
        let session = &mut self.sessions[index];
        let (Some(mailbox), Some(batch)) = (&session.mailbox, session.sent.pop_front()) else { return false };
        batch.frames.iter().for_each(|frame| validate::frame(frame).unwrap());
        self.batches += 1;
        self.router.connect(mailbox);
        self.dropped += self.router.forward(mailbox, batch.frames).dropped;
        true
    }

    fn receive(&mut self, index: usize) -> bool {
        let batch = self.sessions[index].mailbox.as_ref().map(|mailbox| mailbox.poll_batch(&context()));
        let Some(Poll::Ready(batch)) = batch else { return false };
        self.calls(index).receive(batch.unwrap());
        true
    }

    fn serve(
        &mut self,
        address: Address,
        mailbox: &Arc<Mailbox>,
        request: Request,
    ) -> Result<server_frame::Body, ApiError> {
        match request {
            Request::RegisterToolkit(request) => {
                self.router.connect(mailbox);
                let toolkit = request.toolkit.unwrap();
                self.router.register(Toolkit { address: address.0, provider: "ada".into(), ..toolkit })?;
                Ok(RegisterToolkitRequest::reply(RegisterToolkitResponse {}))
            }
            Request::UnregisterToolkit(request) => {
                self.router.toolkits.remove(address, &request.toolkit);
                Ok(UnregisterToolkitRequest::reply(UnregisterToolkitResponse {}))
            }
            Request::GetToolkit(request) => match self.router.find("", &request.toolkit) {
                Lookup::Found(found) => {
                    Ok(GetToolkitRequest::reply(GetToolkitResponse { toolkit: Some((*found).clone()) }))
                }
                _ => Err(ApiError::new(ErrorReason::ToolkitNotFound, "")),
            },
            other => panic!("{other:?}"),
        }
    }
}
