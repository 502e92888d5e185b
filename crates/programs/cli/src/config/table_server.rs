//! Configuration of the `tables` role, which joins the cluster with the settings of a worker.

use std::ops::RangeInclusive;
use std::path::PathBuf;

use conclave_table_server::{Options, PROGRAM};

use super::{ConfigError, JobsConfig, Layers, WorkerConfig, load_worker, options, parse};
use crate::flags::TableServerFlags;

const TIME_LIMIT_RANGE_MS: RangeInclusive<u64> = 100..=5 * 60 * 1_000;
const MEMORY_RANGE_MIB: RangeInclusive<u64> = 128..=65_536;
const ROOMS_RANGE: RangeInclusive<u64> = 1..=4_096;

/// Loads the configuration of `conclave tables`.
pub fn load_table_server(
    flags: &TableServerFlags,
    environment: &[(String, String)],
) -> Result<(WorkerConfig, Options), ConfigError> {
    let given = [flags.node.given(), flags.engines.given()].concat();
    let engines = from_layers(&Layers::gather(flags.node.config.as_deref(), environment, given)?)?;
    Ok((load_worker(&flags.node, environment)?, engines))
}

pub(super) fn from_layers(layers: &Layers) -> Result<Options, ConfigError> {
    let beside = || std::env::current_exe().unwrap_or_default().with_file_name(PROGRAM);
    let program = layers.optional(&options::TABLES_PROGRAM, parse::file)?.unwrap_or_else(beside);
    Ok(Options {
        // A bare name would be looked up in `PATH`.
        program: PathBuf::from(".").join(program),
        cache: layers.optional(&options::TABLES_CACHE, parse::folder)?.unwrap_or_else(std::env::temp_dir),
        lease: JobsConfig::from_layers(layers)?.lease,
        time_limit: layers.required(&options::TABLES_TIME_LIMIT, |text| parse::duration(text, TIME_LIMIT_RANGE_MS))?,
        memory_bytes: layers.required(&options::TABLES_MEMORY_MIB, |text| number(text, MEMORY_RANGE_MIB))? << 20,
        max_rooms: layers.required(&options::TABLES_MAX_ROOMS, |text| number(text, ROOMS_RANGE))? as usize,
    })
}

fn number(text: &str, range: RangeInclusive<u64>) -> Result<u64, parse::Rule> {
    let number = text.parse::<u64>().ok().filter(|number| range.contains(number));
    number.ok_or_else(|| format!("a number from {} to {}", range.start(), range.end()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn memory_of_engines_is_given_in_mib_within_a_range() {
        let load =
            |mib: &str| from_layers(&Layers::gather(None, &[], vec![(&options::TABLES_MEMORY_MIB, mib.into())])?);
        assert_eq!(load("128").unwrap().memory_bytes, 128 << 20);
        let error = load("1").unwrap_err().to_string();
        assert!(error.contains("tables.memory_mib") && error.contains("from 128"), "{error}");
    }
}
