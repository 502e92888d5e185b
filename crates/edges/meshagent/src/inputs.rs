//! Routes the items of a client's input streams to their calls.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;

use conclave_edge::budget::{Charge, Footprint};
use tokio::sync::{Semaphore, mpsc};

use crate::call::{Chunk, Input};
use crate::content::Content;
use crate::error::{Code, Error, Result};
use crate::limits::{MAX_INPUT_BYTES, MAX_REQUESTS};

/// The input streams of one connection, by call id.
pub struct Inputs {
    /// A stream stays here until the client closes it, even if its handler has ended.
    open: HashMap<String, mpsc::UnboundedSender<Chunk>>,
    /// Items of unknown calls, oldest first. Python 0.31 sends a call's first item before the call.
    early: VecDeque<Item>,
    early_size: Charge,
    footprint: Footprint,
    space: Arc<Semaphore>,
}

/// An item of an input stream.
pub struct Item {
    pub call_id: String,
    pub content: Result<Content>,
    pub size_bytes: usize,
}

impl Inputs {
    pub fn new() -> Inputs {
        let space = Arc::new(Semaphore::new(MAX_INPUT_BYTES));
        let footprint = Footprint::current();
        Inputs { open: HashMap::new(), early: VecDeque::new(), early_size: footprint.kept(), footprint, space }
    }

    /// Opens the stream of a new call. Call [`Inputs::deliver_early`] once its handler runs.
    pub fn open(&mut self, call_id: &str) -> Result<Input> {
        if self.open.get(call_id).is_some_and(|stream| !stream.is_closed()) {
            return Err(Error::new(Code::Conflict, "tool_call_id is in use: give each call a new id"));
        }
        if self.open.len() >= 2 * MAX_REQUESTS {
            self.open.retain(|_, stream| !stream.is_closed());
        }
        let (stream, input) = Input::channel(self.space.clone());
        self.open.insert(call_id.to_owned(), stream);
        Ok(input)
    }

    /// Delivers the items that arrived before their call.
    pub async fn deliver_early(&mut self, call_id: &str) {
        let own;
        (own, self.early) = std::mem::take(&mut self.early).into_iter().partition(|item| item.call_id == call_id);
        for item in own {
            self.early_size.set(self.early_size.bytes() - item.size_bytes);
            self.deliver(item).await;
        }
    }

    /// Passes an item to its call. Waits while the connection's calls have too much unread input.
    pub async fn deliver(&mut self, item: Item) {
        let Some(stream) = self.open.get(&item.call_id) else { return self.keep(item) };
        let is_last = item.content.as_ref().is_ok_and(Content::is_close);
        if let Ok(space) = self.space.clone().acquire_many_owned(item.size_bytes.min(MAX_INPUT_BYTES) as u32).await {
            // A handler that has ended needs no input.
            let _ = stream.send((item.content, space, self.footprint.kept().of(item.size_bytes)));
        }
        if is_last {
            self.open.remove(&item.call_id);
        }
    }

    fn keep(&mut self, item: Item) {
        let mut bytes = self.early_size.bytes() + item.size_bytes;
        while (bytes > MAX_INPUT_BYTES || self.early.len() >= MAX_REQUESTS)
            && let Some(oldest) = self.early.pop_front()
        {
            bytes -= oldest.size_bytes;
        }
        self.early_size.set(bytes);
        self.early.push_back(item);
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use futures::FutureExt;
    use tokio::time::timeout;

    use super::*;

    fn item(content: Content, size_bytes: usize) -> Item {
        Item { call_id: "a".into(), content: Ok(content), size_bytes }
    }

    #[tokio::test]
    async fn item_that_precedes_its_call_is_delivered_first() {
        let mut inputs = Inputs::new();
        inputs.deliver(item(Content::text("start"), 1)).await;
        let mut input = inputs.open("a").unwrap();
        inputs.deliver_early("a").await;
        assert_eq!(inputs.open("a").err().unwrap().code, Code::Conflict);
        inputs.deliver(item(Content::close(), 1)).await;
        assert_eq!([input.next().await, input.next().await], [Ok(Some(Content::text("start"))), Ok(None)]);
        assert!(inputs.open.is_empty() && inputs.early.is_empty());
    }

    #[tokio::test]
    async fn input_of_a_lost_connection_never_looks_complete() {
        let mut inputs = Inputs::new();
        let mut input = inputs.open("a").unwrap();
        inputs.deliver(item(Content::empty(), 1)).await;
        drop(inputs);
        assert_eq!([input.next().await, input.next().await], [Ok(Some(Content::empty())), Err(Error::disconnected())]);
    }

    #[tokio::test(start_paused = true)]
    async fn unread_stream_is_stalled_only_once_it_holds_up_the_connection() {
        let interval = Duration::from_secs(1);
        let mut inputs = Inputs::new();
        let input = inputs.open("a").unwrap();
        inputs.deliver(item(Content::empty(), MAX_INPUT_BYTES - 1)).await;
        assert!(timeout(interval * 10, input.stalled(interval)).await.is_err());
        let handler = tokio::spawn(async move { input.stalled(interval).await });
        assert!(timeout(interval * 2, inputs.deliver(item(Content::empty(), 2))).await.is_ok());
        assert_eq!(handler.await.unwrap().code, Code::OperationFailed);
    }

    #[tokio::test]
    async fn unread_and_unclaimed_items_are_bounded() {
        let mut inputs = Inputs::new();
        for _ in 0..5 {
            inputs.deliver(item(Content::empty(), MAX_INPUT_BYTES / 2)).await;
        }
        assert_eq!(inputs.early.len(), 2);
        let mut input = inputs.open("a").unwrap();
        inputs.deliver_early("a").await;
        assert_eq!(inputs.deliver(item(Content::empty(), 1)).now_or_never(), None);
        input.next().await.unwrap();
        assert_eq!(inputs.deliver(item(Content::empty(), 1)).now_or_never(), Some(()));
    }
}
