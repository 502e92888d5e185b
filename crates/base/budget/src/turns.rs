//! Gives places to waiting projects in turn, for work that waits instead of being refused.
//!
//! Only the oldest waiter of each project queues for a place. A project thus waits for one place of each other
//! project, however many waiters those have.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// A number of places that projects wait for.
pub struct Turns {
    places: Arc<Semaphore>,
    places_of_project: usize,
    projects: Mutex<BTreeMap<Box<str>, Arc<Project>>>,
}

/// A place, which passes on when this is dropped.
#[must_use = "the place passes on when this is dropped"]
pub struct Turn {
    _permits: [OwnedSemaphorePermit; 2],
    _project: Arc<Project>,
}

struct Project {
    places: Arc<Semaphore>,
    /// Held by the waiter that queues for a place.
    line: tokio::sync::Mutex<()>,
}

impl Turns {
    /// Returns places that one project may hold all at once. Use this for short work.
    pub fn new(places: usize) -> Turns {
        Turns { places: Arc::new(Semaphore::new(places)), places_of_project: places, projects: Mutex::default() }
    }

    /// Returns places of which each project leaves an eighth, rounded down, to the others. Use this for long work.
    pub fn with_reserve(places: usize) -> Turns {
        Turns { places_of_project: places - places / 8, ..Turns::new(places) }
    }

    /// Waits for a place. Dropping the future gives up the position in the queue.
    pub async fn take(&self, project: &str) -> Turn {
        let project = self.project(project);
        let acquire = |places: &Arc<Semaphore>| places.clone().acquire_owned();
        let own = acquire(&project.places).await.expect("the semaphore is never closed");
        let line = project.line.lock().await;
        let shared = acquire(&self.places).await.expect("the semaphore is never closed");
        drop(line);
        Turn { _permits: [shared, own], _project: project }
    }

    /// True if all places are taken.
    pub fn is_full(&self) -> bool {
        self.places.available_permits() == 0
    }

    fn project(&self, name: &str) -> Arc<Project> {
        let mut projects = self.projects.lock();
        if let Some(project) = projects.get(name) {
            return project.clone();
        }
        projects.retain(|_, project| Arc::strong_count(project) > 1);
        let places = Arc::new(Semaphore::new(self.places_of_project));
        let project = Arc::new(Project { places, line: Default::default() });
        projects.insert(name.into(), project.clone());
        project
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use tokio::task::JoinSet;
    use tokio::time::{Instant, sleep};

    use super::*;

    const WORK: Duration = Duration::from_secs(60);

    /// Returns the number of rounds of work for which a second project waits behind 100 waiters of the first.
    async fn rounds_behind_a_busy_project(turns: Turns) -> u64 {
        let (turns, mut busy) = (Arc::new(turns), JoinSet::new());
        for _ in 0..100 {
            let turns = turns.clone();
            busy.spawn(async move {
                let _turn = turns.take("busy").await;
                sleep(WORK).await;
            });
        }
        sleep(Duration::from_millis(1)).await;
        let began = Instant::now();
        drop(turns.take("quiet").await);
        let rounds = began.elapsed().div_duration_f64(WORK).round() as u64;
        busy.join_all().await;
        drop(turns.take("later").await);
        assert_eq!(turns.projects.lock().len(), 1, "idle projects are forgotten");
        rounds
    }

    #[tokio::test(start_paused = true)]
    async fn second_project_gets_the_next_free_place_or_one_of_the_reserve() {
        assert_eq!(rounds_behind_a_busy_project(Turns::new(1)).await, 1);
        assert_eq!(rounds_behind_a_busy_project(Turns::new(8)).await, 1);
        assert_eq!(rounds_behind_a_busy_project(Turns::with_reserve(8)).await, 0);
    }
}
