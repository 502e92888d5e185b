//! Authenticates internal calls. Each carries a proof: an HMAC that shows that the caller has the cluster token. While
//! the token changes, the proof of the next token follows it.

use hex::FromHex;
use tonic::Status;
use tonic::metadata::{Ascii, MetadataMap, MetadataValue};

use crate::ClusterTable;
use crate::token::{ClusterToken, Purpose, SingleToken};

/// gRPC metadata key under which a caller proves that it has the cluster token.
pub const METADATA_KEY: &str = "conclave-cluster-proof";

/// Returns the value that a caller sends under [`METADATA_KEY`].
pub fn token_proof_header_value(token: &ClusterToken) -> MetadataValue<Ascii> {
    let proofs: String = token.held().map(|token| hex::encode(token.proof(Purpose::Meta, &[]))).collect();
    proofs.parse().expect("hexadecimal digits are valid metadata")
}

/// Checks that the caller has the cluster token, or the next one.
pub fn check(token: &ClusterToken, metadata: &MetadataMap) -> Result<(), Status> {
    shared_token(token, metadata).map(drop)
}

/// Returns a token that the caller has too.
pub(crate) fn shared_token<'a>(token: &'a ClusterToken, metadata: &MetadataMap) -> Result<&'a SingleToken, Status> {
    let proofs = read(metadata)?;
    token.held().find(|token| is_proved(token, &proofs)).ok_or_else(tokens_differ)
}

/// Checks that the caller has the token in force. Any other caller would derive wrong keys from the table.
pub(crate) fn check_in_force(
    token: &ClusterToken,
    table: Option<&ClusterTable>,
    metadata: &MetadataMap,
) -> Result<(), Status> {
    let Some(table) = table else { return check(token, metadata) };
    let mut proofs = read(metadata)?;
    let (token, generation) = token.in_force(table);
    if generation == 0 {
        // The table names no token yet, so the caller takes its first token to be in force.
        proofs.truncate(1);
    }
    if is_proved(token, &proofs) { Ok(()) } else { Err(tokens_differ()) }
}

fn read(metadata: &MetadataMap) -> Result<Vec<[u8; 32]>, Status> {
    let parts = metadata.get(METADATA_KEY).and_then(|value| value.to_str().ok()?.split_at_checked(64));
    let proofs = parts.and_then(|(first, next)| {
        [first, next].into_iter().filter(|part| !part.is_empty()).map(|part| <[u8; 32]>::from_hex(part).ok()).collect()
    });
    proofs.ok_or_else(|| Status::unauthenticated("the proof of the cluster token is missing or malformed"))
}

fn is_proved(token: &SingleToken, proofs: &[[u8; 32]]) -> bool {
    proofs.iter().any(|proof| token.is_valid_proof(proof, Purpose::Meta, &[]))
}

fn tokens_differ() -> Status {
    Status::unauthenticated("cluster tokens differ")
}
