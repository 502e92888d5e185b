//! Compares this host's clock, and the time of each shard that it leads, with the clocks of a majority of the hosts.

use std::sync::Arc;

use conclave_telemetry::Figures;
use conclave_telemetry::metrics::{CLOCK_OFFSET, SHARD_CLOCK_OFFSET};
use conclave_types::ShardId;
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use crate::cluster_time::OFFSET_TOLERANCE_MS;
use crate::serving::Serving;
use crate::shard::clock_check::{CHECK_INTERVAL, CHECKS_TO_CONFIRM, Correction};
use crate::shard::time::ShardTime;

/// Corrects the shards' times and logs large offsets, until `keep` is cancelled.
pub async fn run(serving: Arc<Serving>, keep: CancellationToken) {
    let mut checks_with_wrong_clock = 0_u32;
    while keep.run_until_cancelled(tokio::time::sleep(CHECK_INTERVAL)).await.is_some() {
        for (ShardId(shard), time) in times_of_led_shards(&serving) {
            match time.check() {
                Some(Correction::Step { by_ms }) => {
                    warn!(shard, by_ms, "the hosts' clocks stepped forward; the shard's time follows");
                }
                Some(Correction::Gradual { ahead_ms }) => {
                    warn!(shard, ahead_ms, "the shard's time differs from the hosts' clocks; correcting it gradually");
                }
                None => {}
            }
        }
        let Some(ahead_ms) = own_clock_ahead_ms(&serving) else { continue };
        if ahead_ms.abs() > OFFSET_TOLERANCE_MS {
            checks_with_wrong_clock = checks_with_wrong_clock.saturating_add(1);
            if checks_with_wrong_clock == CHECKS_TO_CONFIRM {
                warn!(ahead_ms, "this node's wall clock is far from its peers'; synchronise it");
            }
        } else if std::mem::take(&mut checks_with_wrong_clock) >= CHECKS_TO_CONFIRM {
            info!("this node's wall clock agrees with its peers' again");
        }
    }
}

/// Adds the clock offsets, unless this host hears too few hosts to know them.
pub fn add_metrics(figures: &mut Figures, serving: &Serving) {
    let Some(majority) = serving.majority_time() else { return };
    figures.set_milliseconds(&CLOCK_OFFSET, majority.ahead_ms(serving.time.own()));
    let offsets = times_of_led_shards(serving).into_iter().map(|(_, time)| majority.ahead_ms(time.stamp()));
    figures.set_milliseconds(&SHARD_CLOCK_OFFSET, offsets.max_by_key(|ms| ms.abs()).unwrap_or_default());
}

fn own_clock_ahead_ms(serving: &Serving) -> Option<i64> {
    Some(serving.majority_time()?.ahead_ms(serving.time.own()))
}

fn times_of_led_shards(serving: &Serving) -> Vec<(ShardId, Arc<ShardTime>)> {
    let shards = serving.shards.read();
    let led = shards.values().filter(|shard| shard.is_led_here());
    led.filter_map(|shard| Some((shard.id(), shard.leading().ok()?.time.clone()))).collect()
}
