//! Tests updates that the room rejects, saves only in part, or can save only later. Checks what the gateway does with
//! each such update, and what it tells the editor.

use super::super::saving::{HOLES, MAX_REASONS, MORE_LEFT_OUT};
use super::*;

#[test]
fn permanently_rejected_update_is_reported_once_and_not_requested_again() {
    let mut harness = opened(hocuspocus(), false);
    harness.synced().hear(Message::Update(&FIRST)).hear(Message::Update(&FIRST));
    let pushes = harness.pushes();
    let full = ApiError::document_too_large(10, 11);
    let reason = not_saved_message(&hocuspocus(), &full.to_string());
    harness.refuse(pushes[0], full);
    let refused = hocuspocus().encode_sync_status(false).unwrap();
    assert_eq!(harness.told(), [reason, refused.clone()], "and no word of the token");
    harness.refuse(pushes[1], ApiError::need_sync());
    assert_eq!(harness.told(), [refused], "the reason is told once");
    assert_eq!(harness.out.close, None, "reads go on");
}

/// A Yjs update that deletes the element that client 1 inserted at clock 0.
const REMOVED: [u8; 6] = [0, 1, 1, 1, 0, 1];

/// Encodes an update in which client 1 stores a picture of `bytes` bytes under the key `k` of the map `m`.
fn picture(bytes: usize) -> Vec<u8> {
    let mut update = Vec::from([1, 1, 1, 0, 0x23, 1, 1, b'm', 1, b'k']);
    let content = [&b"\x89PNG"[..], &vec![7; bytes - 4]].concat();
    crate::lib0::Write::put_bytes(&mut update, &content);
    update.push(0);
    update
}

#[test]
fn oversized_picture_is_reported_once_and_later_edits_are_saved() {
    for dialect in [Dialect::YWebsocket, hocuspocus()] {
        let reason = "a picture of 9 MB in `m`; at most 3 MB";
        let named = not_saved_message(&dialect, reason);
        for was_offline in [false, true] {
            let mut harness = opened(dialect.clone(), false);
            let image = picture((9 << 20) - 100);
            match was_offline {
                false => harness.synced().hear(Message::Update(&image)),
                true => harness.hear(Message::SyncStep1(&[0])).live().hear(Message::SyncStep2(&image)),
            };
            let frames = harness.frames();
            let Some((sequence, Request::PushUpdate(push))) = frames.last() else { panic!("{} frames", frames.len()) };
            assert_eq!(push.update[..], [1, 1, 1, 0, 0x21, 1, 1, b'm', 1, b'k', 1, 1, 1, 1, 0, 1], "its clock is kept");
            let told = harness.told();
            assert_eq!(told[told.len() - 2..], [named.clone(), dialect.update(&REMOVED)], "the editor deletes it too");
            harness.answer(*sequence, pushed());
            assert_eq!(harness.told(), Vec::from_iter(dialect.encode_sync_status(true)), "its document is the room's");
            for _ in 0..2 * MAX_SYNC_REQUESTS {
                harness.hear(Message::Update(&SECOND));
                let pushes = harness.pushes();
                harness.answer(pushes[0], pushed());
                assert_eq!(harness.told(), Vec::from_iter(dialect.encode_sync_status(true)), "nothing is said again");
            }
            assert_eq!(harness.out.close, None);
        }
    }
}

#[test]
fn editor_is_told_only_a_limited_number_of_reasons_why_an_update_was_rejected() {
    // Build an update with 300 values in the legacy JSON encoding of Yjs, which Conclave does not support. The values
    // are spread over 30 root types, and each root type yields a different rejection reason.
    let mut update = Vec::new();
    crate::lib0::Write::put_number(&mut update, 1);
    crate::lib0::Write::put_number(&mut update, 300);
    update.extend([1, 0]);
    (0..300).for_each(|number| update.extend([2, 1, 1, b'A' + (number / 10) as u8, 1, 1, b'1']));
    update.push(0);
    let plain = Dialect::YWebsocket;
    let mut harness = opened(plain.clone(), false);
    harness.synced().hear(Message::Update(&update));
    let told = harness.told();
    let first = plain.denied("a value in `A`: JSON content is not supported");
    assert_eq!((told.len(), &told[0], &told[16]), (MAX_REASONS + 2, &first, &plain.denied(MORE_LEFT_OUT)));
}

#[test]
fn editor_reconnects_and_keeps_a_value_that_is_too_large_for_feature_level_1() {
    let mut harness = opened(Dialect::YWebsocket, false);
    let limits = Some(Limits { max_update_bytes: 512 << 10, ..Default::default() });
    harness.take(ServerFrame {
        body: Some(Response::Welcome(Welcome { limits, ..Default::default() })),
        ..Default::default()
    });
    harness.synced().hear(Message::Update(&picture(600 << 10)));
    let pushes = harness.pushes();
    harness.refuse(pushes[0], ApiError::too_large("update", 512 << 10, 600 << 10));
    assert!(harness.told().is_empty(), "nothing is deleted in the editor");
    assert_eq!(harness.out.close.map(|close| close.code), Some(Close::TRY_AGAIN));
}

#[test]
fn gateway_asks_editor_to_resend_edits_once_their_missing_dependencies_arrive() {
    for dialect in [Dialect::YWebsocket, hocuspocus()] {
        let mut harness = opened(dialect.clone(), false);
        harness.hear(Message::SyncStep1(&[0])).live();
        harness.frames();
        harness.told();
        // Build an update with a clock gap: Yjs client 1 inserts "a", skips one clock value, and inserts "c". Client 2
        // inserts "x".
        let rest = [10, 1, 0x84, 1, 1, 1, b'c'];
        let hole = [&[2, 1, 2, 0, 4, 1, 1, b't', 1, b'x', 3, 1, 0, 4, 1, 1, b't', 1, b'a'], &rest[..], &[0]].concat();
        harness.hear(Message::SyncStep2(&hole));
        let frames = harness.frames();
        let [(sequence, Request::PushUpdate(push))] = &frames[..] else { panic!("{frames:?}") };
        assert_eq!(push.update[..], [2, 1, 2, 0, 4, 1, 1, b't', 1, b'x', 1, 1, 0, 4, 1, 1, b't', 1, b'a', 0]);
        assert_eq!(harness.told(), [not_saved_message(&dialect, HOLES)], "before Hocuspocus counts as synced");
        harness.answer(*sequence, pushed());
        assert_eq!(harness.told(), Vec::from_iter(dialect.encode_sync_status(true)));
        harness.event(update(&[1, 1, 3, 0, 4, 1, 1, b't', 1, b'y', 0], 0, false));
        assert_eq!(harness.told().len(), 1, "that was not what is missing");
        harness.event(update(&SECOND, 0, false));
        let known = [3, 3, 1, 2, 1, 1, 2];
        assert_eq!(harness.told(), [dialect.update(&SECOND), dialect.sync_step_1(&known)]);
        let c = [1, 1, 1, 2, 0x84, 1, 1, 1, b'c', 0];
        harness.hear(Message::SyncStep2(&c));
        let frames = harness.frames();
        assert!(matches!(&frames[..], [(_, Request::PushUpdate(push))] if push.update == c[..]), "{frames:?}");
        assert_eq!((harness.told(), &harness.out.close), (Vec::new(), &None));
    }
}

#[test]
fn stale_state_vector_from_a_new_host_does_not_lower_the_gateways_state_vector() {
    let plain = Dialect::YWebsocket;
    let mut harness = opened(plain.clone(), false);
    harness.synced().hear(Message::Update(&FIRST));
    let pushes = harness.pushes();
    harness.answer(pushes[0], pushed()).live().hear(Message::SyncStep1(&[0]));
    assert_eq!(harness.told(), [plain.sync_step_2(&EMPTY_UPDATE), plain.sync_step_1(&[1, 1, 1])]);
}

/// An editor that is far behind receives one update that can hold the whole document. That update can have more than
/// `MAX_UPDATE_CLIENTS` Yjs clients, and the gateway must still record the clocks of all of them.
#[test]
fn gateway_records_all_clocks_of_a_catch_up_update_that_exceeds_the_yjs_client_limit() {
    const CLIENTS: u64 = MAX_UPDATE_CLIENTS as u64 + 1;
    let mut update = Vec::new();
    crate::lib0::Write::put_number(&mut update, CLIENTS);
    for client in (1..=CLIENTS).rev() {
        update.push(1);
        crate::lib0::Write::put_number(&mut update, client);
        update.extend([0, 4, 1, 1, b't', 1, b'a']);
    }
    update.push(0);
    let mut harness = opened(Dialect::YWebsocket, false);
    harness.synced().event(Kind::DocumentUpdate(DocumentUpdate { update: update.into(), ..Default::default() }));
    harness.told();
    harness.hear(Message::SyncStep1(&[0]));
    let asked = harness.told().pop().expect("it is asked");
    let Ok(Message::SyncStep1(vector)) = Message::read(&asked) else { panic!("{asked:?}") };
    assert_eq!(decode_state_vector(vector).map(|clocks| clocks.len() as u64), Ok(CLIENTS));
}

#[test]
fn document_full_error_is_reported_once_and_not_per_keystroke() {
    let plain = Dialect::YWebsocket;
    let mut harness = opened(plain.clone(), false);
    harness.synced().hear(Message::Update(&FIRST));
    let pushes = harness.pushes();
    let full = ApiError::document_too_large(10, 11);
    let reason = to_session_frame_status(&full.into()).message;
    harness.refuse(pushes[0], ApiError::document_too_large(10, 11));
    assert_eq!(harness.told(), [plain.denied(&reason)]);
    for _ in 0..2 * MAX_SYNC_REQUESTS {
        harness.hear(Message::Update(&SECOND));
        let pushes = harness.pushes();
        harness.refuse(pushes[0], ApiError::need_sync());
        assert_eq!((harness.told(), &harness.out.close), (Vec::new(), &None));
    }
}

#[test]
fn rejected_updates_are_retried_after_a_deletion_at_most_once_per_ping_interval() {
    let [durable, refused] = [true, false].map(|durable| hocuspocus().encode_sync_status(durable).unwrap());
    let (asked, full) = (hocuspocus().sync_step_1(&[0]), || ApiError::document_too_large(10, 11));
    let mut harness = opened(hocuspocus(), false);
    harness.synced().hear(Message::Update(&FIRST));
    let pushes = harness.pushes();
    harness.refuse(pushes[0], full());
    assert_eq!(harness.told(), [not_saved_message(&hocuspocus(), &full().to_string()), refused]);
    let delete = |harness: &mut Harness| {
        harness.hear(Message::Update(&REMOVED));
        let pushes = harness.pushes();
        harness.answer(pushes[0], pushed());
        harness.told()
    };
    assert_eq!(delete(&mut harness), [durable.clone(), asked.clone()]);
    harness.hear(Message::SyncStep2(&BOTH));
    let pushes = harness.pushes();
    harness.refuse(pushes[0], full());
    assert_eq!(harness.told(), Vec::<Vec<u8>>::new(), "the editor does not count its answer");
    // The gateway retried the refused update, and the retry failed because the document is still full. Further
    // deletions must not trigger another retry before the next ping.
    for _ in 0..3 {
        assert_eq!(delete(&mut harness), std::slice::from_ref(&durable));
    }
    harness.editor.ping(&mut harness.out);
    assert_eq!(harness.told(), [asked]);
    harness.hear(Message::SyncStep2(&FIRST));
    let pushes = harness.pushes();
    harness.answer(pushes[0], pushed());
    assert_eq!(harness.told(), [durable], "what was refused is durable now");
    harness.editor.ping(&mut harness.out);
    assert_eq!(harness.told(), Vec::<Vec<u8>>::new());
}
