use futures::FutureExt;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, duplex};

use super::*;

/// Buffer size of the test connection, and the number of bytes that the slow peer transfers per step.
const STEP_BYTES: usize = 1 << 10;
/// Pause between the slow peer's transfers. Shorter than the gateway's idle timeouts for reading and for writing.
const STEP: Duration = Duration::from_secs(35);
const LIMIT: usize = 32 << 10;
const STEPS: usize = 8;

fn pair() -> (Socket, DuplexStream) {
    let (near, far) = duplex(STEP_BYTES);
    (Socket::new(near, LIMIT), far)
}

#[tokio::test(start_paused = true)]
async fn slowly_reading_peer_is_not_disconnected() {
    let (socket, mut peer) = pair();
    assert!(socket.read().now_or_never().is_none());
    let taking = async {
        for _ in 0..STEPS {
            tokio::time::sleep(STEP).await;
            peer.read_exact(&mut [0; STEP_BYTES]).await.unwrap();
        }
    };
    let (written, ()) = tokio::join!(socket.write([vec![0; STEP_BYTES * STEPS]]), taking);
    written.unwrap();
    assert!(socket.read().now_or_never().is_none(), "it took so much, and need not have said anything");
    socket.write([vec![0; STEP_BYTES]]).await.expect_err("nobody takes it");
}

#[tokio::test(start_paused = true)]
async fn closing_socket_lingers_until_the_given_age_unless_the_peer_disconnects() {
    const AGE: Duration = Duration::from_secs(5);
    let (socket, mut peer) = pair();
    let opened = Instant::now();
    peer.write_all(&[0x82, 0x81, 0, 0, 0, 0, 7]).await.unwrap();
    socket.linger(Some(vec![1]), AGE).await.expect("the peer is there");
    assert_eq!(opened.elapsed(), AGE);
    let mut told = [0; 3];
    peer.read_exact(&mut told).await.unwrap();
    assert_eq!(told, [0x82, 1, 1]);
    socket.linger(Some(vec![2]), AGE).await.expect("the peer is there");
    assert_eq!(opened.elapsed(), AGE, "it is old enough");
    peer.read_exact(&mut told).await.unwrap();
    assert_eq!(told, [0x82, 1, 2]);
    drop(peer);
    socket.linger(None, 2 * AGE).await.expect_err("the peer has left");
    assert_eq!(opened.elapsed(), AGE);
}

#[tokio::test(start_paused = true)]
async fn slowly_sending_peer_is_not_disconnected() {
    let (socket, mut peer) = pair();
    let length = u16::try_from(STEP_BYTES * STEPS).unwrap().to_be_bytes();
    // Header of a binary frame with an all-zero mask.
    let head = [&[0x82, 0x80 | 126], &length[..], &[0; 4]].concat();
    let saying = async {
        peer.write_all(&head).await.unwrap();
        for _ in 0..STEPS {
            tokio::time::sleep(STEP).await;
            peer.write_all(&[7; STEP_BYTES]).await.unwrap();
        }
    };
    let (heard, ()) = tokio::join!(socket.read(), saying);
    assert!(matches!(heard, Ok(bytes) if bytes.len() == STEP_BYTES * STEPS));
    assert!(matches!(socket.read().await, Err(ReadError::Gone)), "it says nothing more");
}

#[tokio::test]
async fn ping_frees_grown_buffers_only_when_they_hold_no_input() {
    let (near, mut peer) = duplex(4 * LIMIT);
    let socket = Socket::new(near, LIMIT);
    let large = [&[0x82, 0x80 | 126, 0x70, 0, 0, 0, 0, 0][..], &[7; 0x7000]].concat();
    peer.write_all(&[&large[..], &[0x82, 0x81, 0]].concat()).await.unwrap();
    assert_eq!(socket.read().await.unwrap().len(), 0x7000);
    assert!(socket.read().now_or_never().is_none());
    socket.ping().await.unwrap();
    assert!(socket.state.lock().may_have_grown, "half a frame is in the buffer");
    peer.write_all(&[0, 0, 0, 9]).await.unwrap();
    assert_eq!(socket.read().await.unwrap(), [9][..]);
    socket.ping().await.unwrap();
    assert!(!socket.state.lock().may_have_grown);
    peer.write_all(&[0x82, 0x80 | 126, 0x80, 1, 0, 0, 0, 0]).await.unwrap();
    assert_eq!(socket.read().await, Err(ReadError::TooLarge { size: LIMIT + 1, limit: LIMIT }));
}

#[tokio::test(start_paused = true)]
async fn blocked_writer_goes_on_after_another_task_has_answered_a_ping() {
    let (socket, mut peer) = pair();
    let socket = std::sync::Arc::new(socket);
    let writer = socket.clone();
    let writing = tokio::spawn(async move { writer.write([vec![0; STEP_BYTES * STEPS]]).await });
    tokio::task::yield_now().await;
    peer.write_all(&[0x89, 0x80, 0, 0, 0, 0, 0x82, 0x81, 0, 0, 0, 0, 7]).await.unwrap();
    assert_eq!(socket.read().await.unwrap(), [7][..]);
    timeout(STEP, peer.read_exact(&mut [0; STEP_BYTES * STEPS])).await.unwrap().unwrap();
    writing.await.unwrap().unwrap();
}

#[tokio::test(start_paused = true)]
async fn client_and_server_exchange_both_kinds_of_message_between_pings() {
    let (server, far) = pair();
    let client = Socket::with_role(Role::Client, far, LIMIT, Footprint::default());
    for payload in [Payload::Text("Grüße".into()), Payload::Binary(vec![255].into())] {
        for (writer, reader) in [(&client, &server), (&server, &client)] {
            writer.ping().await.unwrap();
            writer.write_payload(payload.clone()).await.unwrap();
            assert_eq!(reader.read_payload().await, Ok(payload.clone()));
        }
    }
}

/// Returns a socket that counts in `memory`, and accepts messages of any size.
fn counted_pair(memory: &conclave_budget::Memory) -> (Socket, DuplexStream) {
    let (near, far) = duplex(4 << 20);
    (Socket::with_role(Role::Server, near, usize::MAX, Footprint::new(memory, None)), far)
}

#[tokio::test(start_paused = true)]
async fn socket_that_stalls_in_a_message_is_cut_when_memory_is_short() {
    const MIB: usize = 1 << 20;
    let memory = conclave_budget::Memory::new(3 * MIB);
    let (socket, mut peer) = counted_pair(&memory);
    let head = [&[0x82, 0x80 | 127][..], &(3 * MIB as u64).to_be_bytes(), &[0; 4]].concat();
    peer.write_all(&[head, vec![7; 2 * MIB]].concat()).await.unwrap();
    let began = Instant::now();
    tokio::select! {
        read = socket.read() => assert_eq!(read, Err(ReadError::Gone)),
        never = memory.keep_room() => match never {},
    }
    assert_eq!((began.elapsed().as_secs(), memory.cuts()), (conclave_budget::STALLED_AFTER.as_secs(), 1));
    drop(socket);
    assert_eq!(memory.budget().used(), 0);
}

#[tokio::test]
async fn large_write_counts_while_it_waits_and_frees_its_buffer_afterwards() {
    let memory = conclave_budget::Memory::new(64 << 20);
    let (socket, mut peer) = counted_pair(&memory);
    let mut writing = Box::pin(socket.write([vec![0; 5 << 20]]));
    assert!((&mut writing).now_or_never().is_none());
    assert!(memory.budget().used() >= 5 << 20);
    peer.read_exact(&mut vec![0; 4 << 20]).await.unwrap();
    writing.await.unwrap();
    assert_eq!(memory.budget().used(), 0);
}
