//! Finds the rules of time zones: in the folder that `TZDIR` names, or else in the binary.
//!
//! The system's folder is not the default, because its rules are often older than the binary's.

use std::sync::LazyLock;

use jiff::tz::{TimeZone, TimeZoneDatabase};

static OPERATORS_RULES: LazyLock<Option<TimeZoneDatabase>> = LazyLock::new(|| {
    let folder = std::env::var_os("TZDIR").filter(|folder| !folder.is_empty())?;
    let report = |error: &_| tracing::error!(%error, "TZDIR has no time zones, so the rules in the binary apply");
    let rules = TimeZoneDatabase::from_dir(folder).inspect_err(report).ok()?;
    if let Some(zone) = rules.available().find(|zone| rules.get(zone.as_str()).is_err()) {
        tracing::error!(%zone, "TZDIR has a damaged file, so the rules in the binary apply to its zone");
    }
    Some(rules)
});

/// Requires the name's exact case.
pub fn find(name: &str) -> Option<TimeZone> {
    if name.is_empty() {
        return Some(TimeZone::UTC);
    }
    let renewed = OPERATORS_RULES.as_ref().and_then(|rules| rules.get(name).ok());
    renewed.or_else(|| TimeZoneDatabase::bundled().get(name).ok()).filter(|zone| zone.iana_name() == Some(name))
}
