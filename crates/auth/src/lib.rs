//! Authentication and authorization: participant tokens, gateway-signed claims, and session resume tokens.
//!
//! Every check takes the time as an argument and reads no clock. This crate must not depend on key storage (it uses
//! [`KeyLookup`]), request types or any transport.
//!
//! Start with [`claims`] (the result of authentication), then [`token`] (from participant to gateway), [`signed_claims`]
//! (from gateway to host) and [`resume`].

pub mod claims;
pub mod resume;
mod scope;
mod seal;
pub mod signed_claims;
pub mod token;

pub use claims::{
    AccessibleRooms, Claims, GrantedPath, MessagingRights, PathPattern, PathRights, QueueRights, Queues, Rights, Role,
    RoomRights,
};
pub use resume::{ResumeToken, ResumeTokenError};
pub use signed_claims::{CLAIMS_HEADER, ClaimsError, claims_header_value, sign_claims, verify_claims};
pub use token::{KeyLookup, TokenError, TokenKey, TokenSpec, mint, verify};
