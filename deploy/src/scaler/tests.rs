//! Tests of the scaler together with a real fleet. The test plays the container system and the workers.

use proptest::prelude::*;
use thalweg_graph::Options;

use super::*;
use crate::{
    fleet::Change,
    system::{Event, Shape},
    testing::*,
};

struct Leader {
    fleet: Fleet,
    scaler: Scaler,
    demand: Vec<Demand>,
    workers: BTreeMap<String, Activity>,
    now: Duration,
}

fn policy() -> Policy {
    Policy { worker: SMALL, ..Policy::from_options(&Options::default()).unwrap() }
}

fn demand(slots: u32, list: &str) -> Demand {
    Demand { slots, slot_memory_bytes: 0, hosts: hosts(list) }
}

impl Leader {
    fn new(policy: Policy, demand: &[Demand]) -> Self {
        let (fleet, now) = (Fleet::default(), Duration::ZERO);
        let scaler = Scaler::new(policy, &fleet, now);
        let mut leader = Self { fleet, scaler, demand: demand.to_vec(), workers: BTreeMap::new(), now };
        leader.after(0);
        leader
    }

    fn apply(&mut self, change: Change) {
        let effects = self.fleet.apply(self.fleet.tenure(), change).unwrap();
        effects.iter().for_each(|effect| self.scaler.observe(effect, self.now));
    }

    fn round(&mut self) -> Option<Decision> {
        let activity = |worker: &WorkerId| *self.workers.get(&worker.0).unwrap_or(&Activity::Unregistered);
        self.scaler.decide(&self.fleet, self.demand.clone(), activity, self.now)
    }

    /// Lets time pass, runs rounds until they decide nothing, and returns the released containers.
    fn after(&mut self, seconds: u64) -> String {
        self.now += Duration::from_secs(seconds);
        let mut released = Vec::new();
        for _ in 0..10 {
            let Some(decision) = self.round() else { return released.join("; ") };
            released.extend(decision.release.iter().map(|(container, why)| format!("{container}: {why}")));
            self.apply(Change::Decide(decision));
        }
        panic!("the scaler does not settle: {:?}", self.fleet);
    }

    fn asks(&self) -> Vec<(Shape, Vec<String>)> {
        self.fleet.asks().values().map(|ask| (ask.shape, ask.hosts.clone())).collect()
    }

    fn start(&mut self, container: &str, activity: Activity) {
        self.apply(granted(container, "good", SMALL));
        self.scaler.registered(&self.fleet.containers()[&id(container)].grant, self.now);
        self.workers.insert(container.to_owned(), activity);
    }

    fn fail(&mut self, containers: &[&str]) {
        for container in containers {
            self.apply(granted(container, "bad", SMALL));
            self.apply(failed(container));
            self.after(0);
        }
    }
}

#[test]
fn asks_follow_the_demand_less_what_is_coming() {
    let mut leader = Leader::new(policy(), &[]);
    leader.demand = vec![demand(5, "")];
    let decision = leader.round().unwrap();
    assert_eq!((decision.ask.len(), leader.round()), (3, None));
    leader.apply(Change::Decide(decision));
    leader.apply(granted("a", "n1", SMALL));
    assert_eq!(leader.round(), None);
    leader.demand = vec![demand(3, "")];
    assert_eq!(leader.round().unwrap().withdraw, [IntentId(3)]);
}

#[test]
fn an_ask_insists_on_its_hosts_for_the_locality_wait() {
    let mut leader = Leader::new(policy(), &[demand(1, "n1"), demand(1, "n2"), demand(1, "n1")]);
    assert_eq!(leader.asks(), [(SMALL, hosts("n1")), (SMALL, hosts("n2"))]);
    leader.apply(granted("a", "N1.example.org", SMALL));
    leader.after(2);
    assert_eq!(leader.asks(), [(SMALL, hosts("n2"))]);
    leader.after(1);
    assert_eq!(leader.asks(), [(SMALL, Vec::new())]);
}

#[test]
fn idle_workers_are_released_down_to_the_minimum() {
    let mut leader = Leader::new(Policy { slots_min: 1, ..policy() }, &[demand(6, "")]);
    leader.demand.clear();
    leader.start("a", Activity::Idle);
    leader.start("b", Activity::Idle);
    leader.start("c", Activity::Busy);
    assert_eq!(leader.after(29), "");
    leader.scaler.used(&id("a").worker(), leader.now);
    assert_eq!(leader.after(1), "b: it was idle");
    leader.workers.insert("c".to_owned(), Activity::Idle);
    assert_eq!(leader.after(60), "a: it was idle");
}

#[test]
fn at_the_maximum_an_idle_worker_makes_room_for_a_larger_one() {
    let mut leader = Leader::new(Policy { slots_min: 2, slots_max: 2, ..policy() }, &[]);
    leader.start("a", Activity::Idle);
    leader.demand = vec![Demand { slot_memory_bytes: 500, ..demand(2, "") }];
    assert_eq!(leader.after(0), "a: it makes room for a larger worker");
    assert_eq!(leader.asks(), [(LARGE, Vec::new()), (LARGE, Vec::new())]);
}

#[test]
fn lost_silent_and_reclaimed_workers_are_replaced() {
    let mut leader = Leader::new(Policy { slots_min: 6, slots_max: 6, ..policy() }, &[]);
    leader.start("a", Activity::Unregistered);
    leader.start("b", Activity::Busy);
    leader.apply(granted("c", "n1", SMALL));
    leader.apply(reclaimed("b"));
    assert_eq!((&*leader.after(299), leader.asks().len()), ("a: its worker was lost", 2));
    leader.workers.insert("b".to_owned(), Activity::Idle);
    assert_eq!(leader.after(1), "b: it was drained; c: it did not register within 300s");
    assert_eq!(leader.asks().len(), 3);
}

#[test]
fn repeated_failures_delay_asks_and_exclude_the_host_for_a_time() {
    let mut leader = Leader::new(policy(), &[demand(1, "bad")]);
    leader.fail(&["a", "b", "c"]);
    assert_eq!(leader.asks(), []);
    assert_eq!(leader.scaler.wait_reason(), Some("worker `c` failed to start on `bad`: exit 1"));
    leader.after(1);
    assert_eq!(leader.asks(), [(SMALL, Vec::new())]);
    leader.start("d", Activity::Busy);
    assert_eq!(leader.scaler.wait_reason(), None);
    leader.scaler = Scaler::new(policy(), &leader.fleet, leader.now);
    for (seconds, is_excluded) in [(0, true), (599, true), (1, false)] {
        leader.after(seconds);
        assert_eq!(leader.fleet.excluded_hosts().contains("bad"), is_excluded);
    }
}

#[test]
fn the_only_host_does_not_stay_excluded() {
    let mut leader = Leader::new(policy(), &[demand(1, "")]);
    leader.fail(&["a", "b", "c"]);
    for (seconds, is_excluded) in [(1, true), (9, true), (1, false)] {
        leader.after(seconds);
        assert_eq!(leader.fleet.excluded_hosts().contains("bad"), is_excluded);
    }
}

#[test]
fn job_managers_are_kept_and_a_refusal_is_not_retried_in_a_tight_loop() {
    let shape = policy().job_manager;
    let mut leader = Leader::new(Policy { job_managers: 2, slots_max: 0, ..policy() }, &[]);
    leader.apply(granted("a", "n1", shape));
    assert_eq!(leader.after(1000), "");
    for asks in [1, 1, 0] {
        leader.apply(report(Event::Refused { shape, reason: String::new() }));
        leader.after(0);
        assert_eq!(leader.asks().len(), asks);
    }
}

#[test]
fn open_asks_are_bounded() {
    assert_eq!(Leader::new(policy(), &[demand(u32::MAX, "")]).asks().len(), supply::ASKS_MAX);
}

#[test]
fn a_minimum_above_the_maximum_is_refused() {
    let options = [("slotmanager.number-of-slots.min", "3"), ("slotmanager.number-of-slots.max", "2")];
    let error = Policy::from_options(&options.into_iter().collect()).unwrap_err().to_string();
    assert!(error.contains("at most `slotmanager.number-of-slots.max`, which is 2"), "{error}");
}

fn any_demand() -> impl Strategy<Value = Vec<Demand>> {
    let one = (1..5u32, prop_oneof![3 => Just(0), 1 => Just(500)], prop::collection::vec("[a-d]", 0..3));
    let one = one.prop_map(|(slots, slot_memory_bytes, hosts)| Demand { slots, slot_memory_bytes, hosts });
    prop::collection::vec(one, 0..7)
}

proptest! {
    #[test]
    fn the_asks_settle_on_the_demand_within_the_limits(
        steps in prop::collection::vec((any_demand(), 0..4u64), 1..8),
        slots_min in 0..6u32,
        slots_max in 6..30u32,
    ) {
        let mut leader = Leader::new(Policy { slots_min, slots_max, ..policy() }, &[]);
        for (demand, seconds) in steps {
            let wanted: u32 = demand.iter().map(|demand| demand.slots).sum();
            leader.demand = demand;
            leader.after(seconds);
            let asked: u32 = leader.asks().iter().map(|(shape, _)| shape.slots).sum();
            prop_assert!(asked >= wanted.clamp(slots_min, slots_max));
            prop_assert!(asked < (wanted * SMALL.slots).clamp(slots_min, slots_max) + SMALL.slots);
        }
    }
}
