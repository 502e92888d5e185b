//! Parses option text into validated values. On invalid text, each function returns a description of the valid values.

use std::path::PathBuf;
use std::time::Duration;

use conclave_telemetry::LogFormat;
use conclave_tls::NodeTlsMode;
use conclave_types::limits::MAX_SHARDS;
use conclave_types::{ProjectId, text};
use tracing_subscriber::filter::LevelFilter;

use super::{Address, GivenToken};
use crate::flags::{parse_duration, written_duration};

/// Maximum number of addresses in a host list. The limit is generous: a node needs only a few addresses to find its
/// cluster, and operators write the `initial_hosts` list by hand.
const MAX_LISTED_HOSTS: usize = 64;
const MAX_ZONE_CHARACTERS: usize = 63;
/// Maximum length of the name that tokens must have in their `aud` (audience) claim. The limit is large enough for a
/// URL, which many token issuers use as the audience. The audience must also fit in a token of at most 8 KiB.
const MAX_AUDIENCE_CHARACTERS: usize = 255;
/// Allowed range of the Raft heartbeat interval and election timeouts. Timers below this range would fire needlessly.
/// With timers above this range, detecting a lost host would take more than a minute.
const TIMING_RANGE_MS: std::ops::RangeInclusive<u64> = 10..=60_000;

/// Maximum interval between automatic document versions. With a longer interval, one version would mix the edits of
/// several days.
const MAX_VERSION_INTERVAL_S: u64 = 24 * 60 * 60;
/// Allowed range for the number of entries between Raft log compactions. Below this range, the log would be compacted
/// almost constantly. Above this range, replaying the log would take too long.
const COMPACT_RANGE_ENTRIES: std::ops::RangeInclusive<u64> = 100..=10_000_000;
/// Allowed number of entries to keep after a Raft log compaction. If fewer were kept, a follower that lags by just one
/// heartbeat could no longer catch up from the log and would need a snapshot.
const KEEP_RANGE_ENTRIES: std::ops::RangeInclusive<u64> = 10..=10_000_000;
/// Allowed values for the time that an MCP agent may stay silent before it loses the tasks that it has claimed. With
/// less, agents that still work could lose their tasks during a single leader election. With more, a crashed agent
/// would block its tasks for more than a day.
const MESH_CLAIM_TTL_RANGE_MS: std::ops::RangeInclusive<u64> = 2_000..=24 * 60 * 60 * 1_000;
/// Allowed range for the delay before the cluster moves replicas or leaders. With a shorter delay, one late answer
/// would make a host count as lost. The upper end is one year; use `off` instead of a longer delay.
const MOVE_DELAY_RANGE_MS: std::ops::RangeInclusive<u64> = 1_000..=365 * 24 * 60 * 60 * 1_000;
/// Allowed rate for sending snapshots, in MiB per second. The upper end is beyond what a host's disk delivers.
const COPY_RATE_RANGE_MIB: std::ops::RangeInclusive<u64> = 1..=4_096;

const TOKEN_RULE: &str = "16 to 1024 bytes";

/// Description of an option's valid values. An error message prints the description after the words "must be".
pub type Rule = String;

pub fn address(text: &str) -> Result<Address, Rule> {
    text.parse().map_err(|_| "host:port, such as 127.0.0.1:7100 or [::1]:7100".to_owned())
}

/// Parses an address that other nodes connect to. Rejects port 0 and wildcard IP addresses.
pub fn connectable_address(text: &str) -> Result<Address, Rule> {
    let address = address(text)?;
    if address.port() == 0 || address.is_unspecified() {
        return Err("an address that others can connect to, so neither port 0 nor 0.0.0.0".to_owned());
    }
    Ok(address)
}

pub fn addresses(text: &str) -> Result<Vec<Address>, Rule> {
    let parts: Vec<&str> = text.split(',').map(str::trim).filter(|part| !part.is_empty()).collect();
    if !(1..=MAX_LISTED_HOSTS).contains(&parts.len()) {
        return Err(format!("a list of 1 to {MAX_LISTED_HOSTS} addresses"));
    }
    let mut addresses: Vec<Address> = Vec::with_capacity(parts.len());
    for part in parts {
        let address =
            connectable_address(part).map_err(|rule| format!("a list of addresses, and {part} must be {rule}"))?;
        if addresses.contains(&address) {
            return Err(format!("a list of different addresses, and {part} stands there twice"));
        }
        addresses.push(address);
    }
    Ok(addresses)
}

pub fn boolean(text: &str) -> Result<bool, Rule> {
    text.parse().map_err(|_| "true or false".to_owned())
}

pub fn shards(text: &str) -> Result<u16, Rule> {
    let valid = |shards: &u16| shards.is_power_of_two() && *shards <= MAX_SHARDS;
    text.parse().ok().filter(valid).ok_or_else(|| format!("a power of two from 1 to {MAX_SHARDS}"))
}

/// Returns `None` for a group per shard.
pub fn groups_per_host(text: &str) -> Result<Option<u16>, Rule> {
    /// A group applies its entries on one core, and about three more serve its requests and its followers.
    const CORES_PER_GROUP: usize = 4;
    let count = match text {
        "per-shard" => return Ok(None),
        "auto" => Some((std::thread::available_parallelism().map_or(1, usize::from) / CORES_PER_GROUP).max(1)),
        _ => text.parse().ok(),
    };
    let count = count.and_then(|count| u16::try_from(count).ok()).filter(|count| (1..=MAX_SHARDS).contains(count));
    count.map(Some).ok_or_else(|| format!("a whole number from 1 to {MAX_SHARDS}, auto or per-shard"))
}

pub fn project(text: &str) -> Result<ProjectId, Rule> {
    let rule = "1 to 63 characters of a-z, 0-9 and hyphen that begin and end with a letter or digit";
    text.parse().map_err(|_| rule.to_owned())
}

pub fn timing(text: &str) -> Result<Duration, Rule> {
    let (least, most) = (TIMING_RANGE_MS.start(), TIMING_RANGE_MS.end());
    let ms = text.parse().ok().filter(|ms| TIMING_RANGE_MS.contains(ms));
    ms.map(Duration::from_millis).ok_or_else(|| format!("milliseconds from {least} to {most}"))
}

/// Parses the interval between automatic document versions, in seconds. Returns `None` for 0, which disables automatic
/// versions.
pub fn document_version_interval(text: &str) -> Result<Option<Duration>, Rule> {
    match text.parse() {
        Ok(0) => Ok(None),
        Ok(seconds @ 1..=MAX_VERSION_INTERVAL_S) => Ok(Some(Duration::from_secs(seconds))),
        _ => Err(format!("seconds from 1 to {MAX_VERSION_INTERVAL_S}, or 0 for never")),
    }
}

pub fn mesh_claim_ttl(text: &str) -> Result<Duration, Rule> {
    duration(text, MESH_CLAIM_TTL_RANGE_MS)
}

/// Parses the time that the cluster waits before it moves replicas or leaders automatically. Returns `None` for `off`.
pub fn parse_move_delay(text: &str) -> Result<Option<Duration>, Rule> {
    match text {
        "off" => Ok(None),
        _ => duration(text, MOVE_DELAY_RANGE_MS).map(Some).map_err(|rule| format!("{rule}, or off")),
    }
}

pub fn duration(text: &str, range_ms: std::ops::RangeInclusive<u64>) -> Result<Duration, Rule> {
    let (least, most) = range_ms.into_inner();
    let range = Duration::from_millis(least)..=Duration::from_millis(most);
    let (least, most) = (written_duration(least), written_duration(most));
    let duration = parse_duration(text).ok().filter(|duration| range.contains(duration));
    duration.ok_or_else(|| format!("a whole number with a unit, from {least} to {most}"))
}

pub fn gib_as_bytes(text: &str) -> Result<u64, Rule> {
    const MAX_GIB: u64 = 1 << 20;
    let gib = text.parse::<u64>().ok().filter(|gib| (1..=MAX_GIB).contains(gib));
    gib.map(|gib| gib << 30).ok_or_else(|| format!("GiB from 1 to {MAX_GIB}"))
}

/// Parses a rate in MiB per second, and returns the rate in bytes per second.
pub fn copy_rate_bytes_per_second(text: &str) -> Result<u64, Rule> {
    let (least, most) = (COPY_RATE_RANGE_MIB.start(), COPY_RATE_RANGE_MIB.end());
    let mib = text.parse::<u64>().ok().filter(|mib| COPY_RATE_RANGE_MIB.contains(mib));
    mib.map(|mib| mib << 20).ok_or_else(|| format!("MiB per second from {least} to {most}"))
}

pub fn mib_as_bytes(text: &str) -> Result<u64, Rule> {
    text.parse::<u32>().map(|mib| u64::from(mib) << 20).map_err(|_| format!("MiB from 0 to {}", u32::MAX))
}

/// Parses the memory budget of a gateway or a host, given in MiB, and returns its bytes.
pub fn memory_budget(text: &str) -> Result<usize, Rule> {
    let mib = text.parse::<usize>().ok().filter(|mib| (64..=1 << 20).contains(mib));
    mib.map(|mib| mib << 20).ok_or_else(|| "MiB from 64 to 1048576".to_owned())
}

pub fn parse_log_compaction_threshold(text: &str) -> Result<u64, Rule> {
    entries(text, COMPACT_RANGE_ENTRIES)
}

pub fn log_entries_to_keep(text: &str) -> Result<u64, Rule> {
    entries(text, KEEP_RANGE_ENTRIES)
}

fn entries(text: &str, range: std::ops::RangeInclusive<u64>) -> Result<u64, Rule> {
    let entries = text.parse().ok().filter(|entries| range.contains(entries));
    entries.ok_or_else(|| format!("log entries from {} to {}", range.start(), range.end()))
}

pub fn folder(text: &str) -> Result<PathBuf, Rule> {
    if text.is_empty() { Err("the path of a folder".to_owned()) } else { Ok(PathBuf::from(text)) }
}

pub fn file(text: &str) -> Result<PathBuf, Rule> {
    if text.is_empty() { Err("the path of a file".to_owned()) } else { Ok(PathBuf::from(text)) }
}

pub fn node_tls_mode(text: &str) -> Result<NodeTlsMode, Rule> {
    text.parse().map_err(|_| "accept, prefer or require".to_owned())
}

pub fn zone(text: &str) -> Result<String, Rule> {
    if text.chars().count() > MAX_ZONE_CHARACTERS || text.contains(char::is_control) {
        return Err(format!("at most {MAX_ZONE_CHARACTERS} characters without control characters"));
    }
    Ok(text.to_owned())
}

pub fn audience(text: &str) -> Result<String, Rule> {
    let is_valid = (1..=MAX_AUDIENCE_CHARACTERS).contains(&text.chars().count()) && !text.contains(char::is_control);
    if is_valid {
        Ok(text.to_owned())
    } else {
        Err(format!("1 to {MAX_AUDIENCE_CHARACTERS} characters without control characters"))
    }
}

pub fn log_filter(text: &str) -> Result<String, Rule> {
    if text.is_empty() || tracing_subscriber::EnvFilter::try_new(text).is_err() {
        return Err("a level, or a filter such as info,conclave_raft=debug".to_owned());
    }
    // Released versions start with such a filter, so it is not refused.
    let Some(word) = misspelled_log_level(text) else { return Ok(text.to_owned()) };
    eprintln!("notice: {word:?} is not a log level (off, error, warn, info, debug or trace), so the level is warn");
    Ok(format!("warn,{text}"))
}

/// Returns a word that stands in place of a filter's level. `tracing` would read the word as a module's name, and turn
/// off the log of all other modules.
fn misspelled_log_level(filter: &str) -> Option<&str> {
    let words = || filter.split(',').map(str::trim).filter(|word| !word.is_empty());
    if words().any(|word| word.parse::<LevelFilter>().is_ok()) {
        return None;
    }
    words().find(|word| !word.contains(['=', ':', '_', '[']) && !matches!(*word, "conclave" | "openraft"))
}

pub fn log_format(text: &str) -> Result<LogFormat, Rule> {
    match text {
        "text" => Ok(LogFormat::Text),
        "json" => Ok(LogFormat::Json),
        _ => Err("text or json".to_owned()),
    }
}

pub fn token(text: &str) -> Result<GivenToken, Rule> {
    text.parse().map_err(|_| TOKEN_RULE.to_owned())
}

pub fn token_file(path: &str) -> Result<GivenToken, Rule> {
    let bytes = std::fs::read(path).map_err(|error| format!("a file that can be read ({error})"))?;
    let decoded = text::decode(&bytes).map_err(|error| format!("a text file, but it {error}"));
    // Versions up to 0.2.0 read any valid UTF-8 as it is, and a cluster may have been founded with that reading.
    let literal = str::from_utf8(&bytes).ok().map(str::trim);
    let text = decoded.or_else(|rule| literal.map(str::to_owned).ok_or(rule))?;
    GivenToken::new(&text, literal).map_err(|_| format!("a file that holds {TOKEN_RULE}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn groups_per_host_are_a_number_or_one_of_two_words() {
        assert_eq!([groups_per_host("2"), groups_per_host("per-shard")], [Ok(Some(2)), Ok(None)]);
        assert!(groups_per_host("auto").unwrap() >= Some(1));
        for bad in ["0", "4097", "65537", "-1", "off", ""] {
            assert_eq!(groups_per_host(bad).unwrap_err(), "a whole number from 1 to 4096, auto or per-shard");
        }
    }

    #[test]
    fn shard_count_must_be_a_power_of_two_up_to_4096() {
        for good in [1, 2, 16, 128, 4_096] {
            assert_eq!(shards(&good.to_string()), Ok(good));
        }
        for bad in ["0", "3", "8192", "-1", "many", ""] {
            assert_eq!(shards(bad), Err("a power of two from 1 to 4096".to_owned()), "{bad}");
        }
    }

    #[test]
    fn address_list_is_rejected_for_duplicates_port_0_or_invalid_length() {
        assert_eq!(addresses("a:1, b:2").map(|list| list.len()), Ok(2));
        assert!(addresses("").is_err());
        assert!(addresses("a:1,a:1").unwrap_err().contains("twice"));
        assert!(addresses("a:1,b:0").unwrap_err().contains("b:0"));
        let long: Vec<String> = (1..=65).map(|port| format!("a:{port}")).collect();
        assert_eq!(addresses(&long.join(",")), Err("a list of 1 to 64 addresses".to_owned()));
    }

    #[test]
    fn timings_out_of_range_are_rejected() {
        assert_eq!(timing("200"), Ok(Duration::from_millis(200)));
        for bad in ["9", "60001", "2s", ""] {
            assert_eq!(timing(bad), Err("milliseconds from 10 to 60000".to_owned()), "{bad}");
        }
    }

    #[test]
    fn version_interval_is_at_most_a_day_and_0_disables_it() {
        assert_eq!(document_version_interval("600"), Ok(Some(Duration::from_secs(600))));
        assert_eq!(document_version_interval("0"), Ok(None));
        for bad in ["86401", "-1", "10m", ""] {
            assert_eq!(
                document_version_interval(bad),
                Err("seconds from 1 to 86400, or 0 for never".to_owned()),
                "{bad}"
            );
        }
    }

    #[test]
    fn log_bounds_out_of_range_are_rejected() {
        assert_eq!((parse_log_compaction_threshold("100"), log_entries_to_keep("10")), (Ok(100), Ok(10)));
        assert_eq!(parse_log_compaction_threshold("99"), Err("log entries from 100 to 10000000".to_owned()));
        assert_eq!(log_entries_to_keep("9"), Err("log entries from 10 to 10000000".to_owned()));
    }

    #[test]
    fn an_audience_has_1_to_255_characters() {
        assert_eq!(audience("https://rooms.example.org"), Ok("https://rooms.example.org".to_owned()));
        assert!(audience(&"a".repeat(255)).is_ok());
        for bad in ["", "a\nb", &"a".repeat(256)] {
            assert_eq!(audience(bad), Err("1 to 255 characters without control characters".to_owned()), "{bad:?}");
        }
    }

    #[test]
    fn misspelled_log_level_falls_back_to_warn_but_a_module_name_is_kept() {
        for bad in ["warning", "WARNING", "fatal", "verbose,conclave_raft=debug"] {
            assert_eq!(log_filter(bad), Ok(format!("warn,{bad}")));
        }
        for good in ["WARN", "warn,openraft", "info,h2", "conclave_raft", "h2=debug"] {
            assert_eq!(log_filter(good), Ok(good.to_owned()));
        }
    }

    #[test]
    fn invalid_log_filters_are_rejected() {
        assert!(log_filter("info,conclave_raft=debug").is_ok());
        assert!(log_filter("conclave_raft=loud").is_err());
        assert!(log_filter("").is_err());
    }
}
