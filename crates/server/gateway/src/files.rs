//! Moves the content of large files between clients and the object store, so that clients see one API for both homes.
//!
//! Each part is one object. The room records the upload before its first object, chooses the objects' prefix, and
//! later hands that prefix to a worker for deletion. The hosts check every permission before an object is touched.

mod download;
mod objects;
mod upload;

use bytes::Bytes;
use conclave_proto::methods::Method;
use http::Response;
use tonic::Status;
use tonic::body::Body;

use crate::auth::Authority;
use crate::frames::{PREFIX_BYTES, Run, framed};
use crate::unary::{Call, malformed};
use crate::wire;
pub use objects::FileObjects;

/// A method for which the gateway does more than forward the request.
#[derive(Clone, Copy)]
pub enum FileMethod {
    CreateUpload,
    UploadPart,
    ReadFile,
    SignFileUrl,
}

impl FileMethod {
    pub fn of(method: &Method) -> Option<FileMethod> {
        match method.name {
            "CreateUpload" => Some(FileMethod::CreateUpload),
            "UploadPart" => Some(FileMethod::UploadPart),
            "ReadFile" => Some(FileMethod::ReadFile),
            "SignFileUrl" => Some(FileMethod::SignFileUrl),
            _ => None,
        }
    }

    pub async fn answer(self, authority: &Authority, call: &Call<'_>, request: Run) -> Result<Response<Body>, Status> {
        let objects = authority.file_objects.as_ref();
        match self {
            FileMethod::CreateUpload => Ok(upload::create(objects, call, request).await?.into_response()),
            FileMethod::UploadPart => Ok(upload::part(objects, call, request).await?.into_response()),
            FileMethod::ReadFile => download::read(objects, call, request).await,
            FileMethod::SignFileUrl => {
                let url = authority.sign_file_url(&call.caller.identity(), &decode(&request.into_bytes())?)?;
                Ok(wire::answered(framed(&url)))
            }
        }
    }
}

/// Decodes a message that has its gRPC prefix. Fields of bytes are not copied.
fn decode<M: prost::Message + Default>(framed: &Bytes) -> Result<M, Status> {
    M::decode(framed.slice(PREFIX_BYTES.min(framed.len())..))
        .map_err(|_| malformed("the message is not valid protobuf"))
}
