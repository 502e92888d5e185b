//! Reports a host's counters to gateways, and tells each gateway about the others. Works only when it is asked.

use std::collections::BTreeMap;
use std::time::Duration;

use conclave_proto::internal::v1::{ExchangeLoadResponse, HeardGateway};
use conclave_proto::v1::ClusterGateway;
use conclave_storage::Engine;
use conclave_types::FeatureLevel;
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::serving::Serving;

/// Time for which operators still see a gateway that has stopped.
const FORGET_AFTER: Duration = Duration::from_secs(5 * 60);
/// Bounds the memory if gateways restart in a loop under new names.
const MAX_GATEWAYS: usize = 1_024;

#[derive(Default)]
pub struct LoadExchange {
    gateways: Mutex<BTreeMap<String, (Instant, ClusterGateway)>>,
}

impl LoadExchange {
    pub fn answer(
        &self,
        caller: Option<ClusterGateway>,
        serving: &Serving,
        engine: &dyn Engine,
    ) -> ExchangeLoadResponse {
        let shard_writes =
            serving.shards.read().values().map(|shard| (shard.id().0.into(), shard.led_writes())).collect();
        ExchangeLoadResponse {
            version: env!("CARGO_PKG_VERSION").into(),
            disk: super::reports::of_disk(engine),
            shard_writes,
            entry_durations: serving.instruments.entry_duration.spread().counts,
            last_backup_ms: crate::backup::last_backup_ms(serving).and_then(|ms| ms.try_into().ok()).unwrap_or(0),
            gateways: self.hear(caller),
        }
    }

    fn hear(&self, caller: Option<ClusterGateway>) -> Vec<HeardGateway> {
        let mut gateways = self.gateways.lock();
        gateways.retain(|_, (heard, _)| heard.elapsed() < FORGET_AFTER);
        if let Some(caller) =
            caller.filter(|caller| gateways.len() < MAX_GATEWAYS || gateways.contains_key(&caller.name))
        {
            // Gateways before 0.4.0 state their release only here, so their other calls cannot be refused.
            if let Some(Err(remedy)) = FeatureLevel::of_release(&caller.version).map(FeatureLevel::check_peer)
                && !gateways.contains_key(&caller.name)
            {
                tracing::error!(gateway = caller.name, %remedy, "a gateway is too old, and must be stopped");
            }
            gateways.insert(caller.name.clone(), (Instant::now(), caller));
        }
        let describe = |(heard, gateway): &(Instant, ClusterGateway)| HeardGateway {
            gateway: Some(gateway.clone()),
            age_ms: heard.elapsed().as_millis() as u64,
        };
        gateways.values().map(describe).collect()
    }
}
