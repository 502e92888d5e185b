//! Authentication and authorization: the formats of tokens and keys, scopes, signed claims, and resume tokens.
//!
//! Every check takes the time as an argument and reads no clock. This crate must not depend on key storage (it uses
//! [`KeyLookup`]), request types or any transport.
//!
//! Start reading at [`claims`], the result of authentication. Then read [`token`] (the credential that a participant
//! sends to a gateway), [`signed_claims`] (the credential that a gateway sends to a host) and [`resume`].

pub mod api_key;
pub mod claims;
pub mod delegation;
mod edge_key;
pub mod file_url;
pub mod free_names;
pub mod issue_time;
pub mod issued_for;
pub mod link;
pub mod maker;
pub mod meter;
pub mod resume;
pub mod room_key;
pub mod root_key;
mod scope;
pub mod scope_names;
mod seal;
mod service_call;
pub mod signal_url;
pub mod signed_claims;
pub mod tether;
pub mod token;

pub use claims::tables::{Family, Need};
pub use claims::{
    AccessibleRooms, Claims, GrantedPath, MessagingRights, NEVER, PathPattern, PathRights, QueueRights, Queues, Rights,
    Role, RoomRights, ToolCallRights,
};
pub use edge_key::{EdgeGrant, EdgeKey};
pub use issued_for::IssuedFor;
pub use resume::{ResumeToken, ResumeTokenError};
pub use room_key::{KeyLength, RoomKeyId};
pub use root_key::{RootKey, SecretIdentity};
pub use seal::digest;
pub use service_call::{Rank, ServiceCall};
pub use signed_claims::{
    CLAIMS_HEADER, ClaimsError, DatedClaims, MAX_AGE_MS, claims_header_value, sign_claims, verify_claims,
};
pub use token::{KeyKind, KeyLookup, NewTokenContents, TokenError, TokenId, TokenKey, mint, verify};
