//! Makes a gRPC call with dynamic messages, directly on the gateway's service.

use bytes::{Buf, BufMut, Bytes, BytesMut};
use conclave_edge::HttpService;
use conclave_proto::status::ApiError;
use http::header::CONTENT_TYPE;
use http::{HeaderMap, HeaderValue, Request, Uri, Version};
use http_body::Frame;
use http_body_util::{BodyExt, StreamBody};
use prost::Message;
use prost_reflect::{DynamicMessage, MessageDescriptor};
use tokio::sync::oneshot;
use tonic::body::Body;
use tonic::{Code, Status};
use tower::ServiceExt;

use crate::problem::Problem;
use crate::routes::Route;

/// Size of the prefix of a gRPC message: a compression flag and a length.
const PREFIX_BYTES: usize = 5;

/// The responses of an accepted call. Dropping them cancels the call.
pub struct Responses {
    descriptor: MessageDescriptor,
    body: Body,
    unread: BytesMut,
    /// The call's final status, once it has arrived.
    status: Option<Status>,
}

/// Calls the route's method.
///
/// `message` runs only when the gateway asks for the request, which it does after it has admitted the call. So no body
/// is buffered or parsed for a caller without a valid credential, or beyond the gateway's limit on calls.
pub async fn start(
    api: HttpService,
    route: &Route,
    headers: HeaderMap,
    message: impl Future<Output = Result<DynamicMessage, Problem>>,
) -> Result<Responses, Problem> {
    let (admit, admitted) = oneshot::channel();
    let (supply, supplied) = oneshot::channel::<Bytes>();
    let body = StreamBody::new(futures::stream::once(async move {
        let _ = admit.send(());
        supplied.await.map(Frame::data)
    }));
    let calling = async {
        let Ok(response) = api.oneshot(grpc_request(route, headers, Body::new(body))).await;
        let (head, body) = response.into_parts();
        match Status::from_header_map(&head.headers) {
            Some(status) if status.code() != Code::Ok => Err(Problem::from(status)),
            status => Ok(Responses { descriptor: route.descriptor.output(), body, unread: BytesMut::new(), status }),
        }
    };
    let supplying = async {
        if admitted.await.is_ok() {
            // Sending fails only if the call has ended, and `calling` reports why.
            let _ = supply.send(framed(&message.await?));
        }
        Ok(())
    };
    futures::future::try_join(calling, supplying).await.map(|(responses, ())| responses)
}

impl Responses {
    /// Returns the next response, or `None` once the call has ended with success.
    pub async fn next(&mut self) -> Result<Option<DynamicMessage>, Problem> {
        loop {
            if let Some(encoded) = self.take_message() {
                let decoded = DynamicMessage::decode(self.descriptor.clone(), encoded);
                return decoded.map(Some).map_err(|_| ApiError::internal("a host's response").into());
            }
            if let Some(status) = &self.status {
                return if status.code() == Code::Ok { Ok(None) } else { Err(status.clone().into()) };
            }
            match self.body.frame().await.ok_or_else(ApiError::outcome_unknown)??.into_data() {
                Ok(data) => self.unread.extend_from_slice(&data),
                Err(frame) => self.status = frame.trailers_ref().and_then(Status::from_header_map),
            }
        }
    }

    /// Returns the response of a unary call.
    pub async fn single(mut self) -> Result<DynamicMessage, Problem> {
        match (self.next().await?, self.next().await?) {
            (Some(response), None) => Ok(response),
            _ => Err(ApiError::internal("a host's response").into()),
        }
    }

    fn take_message(&mut self) -> Option<Bytes> {
        let end = PREFIX_BYTES + self.unread.get(1..PREFIX_BYTES)?.get_u32() as usize;
        let message = (self.unread.len() >= end).then(|| self.unread.split_to(end).freeze().slice(PREFIX_BYTES..))?;
        if self.unread.is_empty() {
            // An idle stream must not keep the memory of its largest response.
            self.unread = BytesMut::new();
        }
        Some(message)
    }
}

fn grpc_request(route: &Route, headers: HeaderMap, body: Body) -> Request<Body> {
    let mut request = Request::new(body);
    *request.method_mut() = http::Method::POST;
    *request.version_mut() = Version::HTTP_2;
    *request.uri_mut() = Uri::from_static(route.method.path);
    *request.headers_mut() = headers;
    request.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
    request
}

/// Encodes a message with its gRPC prefix.
pub fn framed(message: &impl Message) -> Bytes {
    let length = message.encoded_len();
    let mut framed = Vec::with_capacity(PREFIX_BYTES + length);
    framed.put_u8(0);
    framed.put_u32(length as u32);
    message.encode(&mut framed).expect("a vector grows as needed");
    framed.into()
}
