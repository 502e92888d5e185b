//! Runs families of jobs as a replaying worker would, with random mishaps, and compares their sums with arithmetic.

use std::collections::BTreeMap;

use bytes::Bytes;
use conclave_types::DeliveryId;

use super::*;
use crate::{Conclusion, SettingsPatch};

/// A job sleeps, spawns the jobs below it, waits for a signal, and returns that signal plus its children's results.
#[derive(Debug, Clone)]
struct Tree {
    signal: u64,
    children: Vec<Tree>,
}

impl Tree {
    fn sum(&self) -> u64 {
        self.signal + self.children.iter().map(Tree::sum).sum::<u64>()
    }
}

#[derive(Debug, Clone, Copy)]
enum Event {
    /// A worker makes this many calls, and then is lost, or with `true` fails or rejects its job.
    Work(usize, Option<bool>),
    Signal(prop::sample::Index),
    Wait(u64),
    Redrive,
}

struct World {
    shard: Shard,
    trees: BTreeMap<u64, Tree>,
    unsignalled: Vec<u64>,
}

impl World {
    fn number(&self, item: u64, name: &str) -> Option<u64> {
        let view = step(&self.shard, item, name).filter(|view| view.step.number > 0)?;
        assert_eq!(view.step.state, StepState::Complete);
        Some(str::from_utf8(&view.value).unwrap().parse().unwrap_or(0))
    }

    /// Replays a job from its top. Returns `None` if the calls run out before the job has parked or ended.
    fn replay(&mut self, delivery: DeliveryId, calls: &mut usize) -> Option<()> {
        let DeliveryId { item, attempt: number } = delivery;
        let (tree, fence) = (self.trees[&item].clone(), || attempt(item, number));
        let mut call = |world: &mut World, operation: Operation| {
            *calls = calls.checked_sub(1)?;
            Some(world.shard.run(operation))
        };
        call(self, begin(fence(), "nap", None, Some(100)))?;
        for (index, child) in tree.children.iter().enumerate() {
            let Outcome::JobSpawned { child: id, .. } = call(self, spawn(fence(), &index.to_string()).into())? else {
                panic!()
            };
            if self.trees.insert(id.item, child.clone()).is_none() {
                self.unsignalled.push(id.item);
            }
        }
        call(self, wait_for(fence(), "go"))?;
        let mut sum = 0;
        for name in
            ["nap".into(), "go".into()].into_iter().chain((0..tree.children.len()).map(|index| index.to_string()))
        {
            if matches!(call(self, park(fence(), &[&name]))?, Outcome::JobParked { is_parked: true, .. }) {
                return Some(());
            }
            sum += self.number(item, &name).expect("a job is not parked only if its wait has ended");
        }
        let result = Some(Bytes::from(sum.to_string()));
        let update = UpdateJob {
            room: ROOM,
            attempt: fence(),
            progress: None,
            result,
            step: String::new(),
            change: StepChange::default(),
        };
        call(self, commit([update.into(), ack(&[(item, number)])])).map(drop)
    }

    fn apply(&mut self, event: Event) {
        match event {
            Event::Work(mut calls, mishap) => {
                let Some(delivery) = self.shard.lease(1).pop().map(|one| one.delivery) else { return };
                let failed = [(delivery.item, delivery.attempt)];
                match self.replay(delivery, &mut calls).map_or(mishap, |()| None) {
                    // The failure of a child is final for its parent.
                    Some(true) if delivery.item == 1 => drop(self.shard.run(reject(&failed))),
                    Some(_) => drop(self.shard.run(nack(&failed, Some(50)))),
                    None => {}
                }
            }
            Event::Signal(_) if self.unsignalled.is_empty() => {}
            Event::Signal(index) => {
                let at = index.index(self.unsignalled.len());
                let item = self.unsignalled[at];
                let outcome =
                    self.shard.run(Operation::from(signal(item, "go", &self.trees[&item].signal.to_string())));
                if outcome != Outcome::Refused(Refusal::Output(OutputRefusal::JobEnded)) {
                    self.unsignalled.remove(at);
                }
            }
            Event::Wait(ms) => {
                self.shard.wait(ms);
                self.shard.advance();
            }
            Event::Redrive => drop(self.shard.run(on("jobs.dead", move_items(None, 9)))),
        }
    }
}

fn tree() -> impl Strategy<Value = Tree> {
    let leaf = (1..1_000u64).prop_map(|signal| Tree { signal, children: Vec::new() });
    leaf.prop_recursive(2, 8, 3, |below| {
        (1..1_000u64, prop::collection::vec(below, 1..4)).prop_map(|(signal, children)| Tree { signal, children })
    })
}

fn event() -> impl Strategy<Value = Event> {
    prop_oneof![
        6 => (0..12usize, any::<Option<bool>>()).prop_map(|(calls, mishap)| Event::Work(calls, mishap)),
        2 => any::<prop::sample::Index>().prop_map(Event::Signal),
        2 => prop::sample::select(vec![1, 60, 31_000]).prop_map(Event::Wait),
        1 => Just(Event::Redrive),
    ]
}

proptest! {
    #[test]
    fn every_family_ends_with_its_sum_whatever_interrupts_it(
        tree in tree(),
        events in prop::collection::vec(event(), 0..60),
        any_job: prop::sample::Index,
    ) {
        let mut shard = Shard::with_room();
        let for_a_day = || ItemOptions { keep_result_ms: Some(24 * 60 * MINUTE), ..Default::default() };
        shard.run(make(SettingsPatch { max_attempts: Some(0), ..Default::default() }));
        shard.run(send_with_same_options(&["root"], for_a_day));
        let mut world = World { shard, trees: [(1, tree.clone())].into(), unsignalled: vec![1] };
        for event in events {
            world.apply(event);
            audit(&world.shard.tables);
        }
        let calm = [Event::Redrive, Event::Signal(any_job), Event::Wait(31_000), Event::Work(usize::MAX, None)];
        for event in calm.into_iter().cycle().take(400) {
            world.apply(event);
        }
        prop_assert_eq!(job(&world.shard, 1).unwrap().conclusion, Some(Conclusion::Complete));
        let result = read::job_result(&world.shard.tables, SHARD, ROOM, &id(1)).unwrap();
        prop_assert_eq!(result, Some(tree.sum().to_string().into()));
    }
}
