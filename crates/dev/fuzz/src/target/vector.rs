//! Fuzzes state vectors. Encoding and decoding a vector must give the same vector. The diff against a vector must
//! contain exactly the elements that the vector lacks.

use bytes::Bytes;
use conclave_document::{Replica, compact, covers, decode_state_vector, diff, encode_state_vector, validate};
use conclave_types::{Clocks, UpdateClocks, YjsClient};

use super::{Outcome, Target};
use crate::corpus;
use crate::input::Input;
use crate::mutate::put_number;
use crate::random::Random;

/// Fuzz target for state vectors. Holds the documents that are diffed against each state vector.
pub struct Vectors {
    bases: Vec<Base>,
}

struct Base {
    bytes: Bytes,
    clocks: UpdateClocks,
    replica: Replica,
}

impl Vectors {
    pub fn new() -> Self {
        let sessions = corpus::sessions().into_iter().chain([corpus::typed()]);
        Self { bases: sessions.map(|session| Base::new(&session)).collect() }
    }
}

impl Base {
    fn new(session: &[Bytes]) -> Self {
        let mut replica = Replica::new(YjsClient(5));
        session.iter().for_each(|update| drop(replica.apply(update).expect("a valid session")));
        let bytes = compact(None, session, &replica.clocks()).expect("a valid session compacts");
        Self { clocks: validate(&bytes).expect("a compacted document is valid"), bytes, replica }
    }

    fn check(&self, vector: &Clocks) {
        let lacking = diff(&self.bytes, vector).unwrap_or_else(|error| panic!("no diff: {error}"));
        let clocks = validate(&lacking).unwrap_or_else(|error| panic!("the diff is not valid: {error}: {lacking:?}"));
        let known = |client: &YjsClient| vector.get(client).copied().unwrap_or_default();
        let expected = self.clocks.added.iter().map(|added| (added.client, known(&added.client), added.to));
        let expected: Vec<_> = expected.filter(|(_, from, to)| from < to).collect();
        let found: Vec<_> = clocks.added.iter().map(|added| (added.client, added.from, added.to)).collect();
        assert_eq!(found, expected, "another part of the document");
        assert_eq!(covers(vector, &self.clocks), expected.is_empty() && !self.clocks.deletes);
        let told = self.replica.diff(vector).unwrap_or_else(|error| panic!("a client has no diff: {error}"));
        let told = validate(&told).unwrap_or_else(|error| panic!("a client's diff is not valid: {error}: {told:?}"));
        assert_eq!(told.added, clocks.added, "a client says another part");
    }
}

impl Target for Vectors {
    fn seeds(&self) -> Vec<Input> {
        let own = self.bases.iter().map(|base| base.replica.state_vector());
        let part = |base: &Base| {
            let clocks = base.replica.clocks().into_iter().map(|(client, clock)| (client, clock / 2)).collect();
            encode_state_vector(&clocks)
        };
        std::iter::once(Bytes::from_static(&[0])).chain(own).chain(self.bases.iter().map(part)).map(Input::of).collect()
    }

    fn make(&self, random: &mut Random) -> Input {
        let base = random.one_of(&self.bases);
        let mut bytes = Vec::new();
        let of: Vec<_> = base.clocks.added.iter().filter(|_| random.true_once_in_n_times(2)).collect();
        put_number(&mut bytes, of.len() as u64);
        for added in of {
            put_number(&mut bytes, added.client.0);
            put_number(&mut bytes, random.below(added.to as usize + 3) as u64);
        }
        Input::of(bytes)
    }

    fn run(&self, input: &Input) -> Outcome {
        let Ok(vector) = decode_state_vector(input.first()) else { return Outcome::Refused };
        assert_eq!(decode_state_vector(&encode_state_vector(&vector)), Ok(vector.clone()));
        self.bases.iter().for_each(|base| base.check(&vector));
        Outcome::Passed
    }
}
