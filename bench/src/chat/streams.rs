//! Measures the time from a token's due time to its reader. Like the libraries, a writer has one append in flight.

use std::cell::RefCell;
use std::time::Duration;

use anyhow::{Result, ensure};
use conclave_client::{Client, UpdateKind};
use conclave_proto::v1::{AppendToStreamRequest, CloseStreamRequest, FollowStreamRequest, event};
use futures::TryStreamExt;
use futures::stream::FuturesUnordered;
use hdrhistogram::Histogram;
use tokio::time::{Instant, sleep_until};

use crate::bench::{Bench, Span};
use crate::report::{Row, Target};

const STREAMS: [u32; 3] = [100, 250, 500];
const INTERVAL: Duration = Duration::from_millis(20);
const TOKEN: &str = "word ";
const CONNECTIONS: usize = 8;

pub async fn run(bench: &Bench) -> Result<Vec<Row>> {
    let (clients, mut rows) = (bench.clients("bench", CONNECTIONS).await?, Vec::new());
    for streams in STREAMS {
        let rooms = super::create_rooms(&clients[0], &format!("of-{streams}"), 0..streams).await?;
        let (span, now, latency_us) =
            (Span::starting_after_warm_up()?, Instant::now(), RefCell::new(Histogram::new(3)?));
        let answer = async |(index, room): (u32, &String)| {
            let answer =
                Answer { name: format!("{room}/streams/answer"), start: now + INTERVAL * index / streams, span };
            let client = clients[index as usize % CONNECTIONS].clone().with_request_ids();
            let (written, read) = tokio::try_join!(answer.write(&client), answer.read(&client, &latency_us))?;
            ensure!(written == read, "{read} of {written} tokens have arrived");
            Ok(())
        };
        (0..).zip(&rooms).map(answer).collect::<FuturesUnordered<_>>().try_collect::<()>().await?;
        let (config, latency_us) = (format!("{streams} streams of 50 tokens a second"), latency_us.into_inner());
        let row = Row::new("token to reader, p99", &config, latency_us.value_at_quantile(0.99) as f64 / 1e3, "ms");
        rows.push(row.latency(&latency_us).target(Target::AtMost(100.0)));
    }
    Ok(rows)
}

struct Answer {
    name: String,
    start: Instant,
    span: Span,
}

impl Answer {
    fn due(&self, token: usize) -> Instant {
        self.start + INTERVAL * token as u32
    }

    async fn write(&self, client: &Client) -> Result<usize> {
        let mut sent = 0;
        while self.due(sent) < self.span.until {
            sleep_until(self.due(sent)).await;
            let ready = (sent..).take_while(|token| self.due(*token) <= Instant::now()).count();
            let (name, data, content_type) = (self.name.clone(), TOKEN.repeat(ready).into(), "text/plain".into());
            client.call(AppendToStreamRequest { name, data, content_type, ..Default::default() }).await?;
            sent += ready;
        }
        client.call(CloseStreamRequest { name: self.name.clone(), ..Default::default() }).await?;
        Ok(sent)
    }

    async fn read(&self, client: &Client, latency_us: &RefCell<Histogram<u64>>) -> Result<usize> {
        let request = FollowStreamRequest { name: self.name.clone(), wait: true, ..Default::default() };
        let (mut updates, mut read) = (client.follow_stream(request).await?, 0);
        while let Some(update) = updates.next().await {
            let UpdateKind::Events(batch) = update?.kind else { continue };
            for event in batch.events()? {
                let Some(event::Kind::StreamPiece(piece)) = event.kind else { continue };
                let tokens = read..read + piece.data.len() / TOKEN.len();
                read = tokens.end;
                for due in tokens.map(|token| self.due(token)).filter(|due| self.span.holds(*due)) {
                    latency_us.borrow_mut().record(due.elapsed().as_micros() as u64)?;
                }
            }
        }
        Ok(read)
    }
}
