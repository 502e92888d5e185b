//! `DocumentService`.

use std::sync::Arc;

use conclave_auth::Claims;
use conclave_document::Change;
use conclave_proto::resource::DocumentResource;
use conclave_proto::v1;
use conclave_proto::v1::document_service_server::DocumentService;
use conclave_proto::v1::server_frame::Body;
use conclave_room::operation::RenameDocument;
use conclave_room::{Operation, Outcome};
use conclave_types::{DocumentPath, Revision};
use futures::StreamExt;
use tokio::sync::Notify;
use tonic::codegen::BoxStream;
use tonic::{Request, Response, Status};

use super::{Located, PublicApi, other_outcome, propose};
use crate::documents;
use crate::documents::awareness;
use crate::documents::{Changing, Prepared, versions};
use crate::events::feed::{self, FeedPlace, Subject};
use crate::events::hub::Listener;
use crate::faults::Fault;
use crate::rooms::InRoom;
use crate::scope;

impl PublicApi {
    async fn locate_document(&self, claims: &Claims, resource: &str) -> Result<(Located, DocumentPath), Fault> {
        let DocumentResource { room, path } = resource.parse::<DocumentResource>()?;
        Ok((self.locate(claims, room).await?, path))
    }

    /// Changes a document for a program; returns the revision after that.
    async fn change(
        &self,
        claims: &Claims,
        resource: &str,
        create: Option<bool>,
        request_id: &str,
        change: Change,
    ) -> Result<u64, Fault> {
        let (Located { shard, leading, uid, .. }, path) = self.locate_document(claims, resource).await?;
        scope::document_edit(claims, &path)?;
        let author = claims.participant.clone();
        let changing = Changing { room: uid, path, create: create.unwrap_or(true), author, change };
        let changed = match documents::prepare(&shard, &leading, changing).await? {
            Prepared::Same(revision) => return Ok(revision),
            Prepared::Propose(changed) => changed,
        };
        let outcome = propose(&shard, &leading, claims, request_id, changed.operation.clone()).await?;
        changed.settled(&outcome);
        match outcome {
            Outcome::Pushed { revision } => Ok(revision.0),
            other => other_outcome("change_document", &other),
        }
    }
}

#[tonic::async_trait]
impl DocumentService for PublicApi {
    async fn open_document(
        &self,
        request: Request<v1::OpenDocumentRequest>,
    ) -> Result<Response<BoxStream<v1::OpenDocumentResponse>>, Status> {
        let claims = Arc::new(self.serving.claims(request.metadata())?);
        let request = request.into_inner();
        let (Located { shard, leading, name, uid }, path) = self.locate_document(&claims, &request.name).await?;
        let vector = documents::vector(&request.state_vector)?;
        let subject = Subject::Document { path, vector, create: request.create.unwrap_or(true) };
        let listener = Listener::Anybody;
        let at = FeedPlace { shard, leading: leading.clone(), claims, room: uid, room_name: name, listener };
        let wake = Arc::new(Notify::new());
        let feed = feed::open(at, subject, Revision(request.after_revision), wake.clone()).await?;
        let elements = feed::stream(feed, wake, leading);
        Ok(Response::new(Box::pin(elements.map(|element| element.map(v1::OpenDocumentResponse::from)))))
    }

    async fn push_update(
        &self,
        request: Request<v1::PushUpdateRequest>,
    ) -> Result<Response<v1::PushUpdateResponse>, Status> {
        let claims = self.serving.claims(request.metadata())?;
        let request = request.into_inner();
        let (Located { shard, leading, uid, .. }, path) = self.locate_document(&claims, &request.name).await?;
        scope::document_edit(&claims, &path)?;
        let v1::PushUpdateRequest { update, create, request_id, .. } = request;
        // A request that comes again gets its first answer, also when the document that it made was deleted since.
        let is_known = create.is_none() && documents::was_pushed(&shard, &claims, &request_id, uid, &path)?;
        let create = if is_known { Some(true) } else { create };
        let author = claims.participant.clone();
        let (operation, pushing) = leading.documents.admit(&shard, uid, path, create, author, update).await?;
        let outcome = propose(&shard, &leading, &claims, &request_id, operation).await?;
        pushing.settled(&outcome);
        match outcome {
            Outcome::Pushed { revision } => Ok(Response::new(v1::PushUpdateResponse { revision: revision.0 })),
            other => Ok(other_outcome("push_update", &other)?),
        }
    }

    async fn edit_text(&self, request: Request<v1::EditTextRequest>) -> Result<Response<v1::EditTextResponse>, Status> {
        let claims = self.serving.claims(request.metadata())?;
        let v1::EditTextRequest { name, root, edits, create, request_id } = request.into_inner();
        let change = crate::documents::edits::text_change(root, edits)?;
        let revision = self.change(&claims, &name, create, &request_id, change).await?;
        Ok(Response::new(v1::EditTextResponse { revision }))
    }

    async fn patch_document(
        &self,
        request: Request<v1::PatchDocumentRequest>,
    ) -> Result<Response<v1::PatchDocumentResponse>, Status> {
        let claims = self.serving.claims(request.metadata())?;
        let v1::PatchDocumentRequest { name, patch, create, request_id } = request.into_inner();
        let change = crate::documents::edits::patch_change(&patch)?;
        let revision = self.change(&claims, &name, create, &request_id, change).await?;
        Ok(Response::new(v1::PatchDocumentResponse { revision }))
    }

    async fn describe_document(
        &self,
        request: Request<v1::DescribeDocumentRequest>,
    ) -> Result<Response<v1::DescribeDocumentResponse>, Status> {
        let claims = self.serving.claims(request.metadata())?;
        let request = request.into_inner();
        let (Located { shard, name, uid, .. }, path) = self.locate_document(&claims, &request.name).await?;
        scope::document_open(&claims, &path)?;
        match documents::describe(shard, InRoom { uid, name }, path, request).await? {
            Body::DescribeDocument(response) => Ok(Response::new(response)),
            _ => Err(Fault::internal("describe_document").into()),
        }
    }

    async fn create_document_version(
        &self,
        request: Request<v1::CreateDocumentVersionRequest>,
    ) -> Result<Response<v1::CreateDocumentVersionResponse>, Status> {
        let claims = self.serving.claims(request.metadata())?;
        let request = request.into_inner();
        let (Located { shard, leading, uid, .. }, path) = self.locate_document(&claims, &request.name).await?;
        scope::document_edit(&claims, &path)?;
        let request_id = request.request_id.clone();
        let operation = versions::admit_create(&shard, uid, path, request)?;
        match propose(&shard, &leading, &claims, &request_id, operation).await? {
            Outcome::VersionCreated { revision: Revision(version) } => {
                Ok(Response::new(v1::CreateDocumentVersionResponse { version }))
            }
            other => Ok(other_outcome("create_document_version", &other)?),
        }
    }

    async fn list_document_versions(
        &self,
        request: Request<v1::ListDocumentVersionsRequest>,
    ) -> Result<Response<v1::ListDocumentVersionsResponse>, Status> {
        let claims = self.serving.claims(request.metadata())?;
        let request = request.into_inner();
        let (Located { shard, uid, .. }, path) = self.locate_document(&claims, &request.parent).await?;
        scope::document_open(&claims, &path)?;
        Ok(Response::new(versions::list(&shard, uid, &path, request).await?))
    }

    async fn delete_document_version(
        &self,
        request: Request<v1::DeleteDocumentVersionRequest>,
    ) -> Result<Response<v1::DeleteDocumentVersionResponse>, Status> {
        let claims = self.serving.claims(request.metadata())?;
        let request = request.into_inner();
        let (Located { shard, leading, uid, .. }, path) = self.locate_document(&claims, &request.name).await?;
        scope::document_edit(&claims, &path)?;
        let operation = versions::admit_delete(uid, &request)?;
        match propose(&shard, &leading, &claims, &request.request_id, operation).await? {
            Outcome::VersionDeleted { revision: Revision(revision) } => {
                Ok(Response::new(v1::DeleteDocumentVersionResponse { revision }))
            }
            other => Ok(other_outcome("delete_document_version", &other)?),
        }
    }

    async fn diff_document(
        &self,
        request: Request<v1::DiffDocumentRequest>,
    ) -> Result<Response<v1::DiffDocumentResponse>, Status> {
        let claims = self.serving.claims(request.metadata())?;
        let request = request.into_inner();
        let (Located { shard, uid, .. }, path) = self.locate_document(&claims, &request.name).await?;
        scope::document_open(&claims, &path)?;
        Ok(Response::new(versions::diff(&shard, uid, &path, request).await?))
    }

    async fn restore_document(
        &self,
        request: Request<v1::RestoreDocumentRequest>,
    ) -> Result<Response<v1::RestoreDocumentResponse>, Status> {
        let claims = self.serving.claims(request.metadata())?;
        let request = request.into_inner();
        let (Located { shard, leading, uid, .. }, path) = self.locate_document(&claims, &request.name).await?;
        scope::document_edit(&claims, &path)?;
        Ok(Response::new(documents::restore(&shard, &leading, &claims, uid, path, request).await?))
    }

    async fn list_documents(
        &self,
        request: Request<v1::ListDocumentsRequest>,
    ) -> Result<Response<v1::ListDocumentsResponse>, Status> {
        let claims = Arc::new(self.serving.claims(request.metadata())?);
        let request = request.into_inner();
        let Located { shard, name, uid, .. } = self.locate_room(&claims, &request.parent).await?;
        match documents::list(shard, InRoom { uid, name }, claims, request).await? {
            Body::ListDocuments(response) => Ok(Response::new(response)),
            _ => Err(Fault::internal("list_documents").into()),
        }
    }

    async fn rename_document(
        &self,
        request: Request<v1::RenameDocumentRequest>,
    ) -> Result<Response<v1::RenameDocumentResponse>, Status> {
        let claims = self.serving.claims(request.metadata())?;
        let request = request.into_inner();
        let (Located { shard, leading, uid, .. }, from) = self.locate_document(&claims, &request.name).await?;
        scope::document_edit(&claims, &from)?;
        let operation = documents::admit_rename(uid, &request)?;
        if let Operation::RenameDocument(RenameDocument { to, .. }) = &operation {
            scope::document_edit(&claims, to)?;
        }
        match propose(&shard, &leading, &claims, &request.request_id, operation).await? {
            Outcome::DocumentRenamed { revision: Revision(revision) } => {
                Ok(Response::new(v1::RenameDocumentResponse { revision }))
            }
            other => Ok(other_outcome("rename_document", &other)?),
        }
    }

    async fn delete_document(
        &self,
        request: Request<v1::DeleteDocumentRequest>,
    ) -> Result<Response<v1::DeleteDocumentResponse>, Status> {
        let claims = self.serving.claims(request.metadata())?;
        let request = request.into_inner();
        let (Located { shard, leading, uid, .. }, path) = self.locate_document(&claims, &request.name).await?;
        scope::document_edit(&claims, &path)?;
        let operation = documents::admit_delete(uid, &request)?;
        match propose(&shard, &leading, &claims, &request.request_id, operation).await? {
            Outcome::DocumentDeleted { revision: Revision(revision) } => {
                Ok(Response::new(v1::DeleteDocumentResponse { revision }))
            }
            other => Ok(other_outcome("delete_document", &other)?),
        }
    }

    async fn send_awareness(
        &self,
        request: Request<v1::SendAwarenessRequest>,
    ) -> Result<Response<v1::SendAwarenessResponse>, Status> {
        let claims = self.serving.claims(request.metadata())?;
        let request = request.into_inner();
        let (Located { shard, leading, name, uid }, _) = self.locate_document(&claims, &request.name).await?;
        Ok(Response::new(awareness::send(&shard, &leading, &claims, uid, &name, None, request).await?))
    }
}
