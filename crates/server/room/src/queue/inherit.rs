//! Gives a queue the retry settings of its pool, except those that its room has set.
//!
//! A pool's settings are in the cluster table, which apply must not read. The leader therefore proposes them before a
//! lease, whenever the queue has others. The header then holds the values in force, and their origins.

use conclave_types::{QueueName, RoomUid};

use super::{Queue, QueueSettings, SettingsPatch};
use crate::Outcome;
use crate::state::State;
use crate::transaction::{Apply, ApplyError, Target};

/// The names of the retry settings in the API, in the order of their bits in [`RetryOrigins`].
const NAMES: [&str; 3] = ["max_attempts", "backoff", "max_backoff"];

/// The retry settings of a pool.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Retries {
    pub max_attempts: Option<u32>,
    pub backoff_ms: Option<u64>,
    pub max_backoff_ms: Option<u64>,
}

/// The origins of a queue's retry settings. A setting without a bit is the room's own, unless it has its default value.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct RetryOrigins {
    /// The settings that came from the pool.
    pub(super) inherited: u8,
    /// The settings that the room has set to their default value.
    pub(super) pinned: u8,
}

/// Gives a queue the retry settings of its pool. The host proposes this command.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InheritRetries {
    pub room: RoomUid,
    pub queue: QueueName,
    pub retries: Retries,
}

impl Apply for InheritRetries {
    fn target(&self) -> Target<'_> {
        Target::Child(self.room, self.queue.as_bytes())
    }

    fn apply(self, state: &mut State<'_>) -> Result<Outcome, ApplyError> {
        let mut queue = Queue::find(state, self.room, &self.queue)?;
        queue.header.settings.inherit(self.retries);
        Ok(Outcome::QueueConfigured { revision: queue.store(state)? })
    }
}

impl RetryOrigins {
    /// Returns the origins for an archive's list of pinned settings.
    pub fn pinning(names: &[String]) -> RetryOrigins {
        RetryOrigins { inherited: 0, pinned: bits(NAMES.map(|name| names.iter().any(|pinned| pinned == name))) }
    }

    pub fn pinned_names(self) -> Vec<String> {
        (0..).zip(NAMES).filter(|(bit, _)| self.pinned >> bit & 1 == 1).map(|(_, name)| name.to_owned()).collect()
    }
}

impl QueueSettings {
    /// True if [`InheritRetries`] would change nothing.
    pub fn has_inherited(&self, retries: Retries) -> bool {
        self.inheriting(retries) == (self.retry_values(), self.origins)
    }

    /// Replaces the settings that are not the room's own.
    pub(crate) fn inherit(&mut self, retries: Retries) {
        let ([max_attempts, backoff_ms, max_backoff_ms], origins) = self.inheriting(retries);
        self.max_attempts = u32::try_from(max_attempts).unwrap_or(u32::MAX);
        (self.backoff_ms, self.max_backoff_ms, self.origins) = (backoff_ms, max_backoff_ms, origins);
    }

    /// Makes the retry settings of a patch the room's own.
    pub(super) fn note_own(&mut self, patch: &SettingsPatch) {
        let asked = [patch.max_attempts.map(u64::from), patch.backoff_ms, patch.max_backoff_ms];
        let defaults = QueueSettings::default().retry_values();
        let untouched = bits(asked.map(|value| value.is_none()));
        let pinned = bits([0, 1, 2].map(|field| asked[field] == Some(defaults[field])));
        self.origins.inherited &= untouched;
        self.origins.pinned = self.origins.pinned & untouched | pinned;
    }

    fn inheriting(&self, retries: Retries) -> ([u64; 3], RetryOrigins) {
        let offered = [retries.max_attempts.map(u64::from), retries.backoff_ms, retries.max_backoff_ms];
        let (values, defaults) = (self.retry_values(), QueueSettings::default().retry_values());
        let RetryOrigins { inherited, pinned } = self.origins;
        let own = pinned | bits([0, 1, 2].map(|field| values[field] != defaults[field])) & !inherited;
        let values = [0, 1, 2].map(|field| match own >> field & 1 {
            1 => values[field],
            _ => offered[field].unwrap_or(defaults[field]),
        });
        (values, RetryOrigins { inherited: bits(offered.map(|value| value.is_some())) & !own, pinned })
    }

    fn retry_values(&self) -> [u64; 3] {
        [self.max_attempts.into(), self.backoff_ms, self.max_backoff_ms]
    }
}

fn bits(flags: [bool; 3]) -> u8 {
    (0..).zip(flags).map(|(bit, flag)| u8::from(flag) << bit).sum()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::codec::Record;
    use crate::queue::header::QueueHeader;

    const POOL: Retries = Retries { max_attempts: Some(3), backoff_ms: Some(7), max_backoff_ms: None };

    fn configure(settings: &mut QueueSettings, max_attempts: u32) {
        let patch = SettingsPatch { max_attempts: Some(max_attempts), ..SettingsPatch::default() };
        settings.note_own(&patch);
        patch.apply(settings);
    }

    #[test]
    fn inherited_settings_follow_the_pool_and_leave_no_trace() {
        let mut settings = QueueSettings::default();
        assert!(settings.has_inherited(Retries::default()) && !settings.has_inherited(POOL));
        settings.inherit(POOL);
        assert!(settings.has_inherited(POOL));
        settings.inherit(Retries { max_attempts: Some(4), ..Retries::default() });
        assert_eq!(settings.retry_values(), [4, 0, 60_000]);
        settings.inherit(Retries::default());
        assert_eq!(settings, QueueSettings::default());
    }

    #[test]
    fn own_setting_stays_whether_it_equals_the_default_or_the_pool() {
        for own in [10, 3, 0] {
            let mut settings = QueueSettings::default();
            settings.inherit(POOL);
            configure(&mut settings, own);
            settings.inherit(Retries { max_attempts: Some(4), ..POOL });
            assert_eq!(settings.retry_values(), [own.into(), 7, 60_000]);
            settings.inherit(Retries::default());
            assert_eq!(RetryOrigins::pinning(&settings.origins.pinned_names()), settings.origins);
        }
        let mut of_release_4 = QueueSettings { max_attempts: 5, ..QueueSettings::default() };
        of_release_4.inherit(POOL);
        assert_eq!(of_release_4.retry_values(), [5, 7, 60_000]);
    }

    #[test]
    fn encoding_of_origins_is_stable() {
        let mut header = QueueHeader::new("q".parse().unwrap(), conclave_types::Timestamp(1));
        configure(&mut header.settings, 10);
        header.settings.inherit(POOL);
        assert_eq!(header.encode()[6..10], [0x81, 0b010, 0b001, 1]);
        assert_eq!(QueueHeader::decode(header.encode()), Ok(header));
    }
}
