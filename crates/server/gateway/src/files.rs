//! Moves the content of large files between clients and the object store, so that clients see one API for both homes.
//!
//! Each part is one object. The room records the upload before its first object, chooses the objects' prefix, and
//! later hands that prefix to a worker for deletion. The hosts check every permission before an object is touched.

mod download;
mod links;
mod objects;
mod upload;

use bytes::Bytes;
use conclave_proto::methods::{Call as _, Method};
use conclave_proto::v1::{FinishUploadRequest, PutFileRequest};
use tonic::Status;

use crate::auth::Authority;
use crate::frames::{PREFIX_BYTES, Run, framed};
use crate::unary::{Call, malformed};
pub use objects::FileObjects;

/// A method for which the gateway does more than forward the request.
#[derive(Clone, Copy)]
pub enum FileMethod {
    PutFile,
    FinishUpload,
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
            "PutFile" => Some(FileMethod::PutFile),
            "FinishUpload" => Some(FileMethod::FinishUpload),
            "ReadFile" => Some(FileMethod::ReadFile),
            "SignFileUrl" => Some(FileMethod::SignFileUrl),
            _ => None,
        }
    }

    pub async fn answer(self, authority: &Authority, call: &Call<'_>, request: Run) -> Result<Bytes, Status> {
        let objects = authority.file_objects.as_ref();
        links::check_size(self, call, &request)?;
        match self {
            FileMethod::PutFile => {
                Ok(links::store(authority, call, request, &PutFileRequest::METHOD).await?.into_bytes())
            }
            FileMethod::FinishUpload => {
                Ok(links::store(authority, call, request, &FinishUploadRequest::METHOD).await?.into_bytes())
            }
            FileMethod::CreateUpload => Ok(upload::create(objects, call, request).await?.into_bytes()),
            FileMethod::UploadPart => Ok(upload::part(objects, call, request).await?.into_bytes()),
            FileMethod::ReadFile => download::read(objects, call, request).await,
            FileMethod::SignFileUrl => {
                let url = authority.sign_file_url(&call.caller.identity(), &decode(&request.into_bytes())?).await?;
                // The link belongs to the room that had the name just now, so the caller is checked afterwards.
                crate::room_lives::check(call.core, call.caller).await?;
                Ok(framed(&url))
            }
        }
    }
}

/// Decodes a message that has its gRPC prefix. Fields of bytes are not copied.
fn decode<M: prost::Message + Default>(framed: &Bytes) -> Result<M, Status> {
    M::decode(framed.slice(PREFIX_BYTES.min(framed.len())..))
        .map_err(|_| malformed("the message is not valid protobuf"))
}
