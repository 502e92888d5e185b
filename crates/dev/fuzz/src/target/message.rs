//! Fuzzes y-protocols messages (y-websocket and Hocuspocus dialects) and the tracking of awareness state.

use bytes::Bytes;
use conclave_y_protocols::awareness::{self, LocalAwarenessStates, MAX_ENTRIES, RemoteAwarenessStates};
use conclave_y_protocols::{Dialect, Message, MessageError};

use super::{Outcome, Target};
use crate::corpus;
use crate::input::Input;
use crate::random::Random;

/// Number of editors that take turns sending awareness updates.
const SOURCES: u64 = 3;

pub struct Messages;

impl Target for Messages {
    fn seeds(&self) -> Vec<Input> {
        let mut seeds: Vec<Input> = dialects().iter().flat_map(messages).map(Input::of).collect();
        let several = dialects().map(|dialect| Input { parts: messages(&dialect) });
        seeds.extend(several);
        let one = |clock: u64, state: &str| awareness(&[(7, clock, state), (clock, 1, "{}")]);
        let parts = [one(1, "{}"), one(2, "null"), one(2, "{}"), awareness(&[]), one(3, r#"{"user":"ada"}"#)];
        seeds.push(Input { parts: parts.into() });
        seeds
    }

    fn make(&self, random: &mut Random) -> Input {
        let entry = |random: &mut Random| {
            let state = random.pick(&["{}", "null", r#"{"cursor":[1,2]}"#, ""]);
            (random.below(5) as u64, random.below(4) as u64, state)
        };
        let part = |random: &mut Random| {
            let entries: Vec<_> = (0..random.below(4)).map(|_| entry(random)).collect();
            awareness(&entries)
        };
        Input { parts: (0..1 + random.below(8)).map(|_| part(random)).collect() }
    }

    fn run(&self, input: &Input) -> Outcome {
        let mut read = 0;
        for part in &input.parts {
            if let Ok(message) = Message::read(part) {
                check_round_trip(&Dialect::YWebsocket, message);
                read += 1;
            }
            if let Ok((name, message)) = Message::read_hocuspocus_message(part) {
                check_round_trip(&Dialect::Hocuspocus { name: name.to_owned() }, message);
                read += 1;
            }
            if let Ok(entries) = awareness::decode(part) {
                let all = entries.iter().map(|entry| (entry.client, entry.clock, entry.state.as_str()));
                assert_eq!(awareness::decode(&awareness::encode(all)), Ok(entries.clone()), "another awareness");
                read += 1;
            }
        }
        remember(&input.parts);
        if read > 0 { Outcome::Passed } else { Outcome::Refused }
    }
}

fn dialects() -> [Dialect; 2] {
    [Dialect::YWebsocket, Dialect::Hocuspocus { name: "notes/däy".to_owned() }]
}

/// Returns one message of each kind that an editor sends.
fn messages(dialect: &Dialect) -> Vec<Bytes> {
    let session = corpus::sessions().swap_remove(0);
    let state = awareness(&[(7, 3, r##"{"user":{"name":"ada","color":"#30bced"}}"##), (9, 1, "null")]);
    let mut messages = vec![
        dialect.sync_step_1(&[1, 7, 9]),
        dialect.sync_step_2(&corpus::whole(&session)),
        dialect.update(&session[3]),
        dialect.awareness(&state),
    ];
    messages.extend(dialect.stateless("grüße"));
    messages.extend(dialect.close("bye"));
    // Conclave has no encoder for some messages, such as a ping, an awareness query, or a token followed by a version
    // number. Write their bytes by hand.
    let name: &[u8] = if *dialect == Dialect::YWebsocket {
        &[]
    } else {
        &[10, b'n', b'o', b't', b'e', b's', b'/', b'd', 0xc3, 0xa4, b'y']
    };
    for rest in [&[2, 0, 3, b'j', b'w', b't', 1, b'4'][..], &[3], &[9], &[10], &[6, 1, b'x']] {
        messages.push([name, rest].concat());
    }
    messages.into_iter().map(Bytes::from).collect()
}

fn awareness(entries: &[(u64, u64, &str)]) -> Bytes {
    Bytes::from(awareness::encode(entries.iter().copied()))
}

/// Checks that a decoded message is unchanged after encoding and decoding it again.
fn check_round_trip(dialect: &Dialect, message: Message<'_>) {
    let again = match message {
        Message::SyncStep1(vector) => Some(dialect.sync_step_1(vector)),
        Message::SyncStep2(update) => Some(dialect.sync_step_2(update)),
        Message::Update(update) => Some(dialect.update(update)),
        Message::Awareness(update) => Some(dialect.awareness(update)),
        Message::Stateless(payload) => dialect.stateless(payload),
        Message::QueryAwareness | Message::Token(_) | Message::Close | Message::Ping | Message::Pong => None,
    };
    let Some(again) = again else { return };
    let read = match dialect {
        Dialect::YWebsocket => Message::read(&again),
        Dialect::Hocuspocus { name } => Message::read_hocuspocus_message(&again).map(|(read, message)| {
            assert_eq!(read, name, "another document");
            message
        }),
    };
    assert_eq!(read, Ok(message), "another message");
}

/// Applies awareness updates from several editors. Then checks that no awareness state remains after all editors have
/// left.
fn remember(parts: &[Bytes]) {
    let (mut heard, mut shown) = (RemoteAwarenessStates::default(), LocalAwarenessStates::default());
    for (source, part) in (0..SOURCES).cycle().zip(parts) {
        if let Some(told) = heard.hear(source, part) {
            assert!(is_decodable_awareness(&told), "an editor is told what is no awareness");
        }
        if shown.take(part, &heard) == Ok(true) {
            let payload = shown.payload();
            assert!(payload.is_empty() || is_decodable_awareness(&payload), "the room is told what is no awareness");
        }
        assert!(is_decodable_awareness(&heard.all()), "who asks is told what is no awareness");
    }
    (0..SOURCES).for_each(|source| drop(heard.hear(source, &[])));
    assert_eq!(awareness::decode(&heard.all()), Ok(vec![]), "somebody stays who has gone");
}

/// True if the awareness update decodes, or fails to decode only because it has too many entries. The update may
/// combine the entries of several editors, so it may exceed the limit for one editor. It must still stay within the sum
/// of the editors' limits.
fn is_decodable_awareness(update: &[u8]) -> bool {
    match awareness::decode(update) {
        Ok(_) => true,
        Err(MessageError::Entries(count)) => count <= (SOURCES + 1) * MAX_ENTRIES,
        Err(_) => false,
    }
}
