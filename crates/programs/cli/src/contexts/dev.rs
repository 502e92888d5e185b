//! Writes the context of `conclave dev`, and tells whether that cluster still runs.
//!
//! The cluster holds the lock of a file named after its context. The system releases the lock however the process ends.

use std::fs::File;

use anyhow::Result;

use super::settings::WRITTEN_BY;
use super::{Context, Store};

const NAME: &str = "dev";

/// The context of a running development cluster. It counts as ended once this value is dropped.
pub struct DevContext {
    pub name: String,
    /// The context that stays the current one, if it is another.
    pub other_current: Option<String>,
    _lock: File,
}

impl DevContext {
    /// Replaces the contexts of ended clusters with this one. It is named `dev`, or else `dev-2` and so on. It becomes
    /// the current context only if no other is.
    pub fn write(store: &Store, mut context: Context) -> Result<DevContext> {
        context.set(WRITTEN_BY, "conclave dev");
        store.update(|file| {
            file.contexts.retain(|name, context| !store.has_ended(name, context));
            let mut name = NAME.to_owned();
            let mut number = 1;
            // A running cluster keeps its name even after its context was deleted.
            while file.contexts.contains_key(&name) || store.is_locked(&name) {
                number += 1;
                name = format!("{NAME}-{number}");
            }
            let lock = store.lock(&lock_name(&name))?;
            let other_current = file.current.take().filter(|current| file.contexts.contains_key(current));
            file.current = Some(other_current.clone().unwrap_or_else(|| name.clone()));
            file.contexts.insert(name.clone(), context);
            Ok(DevContext { name, other_current, _lock: lock })
        })
    }
}

impl Store {
    /// True if `conclave dev` wrote the context and no longer runs.
    pub fn has_ended(&self, name: &str, context: &Context) -> bool {
        context.is_of_dev() && !self.is_locked(name)
    }

    fn is_locked(&self, name: &str) -> bool {
        File::open(self.folder.join(lock_name(name))).is_ok_and(|file| file.try_lock_shared().is_err())
    }
}

fn lock_name(context: &str) -> String {
    format!("{context}.running")
}
