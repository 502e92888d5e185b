//! Tests documents with very many Yjs clients, in which each client's edit depends on the previous client's edit.

use bytes::Bytes;
use conclave_document::{admit, compact, diff, to_json};
use conclave_types::{Clocks, YjsClient};

use crate::nesting::{number, on_a_small_stack};

/// Appends the blocks of Yjs client `client` to an update. The blocks insert one letter, directly after the letter that
/// client `client - 1` inserted.
pub fn section(client: u64, update: &mut Vec<u8>) {
    update.push(1);
    number(client, update);
    update.push(0);
    if client == 0 {
        update.extend([4, 1, 1, b't', 1, b'a']);
    } else {
        update.push(0x84);
        number(client - 1, update);
        update.extend([0, 1, b'b']);
    }
}

fn one(client: u64) -> Bytes {
    let mut update = vec![1];
    section(client, &mut update);
    update.push(0);
    Bytes::from(update)
}

/// Each Yjs client's block depends on the block of the client with the next lower id. yrs starts with the highest id,
/// and has to postpone every block until it reaches the lowest id. While it applies the postponed blocks, yrs recurses
/// one level deeper for each client, which could overflow the stack.
#[test]
fn long_dependency_chain_of_clients_does_not_overflow_the_stack() {
    const CLIENTS: u64 = 10_000;
    on_a_small_stack(|| {
        let mut all = Vec::new();
        number(CLIENTS, &mut all);
        (0..CLIENTS).for_each(|client| section(client, &mut all));
        all.push(0);
        assert_eq!(admit(&all).map(|clocks| clocks.added.len()), Ok(CLIENTS as usize));
        let clocks: Clocks = (0..CLIENTS).map(|client| (YjsClient(client), 1)).collect();
        let tail: Vec<Bytes> = (0..CLIENTS).map(one).collect();
        let base = compact(None, &tail, &clocks).expect("compacts");
        assert_eq!(compact(Some(&base), &[], &clocks).map(|again| again.len()), Ok(base.len()));
        assert_eq!(to_json(Some(&all), &[]), to_json(Some(&base), &[]));
        let half = clocks.range(..YjsClient(CLIENTS / 2)).map(|(client, clock)| (*client, *clock)).collect();
        assert!(diff(&base, &half).expect("diff").len() < base.len());
    });
}
