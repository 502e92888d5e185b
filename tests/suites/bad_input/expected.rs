//! Describes and checks the error that an invalid request must get.

use anyhow::{Result, ensure};
use conclave_client::ClientError;
use conclave_proto::v1::ErrorReason;
use tonic::Code;

#[derive(Debug, Clone)]
pub struct Expected {
    code: Code,
    reason: ErrorReason,
    metadata: Vec<(&'static str, String)>,
    /// Metadata keys that must be present, with any value.
    told: Vec<&'static str>,
}

pub fn refused(code: Code, reason: ErrorReason) -> Expected {
    Expected { code, reason, metadata: Vec::new(), told: Vec::new() }
}

/// Expects the error for a field that fails validation.
pub fn invalid(field: &str) -> Expected {
    refused(Code::InvalidArgument, ErrorReason::FieldInvalid).with("field", field)
}

/// Returns the error that a test expects when the request's `field` holds an invalid name.
pub fn invalid_name_error(field: &str) -> Expected {
    refused(Code::InvalidArgument, ErrorReason::NameInvalid).with("field", field)
}

/// Expects the error for a field that is not a valid Yjs update or state vector.
pub fn invalid_yjs_update(field: &str) -> Expected {
    refused(Code::InvalidArgument, ErrorReason::UpdateInvalid).with("field", field).telling("rule")
}

/// Expects the error for an update that depends on updates which the document lacks.
pub fn missing_dependencies_error() -> Expected {
    refused(Code::FailedPrecondition, ErrorReason::NeedSync)
}

pub fn document_not_found_error() -> Expected {
    refused(Code::NotFound, ErrorReason::DocumentNotFound)
}

pub fn nobody(participant: &str) -> Expected {
    refused(Code::NotFound, ErrorReason::ParticipantNotFound).with("participant", participant)
}

/// Expects the error for an `after_revision` that is higher than the room's current revision.
pub fn ahead(after_revision: u64) -> Expected {
    let error = refused(Code::OutOfRange, ErrorReason::CursorAhead);
    error.with("field", "after_revision").with("after_revision", after_revision).telling("revision")
}

pub fn other_room_error() -> Expected {
    refused(Code::InvalidArgument, ErrorReason::OtherRoom)
}

/// Expects the error for a token that lacks `scope`.
pub fn needs(scope: &str) -> Expected {
    refused(Code::PermissionDenied, ErrorReason::ScopeMissing).with("needs", scope)
}

/// Expects the error for a field that exceeds its size limit.
pub fn too_large(field: &str, limit: usize, actual: usize) -> Expected {
    let error = refused(Code::InvalidArgument, ErrorReason::TooLarge).with("field", field);
    error.with("limit", limit).with("actual", actual)
}

/// Expects the error for a whole request or frame that exceeds its size limit.
pub fn request_too_large(what: &str, limit: usize, actual: usize) -> Expected {
    Expected { code: Code::ResourceExhausted, ..too_large(what, limit, actual) }
}

impl Expected {
    pub fn with(mut self, key: &'static str, value: impl ToString) -> Self {
        self.metadata.push((key, value.to_string()));
        self
    }

    pub fn telling(mut self, key: &'static str) -> Self {
        self.told.push(key);
        self
    }

    pub fn check(&self, error: &ClientError) -> Result<()> {
        ensure!(error.code == self.code, "code {:?} instead of {:?}: {error:?}", error.code, self.code);
        ensure!(error.reason == Some(self.reason), "reason {:?} instead of {:?}", error.reason, self.reason);
        for (key, value) in &self.metadata {
            let found = error.metadata.get(*key);
            ensure!(found == Some(value), "metadata {key} is {found:?} instead of {value:?}: {error:?}");
            if ["limit", "actual"].contains(key) {
                ensure!(error.message.contains(value), "the message does not say {value}: {}", error.message);
            }
        }
        for key in &self.told {
            ensure!(error.metadata.contains_key(*key), "no metadata {key}: {error:?}");
        }
        ensure!(!error.message.is_empty(), "no message");
        Ok(())
    }
}
