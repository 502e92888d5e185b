//! The body of a gRPC stream that keeps no buffer between its frames.

use std::pin::Pin;
use std::task::{Context, Poll};

use bytes::{BufMut, Bytes};
use http::HeaderMap;
use http_body::{Body, Frame};
use prost::Message;
use tonic::Status;
use tonic::codegen::BoxStream;

/// Messages that are ready join a frame until it has this size.
const FRAME_BYTES: usize = 32 << 10;
/// The flag of compression, and the length.
const PREFIX_BYTES: usize = 5;

/// tonic's own body keeps the capacity of its largest message for as long as the stream is open, where no budget sees
/// it. Here each frame owns its memory, which is free once the frame is written.
pub enum MessageBody<M> {
    Open(BoxStream<M>),
    Ending(Status),
    Ended,
}

impl<M: Message> Body for MessageBody<M> {
    type Data = Bytes;
    type Error = Status;

    fn poll_frame(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Result<Frame<Bytes>, Status>>> {
        let mut data = Vec::new();
        while let MessageBody::Open(messages) = &mut *self
            && data.len() < FRAME_BYTES
        {
            match messages.as_mut().poll_next(cx) {
                Poll::Ready(Some(Ok(message))) => append(&mut data, &message),
                Poll::Ready(Some(Err(status))) => *self = MessageBody::Ending(status),
                Poll::Ready(None) => *self = MessageBody::Ending(Status::ok("")),
                Poll::Pending if data.is_empty() => return Poll::Pending,
                Poll::Pending => break,
            }
        }
        if !data.is_empty() {
            return Poll::Ready(Some(Ok(Frame::data(data.into()))));
        }
        let MessageBody::Ending(status) = std::mem::replace(&mut *self, MessageBody::Ended) else {
            return Poll::Ready(None);
        };
        let mut trailers = HeaderMap::new();
        Poll::Ready(Some(status.add_header(&mut trailers).map(|()| Frame::trailers(trailers))))
    }

    fn is_end_stream(&self) -> bool {
        matches!(self, MessageBody::Ended)
    }
}

fn append(data: &mut Vec<u8>, message: &impl Message) {
    let length = message.encoded_len();
    data.reserve(PREFIX_BYTES + length);
    data.put_u8(0);
    data.put_u32(length as u32);
    message.encode_raw(data);
}

#[cfg(test)]
mod tests {
    use futures::stream;
    use http_body_util::BodyExt;

    use super::*;

    #[tokio::test]
    async fn each_frame_owns_its_memory_and_the_status_comes_last() {
        let messages = [Ok("a".repeat(FRAME_BYTES)), Ok("b".into()), Ok("c".into()), Err(Status::not_found("gone"))];
        let mut body = MessageBody::Open(Box::pin(stream::iter(messages)));
        let mut next = async || body.frame().await.unwrap().unwrap();
        assert!(next().await.into_data().unwrap().is_unique());
        assert_eq!(next().await.into_data().unwrap(), b"\0\0\0\0\x03\n\x01b\0\0\0\0\x03\n\x01c"[..]);
        let status = Status::from_header_map(&next().await.into_trailers().unwrap()).unwrap();
        assert_eq!((status.code(), status.message()), (tonic::Code::NotFound, "gone"));
        assert!(body.frame().await.is_none());
    }
}
