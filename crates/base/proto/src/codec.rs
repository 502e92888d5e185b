//! The codec of the generated services and clients.
//!
//! It differs from `tonic-prost` in two respects:
//!
//! - Undecodable bytes are reported as the sender's error, with the reason MALFORMED, and not as an internal error.
//! - The encoder reserves a message's whole size at once, so a batch of events is not copied while its buffer grows.

use std::marker::PhantomData;

use bytes::Buf;
use prost::{DecodeError, Message};
use tonic::Status;
use tonic::codec::{Codec, DecodeBuf, Decoder, EncodeBuf, Encoder};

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
    type Encoder = MessageEncoder<T>;
    type Decoder = MessageDecoder<U>;

    fn encoder(&mut self) -> MessageEncoder<T> {
        MessageEncoder(PhantomData)
    }

    fn decoder(&mut self) -> MessageDecoder<U> {
        MessageDecoder(PhantomData)
    }
}

#[derive(Debug, Clone)]
pub struct MessageEncoder<T>(PhantomData<T>);

impl<T: Message> Encoder for MessageEncoder<T> {
    type Item = T;
    type Error = Status;

    fn encode(&mut self, message: T, buffer: &mut EncodeBuf<'_>) -> Result<(), Status> {
        buffer.reserve(message.encoded_len());
        message.encode_raw(buffer);
        Ok(())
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
