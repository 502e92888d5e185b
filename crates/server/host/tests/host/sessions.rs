//! Tests that a session's durable frames take effect exactly once and in order, across any number of streams.

use conclave_auth::ResumeToken;
use conclave_proto::v1::client_frame::Body as Asked;
use conclave_proto::v1::server_frame::Body;
use conclave_proto::v1::{self, ErrorReason, Hello};
use conclave_raft::{Section, encode_sections};
use conclave_room::operation::AttachSession;
use conclave_room::{Command, Operation, Origin};
use conclave_room_wire::log::encode_batch;

use crate::calls::{get_queue, items, refusal, send};
use crate::cluster::{Cluster, ONE_HOST};

const JOBS: &str = "rooms/lab/queues/jobs";

#[tokio::test]
async fn resent_frame_gets_its_stored_result_and_is_not_applied_again() {
    let cluster = Cluster::start(ONE_HOST).await;
    let ada = cluster.caller_at_leader("lab", "ada").await;
    ada.create_room("lab").await.unwrap();
    let mut first = ada.begin("lab").await.unwrap();
    let mut outcomes = Vec::new();
    for sequence in 1..=3 {
        first.ask(sequence, send(JOBS, "once"));
        outcomes.push(first.sent(sequence).await);
    }

    let mut second = ada.resume("lab", first.token(), 3).await.unwrap();
    assert!(second.welcome.resumed);
    for sequence in 1..=3 {
        second.ask(sequence, send(JOBS, "once"));
    }
    for sequence in 1..=3 {
        assert_eq!(second.sent(sequence).await, outcomes[sequence as usize - 1]);
    }
    assert_eq!(ada.queue(JOBS).await.unwrap().size, 3);
}

#[tokio::test]
async fn frame_refused_as_invalid_is_not_applied_when_resent_after_a_later_frame() {
    let cluster = Cluster::start(ONE_HOST).await;
    let ada = cluster.caller_at_leader("lab", "ada").await;
    ada.create_room("lab").await.unwrap();
    let mut first = ada.begin("lab").await.unwrap();
    first.ask(1, Asked::SendItems(v1::SendItemsRequest { items: Vec::new(), ..items(JOBS, &[]) }));
    assert_eq!(first.refused(1).await, ErrorReason::FieldInvalid);
    first.ask(2, send(JOBS, "later"));
    first.sent(2).await;

    let mut second = ada.resume("lab", first.token(), 2).await.unwrap();
    second.ask(1, send(JOBS, "earlier"));
    assert_eq!(second.refused(1).await, ErrorReason::NotApplied);
    assert_eq!(ada.queue(JOBS).await.unwrap().size, 1);
}

#[tokio::test]
async fn results_kept_for_retries_are_dropped_only_after_the_client_acknowledges_them() {
    let cluster = Cluster::start(ONE_HOST).await;
    let ada = cluster.caller_at_leader("lab", "ada").await;
    ada.create_room("lab").await.unwrap();
    let mut first = ada.begin("lab").await.unwrap();
    for sequence in 1..=2 {
        first.ask(sequence, send(JOBS, "held"));
        first.sent(sequence).await;
    }
    first.send_frame_with_acknowledgement(3, 2, send(JOBS, "kept"));
    let kept = first.sent(3).await;

    let mut second = ada.resume("lab", first.token(), 3).await.unwrap();
    for sequence in 1..=3 {
        second.ask(sequence, send(JOBS, "again"));
    }
    assert_eq!(second.refused(1).await, ErrorReason::NotApplied);
    assert_eq!(second.refused(2).await, ErrorReason::NotApplied);
    assert_eq!(second.sent(3).await, kept);
    assert_eq!(ada.queue(JOBS).await.unwrap().size, 3);
}

#[tokio::test]
async fn resuming_a_session_ends_its_older_stream_and_refuses_that_streams_frames() {
    let cluster = Cluster::start(ONE_HOST).await;
    let ada = cluster.caller_at_leader("lab", "ada").await;
    ada.create_room("lab").await.unwrap();
    let mut older = ada.begin("lab").await.unwrap();
    older.ask(1, send(JOBS, "first"));
    older.sent(1).await;

    let mut newer = ada.resume("lab", older.token(), 1).await.unwrap();
    older.ask(2, send(JOBS, "from the older stream"));
    newer.ask(2, send(JOBS, "from the newer stream"));
    let sent = newer.sent(2).await;
    assert_eq!(sent.first_item, 2);
    assert_eq!(older.end().await, ErrorReason::Superseded);
    assert_eq!(ada.queue(JOBS).await.unwrap().size, 2);

    // The client has sent a write on the stream `newer`, which invalidates the resume token from the stream `older`.
    assert_eq!(refusal(ada.resume("lab", older.token(), 2).await), ErrorReason::Superseded);
    newer.ask(3, send(JOBS, "still here"));
    newer.sent(3).await;
}

#[tokio::test]
async fn stream_fenced_by_a_resume_that_nobody_waits_for_ends_with_a_retryable_error_and_can_resume() {
    let cluster = Cluster::start(ONE_HOST).await;
    let ada = cluster.caller_at_leader("lab", "ada").await;
    ada.create_room("lab").await.unwrap();
    let mut first = ada.begin("lab").await.unwrap();
    first.ask(1, send(JOBS, "first"));
    first.sent(1).await;
    let mut second = ada.resume("lab", first.token(), 1).await.unwrap();

    // An earlier attempt with the same token reaches the log only now, after its gateway has given up on it.
    let secret = cluster.table_of(0).unwrap().secret.bytes().try_into().unwrap();
    let token = ResumeToken::verify(&secret, first.token()).unwrap();
    let operation = Operation::AttachSession(AttachSession {
        room: token.room,
        session: token.session,
        owner: token.participant.clone(),
        presented: token.attachment,
        issued: token.issued,
        unacknowledged: true,
    });
    let command = Command { origin: Origin::Call { participant: token.participant }, operation };
    let group = cluster.group(0, "lab");
    let holding = group.record().holdings().find(|holding| holding.shard == cluster.shard_of("lab")).unwrap();
    let section = Section { holding, payload: encode_batch(token.issued, &[command]) };
    group.propose(encode_sections(group.id(), vec![section]), None).await.unwrap();

    assert_eq!(second.end().await, ErrorReason::NoLeader);
    let mut third = ada.resume("lab", second.token(), 1).await.unwrap();
    assert!(third.welcome.resumed);
    third.ask(2, send(JOBS, "second"));
    assert_eq!(third.sent(2).await.first_item, 2);
}

#[tokio::test]
async fn resuming_a_session_invalidates_its_older_stream_even_before_the_first_write() {
    let cluster = Cluster::start(ONE_HOST).await;
    let ada = cluster.caller_at_leader("lab", "ada").await;
    ada.create_room("lab").await.unwrap();
    let mut older = ada.begin("lab").await.unwrap();
    let mut newer = ada.resume("lab", older.token(), 0).await.unwrap();
    assert!(newer.welcome.resumed);
    assert_eq!(older.end().await, ErrorReason::Superseded);
    newer.ask(1, send(JOBS, "first"));
    assert_eq!(newer.sent(1).await.first_item, 1);
}

#[tokio::test]
async fn resume_token_can_be_reused_if_the_reply_to_the_resume_was_lost() {
    let cluster = Cluster::start(ONE_HOST).await;
    let ada = cluster.caller_at_leader("lab", "ada").await;
    ada.create_room("lab").await.unwrap();
    let mut first = ada.begin("lab").await.unwrap();
    first.ask(1, send(JOBS, "once"));
    let outcome = first.sent(1).await;

    let mut lost = ada.resume("lab", first.token(), 1).await.unwrap();
    let mut third = ada.resume("lab", first.token(), 1).await.unwrap();
    assert!(third.welcome.resumed);
    assert_eq!(lost.end().await, ErrorReason::Superseded);
    third.ask(1, send(JOBS, "once"));
    assert_eq!(third.sent(1).await, outcome);
}

#[tokio::test]
async fn resume_token_is_valid_only_for_its_room_participant_and_cluster() {
    let cluster = Cluster::start(ONE_HOST).await;
    let ada = cluster.caller_at_leader("lab", "ada").await;
    ada.create_room("lab").await.unwrap();
    let mut session = ada.begin("lab").await.unwrap();
    session.ask(1, send(JOBS, "hers"));
    session.sent(1).await;

    let office = cluster.caller_at_leader("office", "ada").await;
    office.create_room("office").await.unwrap();
    let invalid = ErrorReason::ResumeTokenInvalid;
    assert_eq!(refusal(office.resume("office", session.token(), 1).await), invalid);
    let bob = ada.claiming(cluster.claims("bob"));
    assert_eq!(refusal(bob.resume("lab", session.token(), 1).await), invalid);
    let mut forged = session.token().to_vec();
    forged[20] ^= 1;
    assert_eq!(refusal(ada.resume("lab", &forged.into(), 1).await), invalid);
    assert_eq!(refusal(ada.resume("lab", &vec![7; 100].into(), 1).await), invalid);

    // The original session must still work after the refused attempts to resume it.
    session.ask(2, send(JOBS, "hers too"));
    session.sent(2).await;
}

#[tokio::test]
async fn replies_come_in_order_and_reads_see_the_sessions_own_writes() {
    let cluster = Cluster::start(ONE_HOST).await;
    let ada = cluster.caller_at_leader("lab", "ada").await;
    ada.create_room("lab").await.unwrap();
    let mut session = ada.begin("lab").await.unwrap();
    let frames = 300;
    for sequence in 1..=frames {
        session.ask(
            sequence,
            match sequence % 3 {
                1 => send(JOBS, "counted"),
                2 => get_queue(JOBS),
                _ => Asked::SendItems(items(JOBS, &[])),
            },
        );
    }
    let mut sent = 0;
    for sequence in 1..=frames {
        match (sequence % 3, session.reply(sequence).await) {
            (1, Body::SendItems(response)) => {
                sent += 1;
                assert_eq!(response.first_item, sent);
            }
            (2, Body::GetQueue(response)) => assert!(response.queue.unwrap().size >= sent),
            (0, Body::Status(_)) => {}
            (_, other) => panic!("frame {sequence} was answered with {other:?}"),
        }
    }
    assert_eq!(ada.queue(JOBS).await.unwrap().size, sent);
}

#[tokio::test]
async fn resent_frame_gets_its_original_refusal() {
    let cluster = Cluster::start(ONE_HOST).await;
    let ada = cluster.caller_at_leader("lab", "ada").await;
    ada.create_room("lab").await.unwrap();
    let mut first = ada.begin("lab").await.unwrap();
    let to_missing = || Asked::SendItems(v1::SendItemsRequest { create: Some(false), ..items(JOBS, &["lost"]) });
    first.ask(1, to_missing());
    assert_eq!(first.refused(1).await, ErrorReason::QueueNotFound);
    ada.send(items(JOBS, &["made the queue"])).await.unwrap();

    let mut second = ada.resume("lab", first.token(), 1).await.unwrap();
    second.ask(1, to_missing());
    assert_eq!(second.refused(1).await, ErrorReason::QueueNotFound);
    assert_eq!(ada.queue(JOBS).await.unwrap().size, 1);
}

#[tokio::test]
async fn protocol_violation_ends_the_stream_with_a_specific_error() {
    let cluster = Cluster::start(ONE_HOST).await;
    let ada = cluster.caller_at_leader("lab", "ada").await;
    ada.create_room("lab").await.unwrap();
    let hello = || Asked::Hello(Hello { room: "rooms/lab".into(), ..Default::default() });

    let mut twice = ada.begin("lab").await.unwrap();
    twice.ask(0, hello());
    assert_eq!(twice.end().await, ErrorReason::HelloExpected);

    let mut lost_count = ada.begin("lab").await.unwrap();
    lost_count.ask(2, send(JOBS, "second"));
    lost_count.sent(2).await;
    lost_count.ask(2, send(JOBS, "second again"));
    assert_eq!(lost_count.end().await, ErrorReason::SequenceInvalid);

    let mut elsewhere = ada.begin("lab").await.unwrap();
    elsewhere.ask(1, send("rooms/office/queues/jobs", "not here"));
    assert_eq!(elsewhere.refused(1).await, ErrorReason::OtherRoom);
    elsewhere.ask(2, send(JOBS, "here"));
    elsewhere.sent(2).await;
    assert_eq!(ada.queue(JOBS).await.unwrap().size, 2);
}

#[tokio::test]
async fn session_gets_all_pending_replies_after_closing_its_request_stream() {
    let cluster = Cluster::start(ONE_HOST).await;
    let ada = cluster.caller_at_leader("lab", "ada").await;
    ada.create_room("lab").await.unwrap();
    let session = ada.begin("lab").await.unwrap();
    for sequence in 1..=50 {
        session.ask(sequence, send(JOBS, "said before leaving"));
    }
    let mut replies = session.close();
    for sequence in 1..=50 {
        let frame = replies.message().await.unwrap().expect("every frame is answered");
        assert_eq!(frame.reply_to, sequence);
    }
    assert_eq!(replies.message().await.unwrap(), None);
}
