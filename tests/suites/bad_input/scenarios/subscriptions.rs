//! Tests the ids of a session's subscriptions and the limit on their count.

use anyhow::{Context, Result};
use conclave_proto::v1::client_frame::Body;
use conclave_proto::v1::{
    AttachParticipantRequest, ClientFrame, Credit, ErrorReason as Reason, GetRoomRequest, Subscribe, Unsubscribe,
};
use conclave_tests::raw::RawSession;
use conclave_types::limits::MAX_SUBSCRIPTIONS;
use tonic::Code;

use super::{Scenario, hello};
use crate::bad_input::expected::{Expected, invalid, invalid_name_error, refused};
use crate::bad_input::place::{Fixture, ROOM};

/// A resource to subscribe to, chosen because it produces few events.
const PARTICIPANTS: &str = "rooms/here/participants";

pub fn all(place: &Fixture) -> Vec<(&'static str, Scenario<'_>)> {
    vec![
        ("a subscription's number that is in use", Box::pin(subscription_id_in_use_is_refused(place))),
        ("more subscriptions than a session may have", Box::pin(subscription_over_the_limit_is_refused(place))),
        (
            "subscriptions that a gateway alone may ask for so",
            Box::pin(frames_without_sequence_number_keep_the_stream_open(place)),
        ),
    ]
}

fn to(resource: &str) -> Subscribe {
    Subscribe { resource: resource.into(), ..Default::default() }
}

async fn subscription_id_in_use_is_refused(place: &Fixture) -> Result<()> {
    let (mut session, _) = place.admin.attach(hello(ROOM, &[])).await?;
    session.subscribe(1, 7, to(PARTICIPANTS));
    session.subscribe(2, 7, to("rooms/here/messages"));
    served(&mut session, 1).await?;
    check_request_gets_error(&mut session, 2, &invalid("subscription")).await?;
    // The `Subscribe` below fails. Its subscription id must remain free for a later `Subscribe`.
    session.subscribe(3, 8, to("rooms/here/weather"));
    check_request_gets_error(&mut session, 3, &invalid_name_error("resource")).await?;
    session.subscribe(4, 8, to(PARTICIPANTS));
    served(&mut session, 4).await?;
    unnumbered(&mut session, 7, Body::Unsubscribe(Unsubscribe {}));
    session.subscribe(5, 7, to(PARTICIPANTS));
    served(&mut session, 5).await
}

async fn subscription_over_the_limit_is_refused(place: &Fixture) -> Result<()> {
    let (mut session, _) = place.admin.attach(hello(ROOM, &[])).await?;
    let last = MAX_SUBSCRIPTIONS as u64;
    for number in 1..=last + 1 {
        session.subscribe(number, number, to(PARTICIPANTS));
    }
    for number in 1..=last {
        served(&mut session, number).await?;
    }
    let limit = refused(Code::ResourceExhausted, Reason::SubscriptionLimit).with("limit", MAX_SUBSCRIPTIONS);
    check_request_gets_error(&mut session, last + 1, &limit).await?;
    // The session is at its subscription limit. After one `Unsubscribe`, a new subscription must succeed.
    unnumbered(&mut session, 500, Body::Unsubscribe(Unsubscribe {}));
    session.subscribe(last + 2, last + 2, to(PARTICIPANTS));
    served(&mut session, last + 2).await?;
    session.subscribe(last + 3, 500, to(PARTICIPANTS));
    check_request_gets_error(&mut session, last + 3, &limit).await
}

/// Subscription frames without a sequence number do not end the stream. If such a frame fails, the server labels the
/// error with the frame's subscription id. The server ignores a frame for an unknown subscription.
async fn frames_without_sequence_number_keep_the_stream_open(place: &Fixture) -> Result<()> {
    let (mut session, _) = place.admin.attach(hello(ROOM, &[])).await?;
    unnumbered(&mut session, 9, Body::Unsubscribe(Unsubscribe {}));
    unnumbered(&mut session, 9, Body::Credit(Credit { events: u32::MAX }));
    unnumbered(&mut session, 9, Body::Subscribe(to("rooms/here/weather")));
    unnumbered(&mut session, 0, Body::Subscribe(to(PARTICIPANTS)));
    let foreign = AttachParticipantRequest { parent: ROOM.into(), participant: "guest".into(), ..Default::default() };
    unnumbered(&mut session, 0, Body::AttachParticipant(foreign));
    let expected = [(9, invalid_name_error("resource")), (0, invalid("subscription")), (0, invalid("participant"))];
    for (subscription, expected) in expected {
        let frame = session.next().await?.context("the stream ended")?;
        let Some(conclave_proto::v1::server_frame::Body::Status(status)) = frame.body else {
            anyhow::bail!("{frame:?}");
        };
        anyhow::ensure!((frame.reply_to, frame.subscription) == (0, subscription), "{subscription}: {status:?}");
        expected.check(&status.into())?;
    }
    session.ask(1, Body::GetRoom(GetRoomRequest { name: ROOM.into(), ..Default::default() }));
    served(&mut session, 1).await
}

fn unnumbered(session: &mut RawSession, subscription: u64, body: Body) {
    session.send(&ClientFrame { subscription, body: Some(body), ..Default::default() });
}

async fn served(session: &mut RawSession, sequence: u64) -> Result<()> {
    session.read_reply_skipping_events(sequence).await?.map(|_| ()).with_context(|| format!("frame {sequence}"))
}

async fn check_request_gets_error(session: &mut RawSession, sequence: u64, expected: &Expected) -> Result<()> {
    expected.check(&session.read_reply_skipping_events(sequence).await?.err().context("served")?)
}
