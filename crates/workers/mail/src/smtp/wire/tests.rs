use conclave_edge::budget::Budget;
use tokio::time::sleep;

use super::*;

/// Connects a client that sends `bytes` again and again, and never reads.
fn repeating(bytes: impl Into<Vec<u8>>, pause_seconds: u64, buffer_bytes: usize) -> Wire {
    let (mut client, server) = tokio::io::duplex(buffer_bytes);
    let bytes: Vec<u8> = bytes.into();
    tokio::spawn(async move {
        while client.write_all(&bytes).await.is_ok() {
            sleep(Duration::from_secs(pause_seconds)).await;
        }
    });
    Wire::new(Box::new(server), Budget::for_one(MAX_MAIL_BYTES).share("", ""), CancellationToken::new())
}

#[tokio::test(start_paused = true)]
async fn only_a_dot_between_complete_line_ends_ends_a_mail() {
    for buffer_bytes in [1, 2, 3, 100] {
        let mut wire = repeating("..a\r\nb\n.\nc\n.\r\nd\r\n..\r\n.\r\nQUIT\r\n.\r\n", 1, buffer_bytes);
        assert_eq!(wire.content().await.unwrap().unwrap().bytes, ".a\r\nb\n.\nc\n.\r\nd\r\n.\r\n");
        assert_eq!(wire.line().await.unwrap(), b"QUIT\r\n");
        assert_eq!(wire.content().await.unwrap().unwrap().bytes, "");
    }
}

#[tokio::test(start_paused = true)]
async fn client_that_trickles_or_does_not_read_is_dropped_after_a_minute() {
    let start = Instant::now();
    assert_eq!(repeating("a", 7, 8).line().await, Err(End(Some(TOO_SLOW))));
    assert_eq!(repeating("a\r\n", 7, 8).content().await.err(), Some(End(Some(TOO_SLOW))));
    assert_eq!(repeating("a", 7, 8).reply(&TOO_LARGE).await, Err(End(None)));
    assert_eq!(start.elapsed().as_secs(), 3 * IDLE_TIMEOUT.as_secs());
}

#[tokio::test(start_paused = true)]
async fn commands_without_mail_do_not_keep_a_connection() {
    let (start, mut wire) = (Instant::now(), repeating("NOOP\r\n", 7, 8));
    while wire.line().await.is_ok() {
        assert!(start.elapsed() <= COMMANDS_TIMEOUT);
    }
    assert_eq!(start.elapsed().as_secs(), COMMANDS_TIMEOUT.as_secs());
}

#[tokio::test(start_paused = true)]
async fn endless_line_and_endless_mail_end_the_connection() {
    let mut wire = repeating(vec![b'a'; 1 << 20], 1, 1 << 20);
    assert_eq!(wire.line().await.unwrap_err().0.unwrap().code, 500);
    assert_eq!(wire.content().await.err(), Some(End(Some(TOO_LARGE))));
}

#[tokio::test(start_paused = true)]
async fn mail_is_deferred_while_other_mail_holds_the_memory() {
    let mut wire = repeating("a".repeat(MAX_MAIL_BYTES / 2) + "\r\n.\r\n", 1, 1 << 20);
    let first = wire.content().await.unwrap().unwrap();
    assert_eq!(wire.content().await.unwrap().err(), Some(NO_MEMORY));
    drop(first);
    assert!(wire.content().await.unwrap().is_ok());
}
