//! Reports physical corruption of a store to the host that owns the store. Only the first report is passed on.
//!
//! If one part of a store is corrupt, any of its data may be wrong, so its replicas must not vote, lead or serve. One
//! report therefore marks the whole store as damaged, and the host replaces the store. The code that finds the
//! corruption attempts no repair: it reports the corruption and returns an error.
//!
//! Only physical damage is reported here, such as a wrong checksum or a missing file. Data that is intact but invalid
//! is not reported. Such data comes from a bug, and every replica has written the same data, so reporting it would make
//! all hosts discard their stores at once. Invalid data stops only the replica that it belongs to.

use std::sync::{Arc, OnceLock};

use crate::EngineError;

/// Receives the reports that a store is corrupt, and keeps the first one.
pub struct Damage {
    first: OnceLock<String>,
    on_first: Box<dyn Fn(&str) + Send + Sync>,
}

impl Damage {
    /// Creates a `Damage` that calls `on_first` with the first corruption report, on the reporting thread. The callback
    /// should record on disk that the store is damaged, and then end the process.
    pub fn new(on_first: impl Fn(&str) + Send + Sync + 'static) -> Arc<Damage> {
        Arc::new(Damage { first: OnceLock::new(), on_first: Box::new(on_first) })
    }

    /// Creates a `Damage` that calls no callback when corruption is reported. The caller must poll `reported` to learn
    /// of corruption.
    pub fn unattended() -> Arc<Damage> {
        Damage::new(|_| {})
    }

    pub fn report(&self, reason: &str) {
        let mut is_first = false;
        self.first.get_or_init(|| {
            is_first = true;
            reason.to_owned()
        });
        if is_first {
            (self.on_first)(reason);
        }
    }

    /// Returns `result` unchanged. If `result` is an `EngineError::Damaged`, first reports the store as damaged.
    pub fn reporting<T>(&self, result: Result<T, EngineError>) -> Result<T, EngineError> {
        if let Err(EngineError::Damaged(reason)) = &result {
            self.report(reason);
        }
        result
    }

    /// Returns the reason given in the first corruption report, if there was a report.
    pub fn reported(&self) -> Option<&str> {
        self.first.get().map(String::as_str)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU64, Ordering};

    use super::*;

    #[test]
    fn damage_callback_runs_only_for_the_first_report() {
        let heard = Arc::new(AtomicU64::new(0));
        let count = heard.clone();
        let damage = Damage::new(move |_| {
            count.fetch_add(1, Ordering::Relaxed);
        });
        assert_eq!(damage.reported(), None);
        damage.report("block 7");
        damage.report("block 9");
        assert_eq!((damage.reported(), heard.load(Ordering::Relaxed)), (Some("block 7"), 1));
    }

    #[test]
    fn errors_other_than_corruption_are_not_reported_as_damage() {
        let damage = Damage::unattended();
        assert!(damage.reporting(Ok(())).is_ok());
        for error in [
            EngineError::Io("disk full".into()),
            EngineError::Open("in use".into()),
            EngineError::Foreign("kind 9".into()),
            EngineError::Misplaced("keys ascend"),
        ] {
            assert!(damage.reporting(Err::<(), _>(error)).is_err());
        }
        assert_eq!(damage.reported(), None);
        assert!(damage.reporting(Err::<(), _>(EngineError::Damaged("block 7".into()))).is_err());
        assert_eq!(damage.reported(), Some("block 7"));
    }
}
