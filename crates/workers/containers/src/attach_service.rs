//! Serves `conclave.attach.v1.AttachService`, which a gateway mounts like an edge.

use std::future::pending;

use conclave_client::ClientError;
use conclave_edge::containers::{Attachment, ContainerStreams, Input, Output, Target};
use conclave_edge::{Body, Edge, HttpService, Outcome, refusal, web};
use conclave_proto::codec::MessageCodec;
use conclave_proto::status::ApiError;
use conclave_proto::v1::{ContainerInput, ContainerOutput, container_input};
use futures::channel::mpsc;
use futures::stream::BoxStream;
use futures::{FutureExt, SinkExt, StreamExt, TryStreamExt};
use tonic::{Request, Response, Status, Streaming};
use tower::service_fn;

use crate::attach::until_failure;
use crate::error::invalid;
use crate::{Containers, Result};

/// The gRPC path of the only method.
pub const ATTACH_METHOD: &str = "/conclave.attach.v1.AttachService/Attach";
pub const PATHS: [&str; 1] = [ATTACH_METHOD];
/// One MiB of data, and the fields around it.
const MAX_MESSAGE_BYTES: usize = (1 << 20) + 1024;

type Outputs = BoxStream<'static, Result<ContainerOutput, Status>>;

pub fn service(edge: Edge, containers: Containers) -> HttpService {
    let method = service_fn(move |request| answer(edge.clone(), containers.clone(), request).boxed());
    HttpService::new(service_fn(move |request: http::Request<Body>| {
        let method = method.clone();
        let grpc = tonic::server::Grpc::new(MessageCodec::<ContainerOutput, ContainerInput>::default());
        async move { Ok(grpc.max_decoding_message_size(MAX_MESSAGE_BYTES).streaming(method, request).await) }
    }))
}

async fn answer(
    edge: Edge,
    containers: Containers,
    request: Request<Streaming<ContainerInput>>,
) -> Result<Response<Outputs>, Status> {
    let (metadata, _, messages) = request.into_parts();
    let headers = metadata.into_headers();
    let operation = edge.operation("attach", &headers);
    let opened = Box::pin(open(&edge, &containers, web::bearer(&headers), messages)).await;
    operation.finish(if opened.is_ok() { Outcome::Ok } else { Outcome::Refused });
    opened.map(Response::new).map_err(|error| error.to_status())
}

async fn open(
    edge: &Edge,
    containers: &Containers,
    credential: Option<&str>,
    mut messages: Streaming<ContainerInput>,
) -> Result<Outputs> {
    let caller = edge.authenticate(credential.ok_or_else(|| refusal(ApiError::token_missing()))?).await?;
    let first = tokio::time::timeout(web::BODY_TIMEOUT, messages.message()).await;
    let first = first.unwrap_or(Ok(None))?.unwrap_or_default();
    let target = match first.target.ok_or_else(|| invalid("target", "must be set in the first message"))? {
        container_input::Target::Log(log) => Target::Log { follow: log.follow, tail: log.tail },
        container_input::Target::Exec(exec) => {
            Target::Exec { command: exec.command, terminal: first.terminal.map(size) }
        }
        container_input::Target::Port(port @ 1..=65_535) => Target::Port(port as u16),
        container_input::Target::Port(_) => return Err(invalid("port", "must be 1 to 65535")),
    };
    // A client can delay its first message until the token has ended.
    caller.check().await?;
    let Attachment { input, output } = containers.attach(caller, first.name, target).await?;
    let output = until_failure(output, feed(messages, input).boxed()).map_ok(|output| match output {
        Output::Bytes(data) => ContainerOutput { data, ..Default::default() },
        Output::StandardError(standard_error) => ContainerOutput { standard_error, ..Default::default() },
        Output::Exit(code) => ContainerOutput { exit_code: Some(code), ..Default::default() },
    });
    Ok(output.map_err(|error| error.to_status()).boxed())
}

/// Passes the client's messages on. Returns only if one is bad.
async fn feed(mut messages: Streaming<ContainerInput>, mut input: mpsc::Sender<Input>) -> ClientError {
    while let Some(message) = messages.next().await {
        let ContainerInput { terminal, data, .. } = match message {
            Ok(message) => message,
            Err(status) => return status.into(),
        };
        let resize = terminal.map(size).map(|(width, height)| Input::Resize { width, height });
        for next in resize.into_iter().chain((!data.is_empty()).then_some(Input::Bytes(data))) {
            // A program may close its input, and go on writing.
            let _ = input.send(next).await;
        }
    }
    drop(input);
    pending().await
}

fn size(terminal: container_input::Terminal) -> (u16, u16) {
    (terminal.width.try_into().unwrap_or(u16::MAX), terminal.height.try_into().unwrap_or(u16::MAX))
}
