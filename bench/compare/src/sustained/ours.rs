//! Conclave's side of the comparison under sustained load. Uses one room per queue, and unary calls as in `cargo xtask
//! bench sustained`.

use anyhow::Result;
use conclave_bench::bench::Bench;
use conclave_bench::sustained::{Consumers, Rooms, Sender};

use super::{Queues, Site};
use crate::cluster::Processes;

impl Site for Bench {
    type Queues = Rooms;

    async fn create(&self) -> Result<Rooms> {
        Rooms::create(self).await
    }

    fn processes(&self) -> Result<Processes> {
        Bench::processes(self, None)
    }
}

impl Queues for Rooms {
    type Sender = Sender;
    type Consumers = Consumers;

    fn senders(&self) -> Vec<Sender> {
        Rooms::senders(self)
    }

    fn consumers(&self) -> Consumers {
        Rooms::consumers(self)
    }
}
