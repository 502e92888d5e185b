//! Tests the move planner against a model of disks, in which moves take time and sizes are inexact.

use super::*;

const MIB: u64 = 1 << 20;
const GIB: u64 = 1 << 30;
const RESERVE: u64 = GIB;
const SEEDS: u64 = 150;

struct Model {
    input: MovePlannerInput,
    /// The true size of each group.
    bytes: Vec<u64>,
    /// The size of each node's disk, and the other files on it.
    disks: Vec<(u64, u64)>,
    /// True if all nodes use the first disk.
    is_shared: bool,
    /// The largest error of a reported size, in percent.
    noise: u64,
    /// The moves under way. Each takes space on both nodes.
    running: Vec<PlannedMove>,
    dice: u64,
}

impl Model {
    /// Places groups of the given sizes on the first three of the disks.
    fn new(disks_gib: &[u64], bytes: Vec<u64>) -> Model {
        let input = cluster(&vec![""; disks_gib.len()], &vec![&[0, 1, 2][..]; bytes.len()]);
        let disks = disks_gib.iter().map(|gib| (gib * GIB, 0)).collect();
        Model { input, bytes, disks, is_shared: false, noise: 0, running: Vec::new(), dice: 0 }
    }

    /// Returns a cluster whose three founders are up to 95% full, and whose other disks are unequal and partly used.
    fn random(seed: u64) -> Model {
        let mut model = Model { dice: seed, ..Model::new(&[], Vec::new()) };
        let count = 4 + model.roll(12);
        let disks: Vec<u64> = (0..count).map(|node| if node < 3 { 200 } else { 2 << model.roll(10) }).collect();
        let groups = count + model.roll(count);
        let largest = 1 + model.roll(190 * GIB / groups);
        let bytes = (0..groups).map(|_| largest >> model.roll(3).pow(3)).collect();
        model = Model { dice: model.dice, ..Model::new(&disks, bytes) };
        for node in 3..disks.len() {
            model.disks[node].1 = model.disks[node].0 / 100 * [0, 0, 50, 99][model.roll(4) as usize];
        }
        if model.roll(2) == 0 {
            (0..).zip(&mut model.input.nodes).for_each(|(number, node)| node.zone = (number % 3).to_string());
        }
        model
    }

    fn roll(&mut self, below: u64) -> u64 {
        self.dice = xxhash_rust::xxh3::xxh3_64(&self.dice.to_be_bytes());
        self.dice % below
    }

    fn held(&self, node: usize) -> u64 {
        let groups = self.input.groups.iter().zip(&self.bytes);
        groups.filter(|(holders, _)| holders.contains(&uuid(node as u8))).map(|(_, bytes)| bytes).sum()
    }

    /// Returns the free space beyond the reserve, once the running moves have copied everything or nothing.
    fn spare(&self, node: usize, has_copied: bool) -> i64 {
        let users = if self.is_shared { 0..self.disks.len() } else { node..node + 1 };
        let uses = |node: Option<NodeUuid>| node.is_some_and(|node| users.contains(&node.0[0].into()));
        let moving = |planned: &PlannedMove| {
            let copies = i64::from(uses(planned.from)) - i64::from(uses(planned.to) && !has_copied);
            copies * self.bytes[usize::from(planned.group.0)] as i64
        };
        let (size, other) = self.disks[users.start];
        let used = other + RESERVE + users.clone().map(|user| self.held(user)).sum::<u64>();
        size as i64 - used as i64 - self.running.iter().map(moving).sum::<i64>()
    }

    /// Fills a disk with other files, until it has `spare` bytes beyond its reserve.
    fn leave_spare(&mut self, node: usize, spare: i64) {
        self.disks[node].1 = (self.disks[node].1 as i64 + self.spare(node, true) - spare) as u64;
    }

    /// Describes the disks to the planner, as the controller does.
    fn measure(&mut self) {
        let noise = self.noise;
        let sizes = self.bytes.clone().into_iter();
        self.input.bytes = sizes.map(|bytes| bytes * (100 - noise + self.roll(2 * noise + 1)) / 100).collect();
        let has_copied = self.roll(2) == 0;
        for node in 0..self.disks.len() {
            let (id, size_bytes) = (uuid(node as u8), self.disks[node].0);
            let mut disk = Disk { size_bytes, spare_bytes: self.spare(node, has_copied), ..Disk::default() };
            for (group, (holders, bytes)) in (0..).zip(self.input.groups.iter().zip(&self.input.bytes)) {
                match self.running.iter().find(|planned| planned.group.0 == group) {
                    Some(planned) if planned.to == Some(id) => disk.receive(*bytes),
                    Some(planned) if planned.from == Some(id) => disk.outgoing_bytes += bytes,
                    _ if holders.contains(&id) => disk.held_bytes += bytes,
                    _ => {}
                }
            }
            self.input.disks.insert(id, disk);
        }
    }

    /// Begins and ends random moves until none is left. Returns the moves, and checks that each one fitted.
    fn settle(&mut self) -> Vec<PlannedMove> {
        let mut begun = Vec::new();
        for _ in 0..1_000 {
            self.measure();
            let planned = first_move_of_each_group(&self.input);
            if planned.is_empty() && self.running.is_empty() {
                return begun;
            }
            for planned in planned {
                let is_free = self.running.iter().all(|running| running.group != planned.group);
                if is_free && self.running.len() < 8 && self.roll(4) > 0 {
                    execute(&mut self.input, &planned);
                    self.running.push(planned);
                    begun.push(planned);
                    let to = usize::from(planned.to.unwrap().0[0]);
                    assert!(self.is_shared || self.spare(to, true) >= 0, "{planned:?} uses the reserve");
                }
            }
            let running = std::mem::take(&mut self.running);
            self.running = running.into_iter().filter(|_| self.roll(2) == 0).collect();
        }
        panic!("the moves do not end: {:?}", &begun[begun.len().saturating_sub(6)..]);
    }

    fn fill_percents(&self) -> Vec<u64> {
        (0..self.disks.len()).map(|node| 100 * self.held(node) / self.disks[node].0).collect()
    }
}

#[test]
fn growth_and_drains_on_unequal_disks_settle_and_never_use_a_reserve() {
    for seed in 0..SEEDS {
        eprintln!("seed {seed}");
        let mut model = Model::random(seed);
        let replicas = 3 * model.bytes.len();
        assert!(model.settle().len() <= 2 * replicas);
        let drained = model.roll(3) as usize;
        model.input.nodes[drained].state = NodeState::Leaving;
        assert!(model.settle().len() <= 2 * replicas);
        let stuck = model.input.groups.iter().zip(&model.bytes);
        for (holders, bytes) in stuck.filter(|(holders, _)| holders.contains(&uuid(drained as u8))) {
            let mut others = (0..model.disks.len()).filter(|node| !holders.contains(&uuid(*node as u8)));
            assert!(others.all(|node| model.spare(node, true) < (bytes + GIB) as i64), "a drain stops too early");
        }
    }
}

#[test]
fn inexact_sizes_move_no_replica_back_and_forth() {
    for seed in 0..SEEDS / 3 {
        let mut model = Model::random(seed);
        model.settle();
        model.noise = 2;
        // An error can push a disk over a threshold once, but must not do so again and again.
        (0..20).for_each(|_| drop(model.settle()));
        let late: Vec<PlannedMove> = (0..20).flat_map(|_| model.settle()).collect();
        let is_undone = |one: &PlannedMove| late.contains(&PlannedMove { from: one.to, to: one.from, ..*one });
        assert!(!late.iter().any(is_undone), "seed {seed}: {late:?}");
    }
}

#[test]
fn nodes_on_one_file_system_settle_at_any_free_space() {
    for seed in 0..SEEDS {
        eprintln!("seed {seed}");
        let mut model = Model { is_shared: true, ..Model::random(seed) };
        model.disks.fill((1_000 * GIB, 0));
        for _ in 0..2 {
            let spare = (MIB << model.roll(18)) as i64 - 64 * MIB as i64;
            model.leave_spare(0, spare);
            assert!(model.settle().len() <= 2 * 3 * model.bytes.len());
        }
    }
}

#[test]
fn disks_that_are_all_filling_or_all_full_exchange_nothing() {
    for spare in [GIB as i64, -1] {
        let mut model = Model::new(&[100; 5], [vec![8 * GIB; 5], vec![0; 5]].concat());
        model.settle();
        (0..5).for_each(|node| model.leave_spare(node, spare));
        assert_eq!(model.settle(), []);
    }
}

#[test]
fn bytes_follow_the_sizes_of_the_disks() {
    let mut model = Model::new(&[400, 400, 400, 100, 100, 200, 800], vec![4 * GIB; 64]);
    model.settle();
    let fills = model.fill_percents();
    // The mean is 32%. An equal share would be 110 GiB, which is more than the smallest disks have.
    assert!(fills.iter().all(|fill| (1..=42).contains(fill)), "{fills:?}");
}

#[test]
fn large_groups_are_spread_although_the_numbers_of_shards_are_even() {
    let mut model = Model::new(&[100; 6], [[10 * GIB; 4], [0; 4]].concat());
    model.input.groups[4..].fill([3, 4, 5].map(uuid).into());
    model.settle();
    assert!(model.fill_percents().iter().all(|fill| (10..=30).contains(fill)), "{:?}", model.fill_percents());
    assert!(counts(&model.input).iter().all(|count| (3..=5).contains(count)), "{:?}", counts(&model.input));
}

#[test]
fn nearly_empty_disks_of_any_size_get_equal_numbers_of_shards() {
    let mut model = Model::new(&[10, 100, 1_000, 10_000], vec![MIB; 8]);
    model.settle();
    assert_eq!(counts(&model.input), [6; 4]);
}

#[test]
fn filling_disk_loses_just_enough_replicas_and_takes_none_back() {
    let mut model = Model::new(&[100; 4], vec![2 * GIB; 8]);
    model.settle();
    model.leave_spare(0, GIB as i64);
    let moves = model.settle();
    assert_eq!((moves.len(), moves[0].from), (1, Some(uuid(0))));
}

#[test]
fn full_disk_loses_even_empty_replicas_and_gets_them_back_with_its_space() {
    let mut model = Model::new(&[100; 4], vec![0; 4]);
    model.settle();
    for (spare, replicas) in [(-1, 0), (300 * MIB as i64, 0), (GIB as i64, 3)] {
        model.leave_spare(0, spare);
        model.settle();
        assert_eq!(counts(&model.input)[0], replicas, "{spare} bytes are spare");
    }
}

#[test]
fn only_a_full_disk_makes_a_group_give_up_a_zone() {
    let mut model = Model::new(&[100; 4], vec![0]);
    model.input.nodes.iter_mut().zip(["a", "b", "c", "b"]).for_each(|(node, zone)| node.zone = zone.into());
    for (spare, replicas) in [(1, 1), (-1, 0), (GIB as i64, 1)] {
        model.leave_spare(0, spare);
        model.settle();
        assert_eq!(counts(&model.input)[0], replicas, "{spare} bytes are spare");
    }
}
