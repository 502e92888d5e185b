//! Defines the state shared by all calls of one gateway.

use std::sync::Arc;
use std::time::Duration;

use conclave_admission::Admission;
use conclave_budget::Memory;
use conclave_telemetry::instruments::GatewayInstruments;
use conclave_telemetry::metrics::{
    CLOCK_OFFSET, RETAINED, RETAINED_CUTS, RETAINED_LIMIT, SESSIONS, SOCKETS, STREAMS, STREAMS_SHARING,
};
use conclave_telemetry::{Figures, Source, process};
use conclave_types::Clock;
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tower::retry::budget::TpsBudget;

use crate::GatewayOptions;
use crate::clock_offset::ClockOffset;
use crate::jitter::Jitter;
use crate::levels::Levels;
use crate::metering::Metering;
use crate::outages::Outages;
use crate::places::Places;
use crate::pool::Pool;
use crate::routing::Router;
use crate::services::Services;
use crate::stream::Audiences;

/// Settings of the retry budget that all calls of a gateway share. The budget allows 10 retries per second, plus 20% of
/// the number of calls in the last 10 s. Unlimited retries could keep an overloaded cluster from recovering.
const RETRY_WINDOW: Duration = Duration::from_secs(10);
const RETRIES_PER_SECOND: u32 = 10;
const RETRIED_SHARE: f32 = 0.2;

pub struct Core {
    pub options: GatewayOptions,
    pub clock: Arc<dyn Clock>,
    pub clock_offset: ClockOffset,
    pub router: Router,
    pub outages: Outages,
    pub levels: Arc<Levels>,
    pub pool: Pool,
    /// Carries the large unary requests and answers, so that no small one waits behind them.
    pub bulk_pool: Pool,
    /// Carries the server streams, so that no reply waits behind their events.
    pub stream_pool: Pool,
    pub audiences: Audiences,
    pub admission: Arc<Admission>,
    pub places: Places,
    pub services: Services,
    pub metering: Metering,
    pub retries: TpsBudget,
    pub memory: Memory,
    pub instruments: Arc<GatewayInstruments>,
    pub jitter: Jitter,
    /// Cancelling this token ends all sessions and streams.
    pub closing: CancellationToken,
    /// Owns the task of each session.
    pub sessions: TaskTracker,
    /// Owns the task of each server stream.
    pub streams: TaskTracker,
    /// Owns the task of each WebSocket.
    pub sockets: TaskTracker,
    /// Tracks the tasks that close a session after its WebSocket editor has disconnected or its call has ended, and
    /// those that store a part of a file, read a shared stream or answer a bundle.
    pub leaving: TaskTracker,
    /// Has one permit, so that the gateway processes only one large editor message at a time. A message is large if it
    /// does not fit in one `PushUpdate` request.
    pub large_messages: Arc<Semaphore>,
}

impl Core {
    pub fn new(options: GatewayOptions, clock: Arc<dyn Clock>) -> Arc<Self> {
        Arc::new(Core {
            router: Router::new(clock.clone()),
            outages: Outages::default(),
            clock_offset: ClockOffset::default(),
            levels: Arc::default(),
            services: Services::default(),
            metering: Metering::default(),
            admission: Arc::default(),
            places: Places::new(&options),
            pool: Pool::new(options.network.clone()),
            bulk_pool: Pool::new(options.network.clone()),
            stream_pool: Pool::new(options.network.clone()),
            audiences: Audiences::default(),
            retries: TpsBudget::new(RETRY_WINDOW, RETRIES_PER_SECOND, RETRIED_SHARE),
            memory: Memory::with_connections(options.memory_bytes, options.max_connections),
            instruments: Arc::default(),
            jitter: Jitter::new(options.seed),
            closing: CancellationToken::new(),
            sessions: TaskTracker::new(),
            streams: TaskTracker::new(),
            sockets: TaskTracker::new(),
            leaving: TaskTracker::new(),
            large_messages: Arc::new(Semaphore::new(1)),
            options,
            clock,
        })
    }
}

impl Source for Core {
    fn read(&self, figures: &mut Figures) {
        figures.set(&SESSIONS, self.sessions.len() as u64);
        figures.set(&STREAMS, self.streams.len() as u64);
        figures.set(&STREAMS_SHARING, self.audiences.count_sharing() as u64);
        figures.set(&SOCKETS, self.sockets.len() as u64);
        figures.set(&RETAINED, self.memory.budget().used() as u64);
        figures.set(&RETAINED_LIMIT, self.memory.budget().limit() as u64);
        figures.set(&RETAINED_CUTS, self.memory.cuts());
        if let Some(ahead_ms) = self.clock_offset.ahead_ms() {
            figures.set_milliseconds(&CLOCK_OFFSET, ahead_ms);
        }
        self.instruments.read(figures);
        self.admission.read(figures);
        process::read(figures);
    }
}
