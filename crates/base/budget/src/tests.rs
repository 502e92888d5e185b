use super::*;

/// Takes one unit after another until the share is refused.
fn fill(budget: &Budget, project: &str, participant: &str) -> Held {
    let mut held = budget.share(project, participant).charge(0);
    while held.grow(1).is_ok() {}
    held
}

#[test]
fn lone_participant_takes_most_and_leaves_room_for_its_project_and_for_others() {
    let budget = Budget::new(800);
    let greedy = fill(&budget, "a", "greedy");
    assert_eq!(greedy.amount(), 500);
    assert_eq!(greedy.share().take(1).unwrap_err(), Exceeded::Participant);
    let stranger = fill(&budget, "b", "greedy");
    assert_eq!(stranger.amount(), 100);
    assert_eq!(fill(&budget, "a", "colleague").amount(), 50);
}

#[test]
fn project_with_many_participants_leaves_room_for_other_projects() {
    let budget = Budget::new(800);
    let held: Vec<Held> = (0..100).map(|number| fill(&budget, "a", &number.to_string())).collect();
    assert_eq!(held[0].share().used_by_project(), 700);
    assert_eq!(budget.share("a", "late").take(1).unwrap_err(), Exceeded::Project);
    assert_eq!(fill(&budget, "b", "first").amount(), 25);
}

#[test]
fn many_greedy_projects_stay_within_the_limit_and_each_finds_room() {
    let budget = Budget::new(1 << 16);
    let held: Vec<Held> = (0..100).map(|number| fill(&budget, &number.to_string(), "greedy")).collect();
    assert!(held[..30].iter().all(|held| held.amount() > 0));
    assert_eq!(budget.used(), budget.limit());
}

#[test]
fn budget_for_one_grants_a_lone_participant_exactly_that_amount() {
    for amount in (0..100).chain([4_096, 50_000]) {
        assert_eq!(fill(&Budget::for_one(amount), "a", "lone").amount(), amount);
    }
}

#[test]
fn charge_beyond_the_limit_counts_and_refuses_further_amounts() {
    let budget = Budget::new(800);
    let share = budget.share("a", "greedy");
    let mut held = share.charge(900);
    assert!(budget.is_tight() && share.check(0).is_err());
    assert!(held.grow(usize::MAX).is_err());
    assert_eq!(budget.used(), 900);
    held.set(10);
    assert!(!budget.is_tight() && share.take(490).is_ok());
}

#[test]
fn dropped_amounts_return_and_their_holders_are_forgotten() {
    let budget = Budget::new(800);
    let first = budget.share("a", "one").take(10).unwrap();
    let second = budget.share("a", "one").take(20).unwrap();
    assert_eq!(second.share().used(), 30);
    drop((first, second));
    assert_eq!(budget.used(), 0);
    assert!(budget.all.members.lock().is_empty());
}
