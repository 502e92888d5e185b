//! Reports physical corruption of a store to the store's owner, once.
//!
//! A damaged store must not vote, lead or serve, because any of its data may be wrong. So one report marks the whole
//! store, and the owner replaces it. A reader that finds damage only reports it and returns an error.
//!
//! Only physical damage is reported here, such as a wrong checksum or a missing file. Data that is intact but invalid
//! was written that way on every replica. It stops only its own replica, because otherwise one bug would discard all
//! copies at once.

use std::sync::{Arc, OnceLock};

use crate::EngineError;

/// Collects the damage reports of one store.
pub struct Damage {
    first: OnceLock<String>,
    on_first: Box<dyn Fn(&str) + Send + Sync>,
}

impl Damage {
    /// Creates a collector that calls `on_first` with the first report, on the reporting thread. The callback should
    /// persist the finding and then end the process.
    pub fn new(on_first: impl Fn(&str) + Send + Sync + 'static) -> Arc<Damage> {
        Arc::new(Damage { first: OnceLock::new(), on_first: Box::new(on_first) })
    }

    /// Creates a collector without a callback. The store's owner must poll for the report.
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

    /// Returns `result` unchanged, after reporting it if it is a damage error.
    pub fn reporting<T>(&self, result: Result<T, EngineError>) -> Result<T, EngineError> {
        if let Err(EngineError::Damaged(reason)) = &result {
            self.report(reason);
        }
        result
    }

    /// The first report, if there was one.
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
