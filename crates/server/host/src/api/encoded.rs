//! Serves unary calls on encoded messages, so that tonic's server code is compiled once and not for each method.

use std::sync::Arc;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use conclave_auth::Claims;
use conclave_proto::status::ApiError;
use conclave_proto::v1::ErrorReason;
use futures::future::BoxFuture;
use prost::Message;
use tonic::Status;
use tonic::codec::{Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};

use super::calls::{PublicApi, Unary};
use crate::memory::{LARGE_ANSWER_BYTES, MemoryShare};

/// Length of a gRPC message's prefix.
const PREFIX_BYTES: usize = 5;

/// An encoded response with its gRPC prefix, and the share against which it counts.
pub struct Prefixed(pub Bytes, pub Option<MemoryShare>);

/// Starts one method on an encoded request.
pub type Start = for<'a> fn(&'a PublicApi, Arc<Claims>, Bytes) -> BoxFuture<'a, Result<Prefixed, Status>>;

pub fn start<R: Unary>(
    api: &PublicApi,
    claims: Arc<Claims>,
    request: Bytes,
) -> BoxFuture<'_, Result<Prefixed, Status>> {
    Box::pin(async move {
        let bytes = request.len();
        let request = R::decode(request).map_err(|error| ApiError::new(ErrorReason::Malformed, error.to_string()))?;
        let response = api.unary(claims.clone(), request, bytes).await?;
        let length = response.encoded_len();
        let share = (length >= LARGE_ANSWER_BYTES).then(|| api.serving.memory.output.of(&claims));
        if let Some(share) = &share {
            share.check_answer(&R::METHOD, length)?;
        }
        let mut prefixed = BytesMut::with_capacity(PREFIX_BYTES + length);
        prefixed.put_uint(length as u64, PREFIX_BYTES);
        response.encode_raw(&mut prefixed);
        Ok(Prefixed(prefixed.freeze(), share))
    })
}

/// Passes encoded messages through.
pub struct BytesCodec;

impl Codec for BytesCodec {
    type Encode = Prefixed;
    type Decode = Bytes;
    type Encoder = BytesCodec;
    type Decoder = BytesCodec;

    fn encoder(&mut self) -> BytesCodec {
        BytesCodec
    }

    fn decoder(&mut self) -> BytesCodec {
        BytesCodec
    }
}

impl Encoder for BytesCodec {
    type Item = Prefixed;
    type Error = Status;

    fn encode(&mut self, Prefixed(response, _): Prefixed, buffer: &mut EncodeBuf<'_>) -> Result<(), Status> {
        // Tonic writes the prefix itself.
        buffer.put_slice(&response[PREFIX_BYTES..]);
        Ok(())
    }
}

impl Decoder for BytesCodec {
    type Item = Bytes;
    type Error = Status;

    fn decode(&mut self, buffer: &mut DecodeBuf<'_>) -> Result<Option<Bytes>, Status> {
        Ok(Some(buffer.copy_to_bytes(buffer.remaining())))
    }
}
