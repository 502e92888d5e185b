//! Encodes and decodes state vectors (the known clock of each client) in the Yjs v1 format.

use bytes::Bytes;
use conclave_types::{Clocks, UpdateClocks, YjsClient};

use crate::admission::UpdateError;
use crate::structure::{MAX_CLOCK, cursor::Cursor};

/// The reason why a state vector is invalid.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum StateVectorError {
    #[error("state vector is malformed: {0}")]
    Malformed(UpdateError),
    #[error("state vector names client {} twice", client.0)]
    RepeatedClient { client: YjsClient },
}

/// Minimum size of a state vector entry: one byte for the client id and one for the clock.
const MIN_ENTRY_BYTES: u64 = 2;

/// Decodes a state vector. Checks the declared count against the input length before allocating. Empty input is an
/// error.
pub fn decode_state_vector(bytes: &[u8]) -> Result<Clocks, StateVectorError> {
    let mut cursor = Cursor::new(bytes);
    let mut clocks = Clocks::new();
    for _ in 0..cursor.count(MIN_ENTRY_BYTES).map_err(StateVectorError::Malformed)? {
        let (client, clock) = entry(&mut cursor).map_err(StateVectorError::Malformed)?;
        if clocks.insert(client, clock).is_some() {
            return Err(StateVectorError::RepeatedClient { client });
        }
    }
    if cursor.remaining() > 0 {
        return Err(StateVectorError::Malformed(UpdateError::Trailing { bytes: cursor.remaining() }));
    }
    clocks.retain(|_, clock| *clock > 0);
    Ok(clocks)
}

fn entry(cursor: &mut Cursor<'_>) -> Result<(YjsClient, u64), UpdateError> {
    let (client, clock) = (YjsClient(cursor.number()?), cursor.number()?);
    if clock > MAX_CLOCK {
        return Err(UpdateError::Clock { limit: MAX_CLOCK });
    }
    Ok((client, clock))
}

/// Writes a state vector, highest client first as Yjs does.
pub fn encode_state_vector(clocks: &Clocks) -> Bytes {
    let known = clocks.iter().rev().filter(|(_, clock)| **clock > 0);
    let mut bytes = Vec::with_capacity(1 + clocks.len() * 8);
    write_varint(&mut bytes, known.clone().count() as u64);
    for (client, clock) in known {
        write_varint(&mut bytes, client.0);
        write_varint(&mut bytes, *clock);
    }
    Bytes::from(bytes)
}

/// True if a client with the state vector `clocks` already has the whole update. Always false for an update with
/// deletions, because a state vector does not show which deletions a client has.
pub fn covers(clocks: &Clocks, added: &UpdateClocks) -> bool {
    let known = |client: &YjsClient| clocks.get(client).copied().unwrap_or_default();
    !added.deletes && added.added.iter().all(|added| added.to <= known(&added.client))
}

pub(crate) fn write_varint(bytes: &mut Vec<u8>, mut number: u64) {
    while number >= 0x80 {
        bytes.push(number as u8 | 0x80);
        number >>= 7;
    }
    bytes.push(number as u8);
}

/// Returns the number of bytes that [`write_varint`] writes for `number`.
pub(crate) fn varint_encoded_len(number: u64) -> usize {
    (u64::BITS - (number | 1).leading_zeros()).div_ceil(7) as usize
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn state_vector_round_trips() {
        let clocks = Clocks::from([(YjsClient(1), 1), (YjsClient((1 << 53) - 1), MAX_CLOCK)]);
        assert_eq!(decode_state_vector(&encode_state_vector(&clocks)), Ok(clocks));
        assert_eq!(decode_state_vector(&[0]), Ok(Clocks::new()));
    }

    #[test]
    fn declared_client_count_larger_than_the_input_is_rejected() {
        // These six bytes declare 2^27 clients, for which yrs would reserve 264 MB.
        let error = decode_state_vector(&[0x80, 0x80, 0x80, 0x40, 1, 1]);
        assert_eq!(error, Err(StateVectorError::Malformed(UpdateError::Count { declared: 1 << 27 })));
    }

    #[test]
    fn state_vector_that_is_empty_repeats_a_client_or_has_trailing_bytes_is_rejected() {
        assert_eq!(
            decode_state_vector(&[2, 1, 1, 1, 2]),
            Err(StateVectorError::RepeatedClient { client: YjsClient(1) })
        );
        assert_eq!(decode_state_vector(&[0, 0]), Err(StateVectorError::Malformed(UpdateError::Trailing { bytes: 1 })));
        assert_eq!(decode_state_vector(&[]), Err(StateVectorError::Malformed(UpdateError::Truncated)));
    }
}
