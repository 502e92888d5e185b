//! Serves `/v1/rooms/{room}/files/{path}` with the file's bytes as the body. These routes take many calls each, so
//! they alone do not come from the descriptor.

use conclave_client::{Client, ClientError};
use conclave_edge::files::{self, Disposition};
use conclave_edge::{Body, web};
use conclave_proto::status::ApiError;
use conclave_proto::v1::{File, PutFileResponse};
use http::header::ETAG;
use http::request::Parts;
use http::{HeaderValue, Method, Response};
use prost_reflect::{DynamicMessage, MessageDescriptor};

use crate::json::write::{self, Values};
use crate::problem::Problem;
use crate::routes::{Route, Routes};
use crate::serve::json_response;

/// Returns a client of the gateway for a credential.
pub type Connect = Box<dyn FnOnce(&str) -> Result<Client, ClientError> + Send>;

/// Returns the route of `DeleteFile` if `path` names a file and has no verb. The content shares that route's path.
pub fn route<'a>(routes: &'a Routes, path: &str) -> Option<&'a Route> {
    let found = path.contains("/files/").then(|| routes.find(&Method::DELETE, path).ok())?;
    found.filter(|route| route.method.name == "DeleteFile")
}

/// Returns the type of the answer to PUT.
pub fn written_type(route: &Route) -> Option<MessageDescriptor> {
    route.descriptor.parent_pool().get_message_by_name("conclave.v1.PutFileResponse")
}

pub async fn answer(connect: Connect, route: &Route, head: &Parts, body: &mut Body) -> Result<Response<Body>, Problem> {
    let name = route.template.bind(head.uri.path())?.resource.unwrap_or_default();
    let signature = web::query(&head.uri, "signature");
    let credential = signature.as_deref().or(web::bearer(&head.headers)).filter(|credential| !credential.is_empty());
    let client = connect(credential.ok_or_else(ApiError::token_missing)?).map_err(|_| ApiError::token_invalid())?;
    let client = client.with_headers(web::trace_context(&head.headers));
    if head.method == Method::PUT {
        return written(route, files::receive(&client, name, &head.headers, std::mem::take(body)).await?);
    }
    let disposition = match web::query(&head.uri, "download").as_deref() {
        None | Some("false") => Disposition::Inline,
        Some("" | "true") => Disposition::Attachment,
        Some(_) => return Err(ApiError::field_invalid("download", "must be true or false").into()),
    };
    Ok(files::respond(&client, name, &head.method, &head.headers, disposition).await?)
}

fn written(route: &Route, file: File) -> Result<Response<Body>, Problem> {
    let internal = || ApiError::internal("the description of a file");
    let tag = HeaderValue::try_from(files::entity_tag(&file)).map_err(|_| internal())?;
    let mut message = DynamicMessage::new(written_type(route).ok_or_else(internal)?);
    message.transcode_from(&PutFileResponse { revision: file.revision, file: Some(file) }).map_err(|_| internal())?;
    let mut json = Vec::new();
    write::append(&mut json, &message, Values::Base64);
    json.push(b'\n');
    let mut response = json_response(json.into());
    response.headers_mut().insert(ETAG, tag);
    Ok(response)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::routes::ROUTES;

    #[test]
    fn only_the_path_of_a_file_without_a_verb_serves_content() {
        for path in ["files/a/b.txt", "files/12:30", "files/a%3Aread"] {
            assert!(route(&ROUTES, &format!("/v1/rooms/lab/{path}")).is_some(), "{path}");
        }
        for path in ["files", "files/a:read", "state/files/a"] {
            assert!(route(&ROUTES, &format!("/v1/rooms/lab/{path}")).is_none(), "{path}");
        }
    }
}
