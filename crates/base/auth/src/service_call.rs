//! Defines the call that a gateway hands to a native service after it has verified the credential.

use std::sync::Arc;

use conclave_proto::methods::Method;
use conclave_types::FeatureLevel;

use crate::{Claims, RootKey};

/// A call of a method with `KIND_SERVICE`. Its scope has not been checked yet.
pub struct ServiceCall {
    pub method: Method,
    pub claims: Arc<Claims>,
    pub rank: Rank,
    /// The cluster's level.
    pub feature_level: FeatureLevel,
    /// Encrypts the call's receipt.
    pub root_key: RootKey,
    /// The encoded request.
    pub request: Vec<u8>,
}

/// The authority that a credential has beyond its scopes, in ascending order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Rank {
    Participant,
    /// An API key of the project, a person with the scope `project`, or an edge that acts with all permissions.
    Project,
    Operator,
}
