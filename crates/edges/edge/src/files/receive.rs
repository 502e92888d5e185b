//! Stores the body of a PUT request as a file.

use std::time::Duration;

use conclave_client::{Client, ClientError, FileWriter, UploadOptions, content_type_of};
use conclave_proto::status::ApiError;
use conclave_proto::v1::file_condition::Kind;
use conclave_proto::v1::{ErrorReason, File, FileCondition, GetUploadRequest};
use http::header::{self, HeaderMap, HeaderName};
use http_body_util::BodyExt;
use tokio::time::timeout;

use super::digest::Digests;
use super::{IDLE_TIMEOUT, admit, continuing};
use crate::web::read_body;
use crate::{Body, refusal, unavailable};

/// Time after which the room removes the upload of a gateway that has died. An HTTP client cannot resume it.
const UPLOAD_TTL: Duration = Duration::from_secs(10 * 60);
/// The media type that curl sends unless it is given one.
const FORM: &str = "application/x-www-form-urlencoded";

/// Creates or replaces the file `rooms/{room}/files/{path}`. It honours `If-Match` and `If-None-Match: *`. A body that
/// ends early, or lacks the stated checksum, changes nothing.
pub async fn receive(
    client: &Client,
    name: impl Into<String>,
    headers: &HeaderMap,
    mut body: Body,
) -> Result<File, ClientError> {
    let name: String = name.into();
    let length = http_body::Body::size_hint(&body).upper().unwrap_or(u64::MAX);
    let admission = async {
        let options = options(&name, headers).map_err(refusal)?;
        let digests = Digests::stated_in(headers).map_err(refusal)?;
        check_access(client, &name).await?;
        Ok::<_, ClientError>((continuing(client).upload(options), digests, admit(length).await?))
    };
    let (writer, digests, permit) = match admission.await {
        Ok(admitted) => admitted,
        // Such a client holds its body back.
        Err(error) if headers.contains_key(header::EXPECT) => return Err(error),
        Err(error) => return discard(body, error).await,
    };
    // If the client leaves, this future is dropped. The task then finds the body broken, and removes the upload.
    let task = tokio::spawn(async move {
        let _permit = permit;
        match Box::pin(store(writer, digests, &mut body)).await {
            Ok(file) => Ok(file),
            Err(error) => discard(body, error).await,
        }
    });
    task.await.map_err(|_| unavailable("the gateway is stopping"))?
}

/// Has the room check the path and the permission, so that a stranger's body takes neither memory nor a turn.
async fn check_access(client: &Client, name: &str) -> Result<(), ClientError> {
    match client.get_upload(GetUploadRequest { name: name.to_owned(), upload: "0".to_owned() }).await {
        Err(error) if error.reason != Some(ErrorReason::UploadNotFound) => Err(error),
        _ => Ok(()),
    }
}

async fn store(mut writer: FileWriter, digests: Digests, body: &mut Body) -> Result<File, ClientError> {
    if let Err(error) = copy(body, digests, &mut writer).await {
        writer.abort().await;
        return Err(error);
    }
    writer.finish().await
}

async fn copy(body: &mut Body, mut digests: Digests, writer: &mut FileWriter) -> Result<(), ClientError> {
    let broken = || ApiError::new(ErrorReason::Malformed, "the body was cut off or stalled; send it again");
    loop {
        let data = match timeout(IDLE_TIMEOUT, body.frame()).await {
            Ok(None) => return digests.verify().map_err(refusal),
            Ok(Some(Ok(frame))) => frame.into_data().unwrap_or_default(),
            _ => return Err(refusal(broken())),
        };
        digests.update(&data);
        writer.write(data).await?;
    }
}

/// Fails after reading some more of the body. Otherwise a reset could reach the client before the error does.
async fn discard(body: Body, error: ClientError) -> Result<File, ClientError> {
    let _ = read_body(body, 0).await;
    Err(error)
}

fn options(name: &str, headers: &HeaderMap) -> Result<UploadOptions, ApiError> {
    let text = |name: HeaderName| headers.get(name).map(|value| value.to_str().unwrap_or_default());
    for unsupported in [header::CONTENT_RANGE, header::CONTENT_ENCODING] {
        if headers.get(&unsupported).is_some_and(|value| value != "identity") {
            return Err(ApiError::field_invalid(
                unsupported.as_str(),
                "must be left out: send the whole file as it is",
            ));
        }
    }
    let condition = match (text(header::IF_MATCH), text(header::IF_NONE_MATCH)) {
        (None, None) => None,
        (None, Some("*")) => Some(Kind::Absent(true)),
        (Some("*"), None) => Some(Kind::Absent(false)),
        (Some(tag), None) if !tag.contains(',') => {
            Some(Kind::Etag(tag.trim_matches('"').split('-').next().unwrap_or_default().to_owned()))
        }
        _ => return Err(ApiError::field_invalid("condition", "must be If-Match with one tag, or If-None-Match: *")),
    };
    let given_type = text(header::CONTENT_TYPE).filter(|given| !matches!(*given, "" | FORM));
    Ok(UploadOptions {
        name: name.to_owned(),
        content_type: given_type.unwrap_or(content_type_of(name)).to_owned(),
        size: text(header::CONTENT_LENGTH).and_then(|length| length.parse().ok()),
        condition: condition.map(|kind| FileCondition { kind: Some(kind) }),
        ttl: Some(UPLOAD_TTL),
        ..Default::default()
    })
}
