//! Sorts the failures that end a room's engine by what the gateway should do.

use conclave_client::ClientError;
use conclave_edge::refusal;
use conclave_proto::status::ApiError;
use conclave_proto::v1::ErrorReason;

#[derive(Debug, thiserror::Error)]
pub enum Failure {
    /// The call had no effect, and the client gets this error.
    #[error(transparent)]
    Refused(ClientError),
    /// The call may have had its effect. The next owner fences it, and finds its receipt or runs it again.
    #[error(transparent)]
    Repeat(ClientError),
}

impl Failure {
    pub fn limit(field: &str, message: String) -> Failure {
        Failure::Refused(refusal(ApiError::new(ErrorReason::SqlLimit, message).with("field", field)))
    }

    pub fn damaged(_: prost::DecodeError) -> Failure {
        Failure::Refused(crate::unavailable("a stored entry of the room's databases is damaged"))
    }

    pub fn into_repeat(self) -> Failure {
        let (Failure::Refused(error) | Failure::Repeat(error)) = self;
        Failure::Repeat(error)
    }
}

impl From<ClientError> for Failure {
    fn from(error: ClientError) -> Failure {
        match error.reason {
            Some(ErrorReason::FilesFull | ErrorReason::StateFull) => Failure::limit(
                "size",
                format!("the storage of the room's databases is full; delete one: {}", error.message),
            ),
            Some(ErrorReason::RoomNotFound) => {
                Failure::Refused(refusal(ApiError::new(ErrorReason::RoomNotFound, "the room was deleted")))
            }
            Some(ErrorReason::TrashEntryNotFound) => Failure::Refused(crate::entry_gone()),
            Some(ErrorReason::DiskFull | ErrorReason::TooLarge) => Failure::Refused(error),
            _ => Failure::Repeat(error),
        }
    }
}
