//! Answers GET and HEAD with the content of a file.

use conclave_client::{Client, ClientError, FileReader};
use conclave_proto::v1::GetFileRequest;
use http::header::{CONTENT_LENGTH, CONTENT_RANGE, IF_NONE_MATCH};
use http::{HeaderMap, HeaderValue, Method, Response, StatusCode};
use http_body::Frame;
use http_body_util::{Full, StreamBody};
use tokio::sync::mpsc;
use tokio_util::task::AbortOnDropHandle;

use super::headers::{Disposition, describe, entity_tag};
use super::selection::select;
use super::{IDLE_TIMEOUT, Permit, admit, continuing};
use crate::Body;

/// Size of the pieces of a body. A client must read one within [`IDLE_TIMEOUT`].
const PIECE_BYTES: usize = 128 << 10;
/// Size up to which a file comes with its description. It fits the buffer that each connection has anyway.
const SMALL_FILE_BYTES: u32 = 16 << 10;

/// Returns the response for the file `rooms/{room}/files/{path}`. It honours `Range` and the conditions on the entity
/// tag. The edge words the errors.
pub async fn respond(
    client: &Client,
    name: impl Into<String>,
    method: &Method,
    headers: &HeaderMap,
    disposition: Disposition,
) -> Result<Response<Body>, ClientError> {
    let name: String = name.into();
    let (file, content) = if method == Method::GET && !headers.contains_key(IF_NONE_MATCH) {
        client.get_file_with_small_content(name.clone(), SMALL_FILE_BYTES).await?
    } else {
        let request = GetFileRequest { name: name.clone(), ..Default::default() };
        (client.get_file(request).await?.file.unwrap_or_default(), None)
    };
    let size = file.size_bytes;
    let (status, range) = select(headers, &entity_tag(&file), size);
    let length = range.end - range.start;

    let mut response = Response::new(Body::empty());
    *response.status_mut() = status;
    *response.headers_mut() = describe(&file, disposition);
    let content_range = match status {
        StatusCode::PARTIAL_CONTENT => Some(format!("bytes {}-{}/{size}", range.start, range.end - 1)),
        StatusCode::RANGE_NOT_SATISFIABLE => Some(format!("bytes */{size}")),
        _ => None,
    };
    if let Some(Ok(value)) = content_range.map(HeaderValue::try_from) {
        response.headers_mut().insert(CONTENT_RANGE, value);
    }
    if status.is_success() {
        response.headers_mut().insert(CONTENT_LENGTH, HeaderValue::from(length));
    }
    if let Some(content) = content {
        *response.body_mut() = Body::new(Full::new(content.slice(range.start as usize..range.end as usize)));
    } else if length > 0 && method != Method::HEAD {
        let permit = admit(length).await?;
        let reader = continuing(client).download_version(name, file.etag, range).await?;
        *response.body_mut() = body(reader, length, permit);
    }
    Ok(response)
}

/// Reads in a task, which can free its memory although a stalled client keeps the body from being polled. A body that
/// ends early ends with an error, so the client cannot take it for complete.
fn body(mut reader: FileReader, length: u64, permit: Permit) -> Body {
    let (sender, pieces) = mpsc::channel::<bytes::Bytes>(1);
    let task = AbortOnDropHandle::new(tokio::spawn(async move {
        let _permit = permit;
        while let Ok(Some(mut chunk)) = reader.next().await {
            while !chunk.is_empty() {
                let piece = chunk.split_to(chunk.len().min(PIECE_BYTES));
                if sender.send_timeout(piece, IDLE_TIMEOUT).await.is_err() {
                    return;
                }
            }
        }
    }));
    let frames = futures::stream::try_unfold((pieces, task, length), |(mut pieces, task, left)| async move {
        match pieces.recv().await {
            Some(piece) => {
                let left = left - piece.len() as u64;
                Ok(Some((Frame::data(piece), (pieces, task, left))))
            }
            None if left == 0 => Ok(None),
            None => Err(tonic::Status::unavailable("the download broke off")),
        }
    });
    Body::new(StreamBody::new(frames))
}
