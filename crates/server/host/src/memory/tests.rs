//! Tests the shares of memory and the end of stalled responses, on a paused clock.

use bytes::Bytes;
use futures::{FutureExt, StreamExt, stream};
use http_body::Frame;
use http_body_util::{BodyExt, StreamBody};
use tonic::Status;
use tonic::body::Body;

use super::*;

const MIB: usize = 1 << 20;

/// Returns memory with 4 MiB for output, and 2 MiB to read ahead.
fn start() -> Arc<HostMemory> {
    let memory = Arc::new(HostMemory::new(16 * MIB));
    tokio::spawn(memory.clone().end_stalled_responses());
    memory
}

/// Returns a response of `bytes` that then stays open.
fn respond(memory: &Arc<HostMemory>, project: &str, bytes: usize) -> Body {
    let data = (bytes > 0).then(|| Ok::<_, Status>(Frame::data(Bytes::from(vec![7; bytes]))));
    let mut response = http::Response::new(Body::new(StreamBody::new(stream::iter(data).chain(stream::pending()))));
    response.extensions_mut().insert(memory.output.share(project, "ada"));
    memory.count_output(response).into_body()
}

/// Returns `None` if the response has nothing to send.
fn read(body: &mut Body) -> Option<Result<Bytes, Status>> {
    Some(body.frame().now_or_never()??.map(|frame| frame.into_data().unwrap()))
}

#[tokio::test(start_paused = true)]
async fn output_counts_until_it_is_written_and_may_stall_while_there_is_room() {
    let memory = start();
    let mut body = respond(&memory, "shop", MIB);
    let data = read(&mut body).unwrap().unwrap();
    assert_eq!((data.len(), memory.output.0.budget.used()), (MIB, MIB));
    sleep(Duration::from_secs(60)).await;
    drop(data);
    assert_eq!(memory.output.0.budget.used(), 0);
    assert!(read(&mut body).is_none());
}

#[tokio::test(start_paused = true)]
async fn tight_memory_ends_stalled_responses_and_spares_slow_and_idle_ones() {
    let memory = start();
    let [mut stalled, mut slow, mut idle] = [3 * MIB, MIB / 4, 0].map(|bytes| respond(&memory, "shop", bytes));
    let unwritten = read(&mut stalled).unwrap().unwrap();
    assert!(read(&mut idle).is_none());
    let (own, other) = (memory.output.share("shop", "ada"), memory.output.share("other", "ada"));
    assert_eq!([own.has_room(0), other.has_room(0)], [false, true]);

    let mut received = 0;
    while let Some(piece) = read(&mut slow) {
        received += piece.unwrap().len();
        sleep(Duration::from_secs(1)).await;
    }
    assert_eq!((received, memory.output.0.budget.used()), (MIB / 4, unwritten.len()));
    assert!(read(&mut stalled).unwrap().is_err() && read(&mut idle).is_none());
}

#[tokio::test(start_paused = true)]
async fn amount_above_the_whole_part_waits_only_for_its_own_project() {
    let memory = start();
    let (own, other) = (memory.read_ahead.share("shop", "ada"), memory.read_ahead.share("other", "bob"));
    assert!(own.has_room(30 * MIB));
    let first = own.charge(30 * MIB);
    assert!(other.has_room(30 * MIB));
    let mut second = std::pin::pin!(own.wait_for_room(30 * MIB));
    assert!(tokio::time::timeout(Duration::from_secs(60), &mut second).await.is_err());
    drop(first);
    assert!(tokio::time::timeout(LONGEST_PAUSE, second).await.is_ok());
}
