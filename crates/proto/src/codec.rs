//! The codec of the generated services and clients.
//!
//! It encodes like `tonic-prost`. Decoding differs in one respect: undecodable bytes are reported as the sender's
//! error, with the reason MALFORMED, whereas `tonic-prost` reports an internal error without a reason.

use std::marker::PhantomData;

use bytes::Buf;
use prost::{DecodeError, Message};
use tonic::Status;
use tonic::codec::{Codec, DecodeBuf, Decoder};
use tonic_prost::ProstEncoder;

use crate::status::ApiError;
use crate::v1::ErrorReason;

/// A type that can be decoded from an incoming message; usually the generated type.
pub trait FromMessage: Sized {
    fn from_message(message: impl Buf) -> Result<Self, DecodeError>;
}

impl<M: Message + Default> FromMessage for M {
    fn from_message(message: impl Buf) -> Result<Self, DecodeError> {
        M::decode(message)
    }
}

/// A codec that encodes `T` and decodes `U`.
#[derive(Debug, Clone)]
pub struct MessageCodec<T, U>(PhantomData<(T, U)>);

impl<T, U> Default for MessageCodec<T, U> {
    fn default() -> Self {
        MessageCodec(PhantomData)
    }
}

impl<T, U> Codec for MessageCodec<T, U>
where
    T: Message + Send + 'static,
    U: FromMessage + Send + 'static,
{
    type Encode = T;
    type Decode = U;
    type Encoder = ProstEncoder<T>;
    type Decoder = MessageDecoder<U>;

    fn encoder(&mut self) -> ProstEncoder<T> {
        ProstEncoder::default()
    }

    fn decoder(&mut self) -> MessageDecoder<U> {
        MessageDecoder(PhantomData)
    }
}

#[derive(Debug, Clone)]
pub struct MessageDecoder<U>(PhantomData<U>);

impl<U: FromMessage> Decoder for MessageDecoder<U> {
    type Item = U;
    type Error = Status;

    fn decode(&mut self, bytes: &mut DecodeBuf<'_>) -> Result<Option<U>, Status> {
        let message = U::from_message(bytes);
        message.map(Some).map_err(|error| ApiError::new(ErrorReason::Malformed, error.to_string()).into())
    }
}
