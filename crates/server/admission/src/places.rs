//! Shares a limit on concurrent calls among projects.

use std::collections::BTreeMap;

use conclave_types::ProjectId;
use parking_lot::Mutex;

/// One project can take all places. Another project then still gets an equal share, above the limit, while the first
/// is refused until the total is below the limit again.
pub struct Places {
    limit: usize,
    taken: Mutex<Counts>,
}

#[derive(Default)]
struct Counts {
    total: usize,
    by_project: BTreeMap<ProjectId, usize>,
}

/// Counts one call until it is dropped.
pub struct Place<'a> {
    places: &'a Places,
    project: ProjectId,
}

impl Places {
    pub fn new(limit: usize) -> Self {
        Places { limit, taken: Mutex::default() }
    }

    /// Returns `None` if the limit is reached and the project has its share.
    pub fn take(&self, project: &ProjectId) -> Option<Place<'_>> {
        let mut taken = self.taken.lock();
        let own = taken.by_project.get(project).copied().unwrap_or(0);
        if taken.total >= self.limit && own * taken.by_project.len() >= self.limit {
            return None;
        }
        taken.total += 1;
        taken.by_project.insert(project.clone(), own + 1);
        Some(Place { places: self, project: project.clone() })
    }
}

impl Drop for Place<'_> {
    fn drop(&mut self) {
        let mut taken = self.places.taken.lock();
        taken.total -= 1;
        match taken.by_project.get_mut(&self.project) {
            Some(own) if *own > 1 => *own -= 1,
            _ => _ = taken.by_project.remove(&self.project),
        }
    }
}
