//! Tells a service that is silent from one that is still receiving a long upload.

use std::pin::Pin;
use std::task::{Context, Poll, ready};

use conclave_edge::Body;
use http_body::{Frame, SizeHint};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use crate::serve::visit::SILENCE;

/// Returns the body, and a future that completes [`SILENCE`] after its last piece.
pub fn watch(body: Body) -> (Body, impl Future<Output = ()>) {
    let (tx, mut pieces) = watch::channel(());
    let silence = async move {
        while let Ok(changed) = timeout(SILENCE, pieces.changed()).await {
            if changed.is_err() {
                return sleep(SILENCE).await;
            }
        }
    };
    (Body::new(Watched { body, tx }), silence)
}

/// Unlike a mapped body, this one keeps its size.
struct Watched {
    body: Body,
    tx: watch::Sender<()>,
}

impl http_body::Body for Watched {
    type Data = bytes::Bytes;
    type Error = tonic::Status;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<tonic::Result<Frame<Self::Data>>>> {
        let frame = ready!(Pin::new(&mut self.body).poll_frame(cx));
        self.tx.send_replace(());
        Poll::Ready(frame)
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

#[cfg(test)]
mod tests {
    use futures::{StreamExt, stream};
    use http_body_util::{BodyExt, StreamBody};
    use tokio::time::Instant;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn silence_begins_with_the_end_of_a_steady_upload() {
        let pieces = stream::iter(0..6)
            .then(|_| sleep(SILENCE / 2))
            .map(|()| tonic::Result::<_>::Ok(Frame::data(bytes::Bytes::from("a"))));
        let (body, silence) = watch(Body::new(StreamBody::new(pieces)));
        let start = Instant::now();
        tokio::spawn(body.collect());
        silence.await;
        assert_eq!(start.elapsed().as_secs(), 4 * SILENCE.as_secs());
    }
}
