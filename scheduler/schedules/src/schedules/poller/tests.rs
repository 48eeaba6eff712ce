//! Tests of the poller together with the replicated state, in virtual time.

use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::*;
use serde_json::{Value, json};
use thalweg_scheduler_core::clock::Timestamp;

use super::{
    super::{Command, DueQueue, Match, ScheduleAction, Schedules, tests::schedule},
    look_queue::STORE_LOOKS_MAX,
    *,
};

/// 2027-01-15 08:00 UTC.
const START: Timestamp = Timestamp(1_800_000_000_000);
const STEP_MS: u64 = 10;

/// A leader, its state, and storage that answers in the next step. Paths under `hdfs://hung` never answer.
#[derive(Default)]
struct World {
    state: Schedules,
    due_queue: DueQueue,
    poller: Poller,
    now: Timestamp,
    /// When each path was written.
    files: BTreeMap<String, Timestamp>,
    failure: Option<String>,
    under_way: Vec<Look>,
    looks: usize,
    /// Number of looks that were to list all matches.
    listings: usize,
    refuses_listings: bool,
    /// While set, the poller's proposals collect here and are not applied.
    held_back: Option<Vec<Command>>,
    proposals: usize,
    /// When each schedule's run was started.
    started: BTreeMap<String, Timestamp>,
}

fn exists(path: &str) -> Value {
    json!({ "kind": "exists", "path": path })
}

impl World {
    fn new() -> Self {
        Self { now: START, ..Self::default() }
    }

    fn add(&mut self, fields: Value) {
        let (schedule, by) = (Box::new(schedule(fields)), "me".to_owned());
        self.commit(Command::Create { schedule, by, paused: false, at: self.now });
    }

    /// Adds a schedule that has one run, for the time `START`.
    fn add_waiting(&mut self, name: &str, when: &[Value]) {
        self.add(json!({ "name": name, "cron": "@yearly", "when": when }));
        let (schedule, times) = (name.to_owned(), vec![START]);
        self.commit(Command::Backfill { schedule, times, at_once: 1, key: None, at: self.now });
    }

    fn commit(&mut self, command: Command) {
        for name in self.state.apply(command).into_iter().flat_map(|changed| changed.schedules) {
            self.due_queue.look_at(&name);
            self.poller.follow(&self.state, &name, self.now);
        }
    }

    fn write(&mut self, path: &str) {
        self.files.insert(path.to_owned(), self.now);
    }

    fn see(&self, look: &Look) -> Option<ProbeResult> {
        let path = look.probe.condition.path().filter(|path| !path.starts_with("hdfs://hung"))?;
        let found = |(path, modified): (&String, &Timestamp)| Match {
            first_seen: Timestamp(0),
            path: path.clone(),
            partition: Vec::new(),
            modified: *modified,
        };
        Some(match &self.failure {
            Some(why) => ProbeResult::Failed(why.clone()),
            None if look.known.is_some() && self.refuses_listings => {
                ProbeResult::Failed("no permission".to_owned())
            }
            None if look.known.is_some() => ProbeResult::Found(self.files.iter().map(found).collect()),
            None if self.files.contains_key(path) => ProbeResult::Holds,
            None => ProbeResult::NotYet(format!("no {path}")),
        })
    }

    fn pass(&mut self, ms: u64) {
        for _ in 0..ms / STEP_MS {
            self.now.0 += STEP_MS;
            for look in std::mem::take(&mut self.under_way) {
                match self.see(&look) {
                    Some(seen) => self.poller.answer(&self.state, look.id, seen, self.now),
                    None => self.under_way.push(look),
                }
            }
            let looks = self.poller.due(&self.state, self.now);
            let proposals = self.poller.take_proposals();
            assert!(self.poller.deadline().is_none_or(|at| at > self.now), "the leader would spin");
            self.looks += looks.len();
            self.listings += looks.iter().filter(|look| look.known.is_some()).count();
            self.under_way.extend(looks);
            for command in proposals {
                self.proposals += 1;
                match &mut self.held_back {
                    Some(held) => held.push(command),
                    None => self.commit(command),
                }
            }
            for todo in self.due_queue.due(&self.state, self.now) {
                match todo {
                    ScheduleAction::Propose(command) => self.commit(command),
                    ScheduleAction::Start(start) => drop(self.started.insert(start.run.schedule, self.now)),
                }
            }
        }
    }

    /// Looks that are under way are answered to the next leader.
    fn change_leader(&mut self) {
        self.poller.clear();
        self.state.iter().for_each(|(name, _)| self.poller.follow(&self.state, name, self.now));
    }

    fn reason(&self, name: &str) -> Option<&str> {
        self.state.get(name).unwrap().open_runs().next().unwrap().1.reason()
    }

    fn arrivals(&self) -> Vec<String> {
        let runs = self.state.get("etl").unwrap().runs.values();
        runs.map(|run| run.arrival.as_ref().unwrap().to_string()).collect()
    }
}

#[test]
fn a_file_is_seen_within_about_a_second_however_long_the_wait() {
    let mut world = World::new();
    world.add_waiting("etl", &[exists("/in/${scheduled.date}")]);
    world.pass(600_000);
    assert_eq!((world.reason("etl"), world.proposals), (Some("no /in/2027-01-15"), 1));
    assert!(world.started.is_empty() && (590..610).contains(&world.looks), "{}", world.looks);
    world.write("/in/2027-01-15");
    world.pass(1_050);
    assert_eq!((world.started.len(), world.poller.probes(), world.poller.deadline()), (1, 0, None));
}

#[test]
fn impersonated_owners_share_no_looks() {
    for (separates_owners, probes) in [(false, 1), (true, 2)] {
        let mut world = World::new();
        world.poller.separates_owners = separates_owners;
        world.poller.clear();
        for (name, by) in [("a", "user alice"), ("b", "user alice with token t"), ("c", "user bob")] {
            let fields = json!({ "name": name, "cron": "@yearly", "when": [exists("/in/a")] });
            world.commit(Command::Create {
                schedule: Box::new(schedule(fields)),
                by: by.to_owned(),
                paused: false,
                at: START,
            });
            world.commit(Command::Backfill {
                schedule: name.to_owned(),
                times: vec![START],
                at_once: 1,
                key: None,
                at: START,
            });
        }
        world.pass(1_000);
        assert_eq!(world.poller.probes(), probes);
    }
}

#[test]
fn equal_conditions_share_their_looks() {
    let mut world = World::new();
    (0..1_000)
        .for_each(|number| world.add_waiting(&format!("s{number}"), &[exists("/in/${scheduled.date}")]));
    world.pass(10_000);
    assert!(world.poller.probes() == 1 && world.looks < 15, "{}", world.looks);
    world.write("/in/2027-01-15");
    world.pass(1_100);
    assert_eq!(world.started.len(), 1_000);
}

#[test]
fn ten_thousand_conditions_keep_to_the_rate_and_delay_no_run_whose_data_is_there() {
    let mut world = World::new();
    for number in 0..9_999 {
        world.add_waiting(
            &format!("s{number}"),
            &[exists(&format!("hdfs://n{}/${{schedule.name}}/a", number % 5))],
        );
    }
    world.pass(12_000);
    assert!((11_000..=12_050).contains(&world.looks), "{}", world.looks);
    assert!((2_900..=3_000).contains(&world.proposals), "{} reasons", world.proposals);
    world.write("hdfs://n0/there");
    world.add_waiting("etl", &[exists("hdfs://n0/there")]);
    world.pass(100);
    assert_eq!(world.started.keys().collect::<Vec<_>>(), ["etl"]);
}

/// Returns a world in which 200 runs have waited for 20 s, each for a file of its own in `/in`.
fn crowded(mut world: World) -> World {
    (0..200).for_each(|number| world.add_waiting(&format!("s{number}"), &[exists("/in/${schedule.name}")]));
    world.pass(20_000);
    (world.looks, world.listings) = (0, 0);
    world
}

#[test]
fn one_listing_stands_in_for_the_looks_at_a_folder_while_many_wait() {
    let mut world = crowded(World::new());
    world.pass(10_000);
    assert!(world.looks <= 10 && world.proposals == 200, "{} looks", world.looks);
    for (from, to) in [(0, 1), (1, 190), (190, 200)] {
        (from..to).for_each(|number| world.write(&format!("/in/s{number}")));
        world.pass(1_600);
        assert_eq!(world.started.len(), to);
    }
    assert_eq!(world.poller.deadline(), None);
}

#[test]
fn paths_are_looked_at_one_by_one_if_their_folder_is_huge_or_cannot_be_listed() {
    let mut huge = World::new();
    (0..4_000).for_each(|number| huge.write(&format!("/in/old{number}")));
    let mut closed = crowded(World::new());
    closed.refuses_listings = true;
    for mut world in [crowded(huge), closed] {
        world.pass(10_000);
        world.write("/in/s7");
        world.pass(1_300);
        assert!(world.started.len() == 1 && world.listings <= 3, "{} listings", world.listings);
    }
}

#[test]
fn a_store_that_hangs_stalls_no_other_and_is_named() {
    let mut world = World::new();
    (0..500).for_each(|number| {
        world.add_waiting(&format!("s{number}"), &[exists("hdfs://hung/${schedule.name}/a")])
    });
    world.add_waiting("etl", &[exists("/in/a")]);
    world.pass(12_500);
    assert_eq!(world.under_way.iter().filter(|look| world.see(look).is_none()).count(), STORE_LOOKS_MAX);
    for name in ["s0", "s499"] {
        assert_eq!(world.reason(name), Some("`hdfs://hung/` has not answered for 10 s or more"));
    }
    world.write("/in/a");
    world.pass(1_050);
    assert_eq!(world.started.keys().collect::<Vec<_>>(), ["etl"]);
}

#[test]
fn all_conditions_must_hold_together() {
    let mut world = World::new();
    world.write("/a");
    world.add_waiting("etl", &[exists("/a"), exists("/b")]);
    world.pass(3_000);
    assert_eq!(world.reason("etl"), Some("no /b"));
    world.files.clear();
    world.write("/b");
    world.pass(3_000);
    assert_eq!((world.reason("etl"), world.started.len()), (Some("no /a"), 0));
    world.write("/a");
    world.pass(1_100);
    assert_eq!(world.started.len(), 1);
}

#[test]
fn failures_back_off_and_show_as_the_reason() {
    let mut world = World::new();
    world.failure = Some("no permission".to_owned());
    world.add_waiting("etl", &[exists("/a")]);
    world.add(json!({ "name": "arriving", "when": [exists("/in/*")] }));
    world.pass(300_000);
    let problem = |world: &World| world.state.get("arriving").unwrap().arrivals.problem().map(str::to_owned);
    assert_eq!(
        (world.reason("etl"), problem(&world), world.proposals),
        (Some("no permission"), world.failure.clone(), 2)
    );
    assert!(world.looks < 40, "{}", world.looks);
    world.failure = None;
    world.pass(31_000);
    assert_eq!((world.reason("etl"), problem(&world)), (Some("no /a"), None));
}

#[test]
fn a_wait_outlasts_a_leader_a_lost_proposal_and_a_clock_that_is_set_back() {
    let mut world = World::new();
    world.add_waiting("etl", &[exists("/a")]);
    world.pass(2_000);
    world.change_leader();
    world.pass(2_000);
    world.now.0 -= 3_600_000;
    world.held_back = Some(Vec::new());
    world.write("/a");
    world.pass(2_000);
    assert!(matches!(world.held_back.take().unwrap()[..], [Command::Release { .. }]));
    world.pass(30_000);
    assert!(world.state.get("etl").unwrap().open_runs().all(|(_, run)| !run.awaits_data()));
}

#[test]
fn a_waiting_run_follows_its_schedule_when_that_is_replaced_or_removed() {
    let mut world = World::new();
    world.add_waiting("etl", &[exists("/a")]);
    world.pass(100);
    let schedule = Box::new(schedule(json!({ "cron": "@yearly", "when": [exists("/b")] })));
    world.commit(Command::Replace { schedule, by: "me".to_owned(), at: world.now });
    world.write("/a");
    world.pass(2_000);
    assert_eq!((world.reason("etl"), world.poller.probes()), (Some("no /b"), 1));
    world.commit(Command::Remove { schedule: "etl".to_owned() });
    assert_eq!((world.poller.probes(), world.poller.deadline()), (0, None));
}

#[test]
fn arrivals_take_turns_and_none_is_skipped() {
    let mut world = World::new();
    world.add(json!({ "when": [exists("/in/*"), exists("${arrival.path}.ok")] }));
    world.write("/in/a");
    world.write("/in/b");
    world.pass(5_000);
    assert_eq!((world.arrivals(), world.reason("etl")), (vec!["/in/a".to_owned()], Some("no /in/a.ok")));
    world.commit(Command::Cancel { schedule: "etl".to_owned(), only_backfill: false, at: world.now });
    world.pass(100);
    assert_eq!(world.arrivals(), ["/in/a", "/in/b"]);
}

#[test]
fn an_old_file_that_is_moved_in_counts_for_a_schedule_that_was_added_paused() {
    let mut world = World::new();
    world.files.insert("/in/before".to_owned(), Timestamp(1));
    let schedule = Box::new(schedule(json!({ "when": [exists("/in/*")] })));
    world.commit(Command::Create { schedule, by: "me".to_owned(), paused: true, at: world.now });
    world.pass(100);
    world.files.insert("/in/moved".to_owned(), Timestamp(1));
    world.pass(5_000);
    assert_eq!((world.arrivals().len(), world.poller.probes()), (0, 0));
    world.commit(Command::Resume { schedule: "etl".to_owned(), at: world.now });
    world.pass(1_000);
    assert_eq!(world.arrivals(), ["/in/moved"]);
}

#[test]
fn a_bad_condition_is_refused_with_its_number() {
    let refused = |fields| {
        let schedule = schedule(fields);
        match schedule.check(START) {
            Ok(timing) => Probe::samples(&schedule, &timing, START).unwrap_err().to_string(),
            Err(error) => error.to_string(),
        }
    };
    let error = refused(json!({ "cron": "@daily", "when": [exists("/a"), exists("/${scheduled.dat}")] }));
    assert!(error.starts_with("condition 2 of `when`: there is no `${scheduled.dat}`"), "{error}");
    let error = refused(json!({ "script": "LIMIT ${arrival.name}", "when": [exists("/a")] }));
    assert!(error.contains("must stand between single quotes"), "{error}");
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn each_arrival_gets_one_run_whatever_happens_to_leaders_and_proposals(
        events in prop::collection::vec((0..8_u8, 0..30_usize), 0..60),
    ) {
        let mut world = World::new();
        world.add(json!({ "overlap": "allow", "when": [exists("/in/*")] }));
        let (mut late, mut written) = (Vec::new(), BTreeSet::new());
        world.held_back = Some(Vec::new());
        for (event, number) in events {
            match event {
                0 | 1 => {
                    world.write(&format!("/in/{number}"));
                    written.insert(format!("/in/{number}"));
                }
                2 => world.change_leader(),
                3 => world.commit(Command::Pause { schedule: "etl".to_owned() }),
                4 => world.commit(Command::Resume { schedule: "etl".to_owned(), at: world.now }),
                // Any proposal so far, perhaps for the second time.
                5 | 6 => late.iter().rev().nth(number % 3).cloned().into_iter().for_each(|command| world.commit(command)),
                _ => {}
            }
            world.pass(number as u64 * 20);
            late.extend(world.held_back.replace(Vec::new()).unwrap());
        }
        world.held_back = None;
        world.commit(Command::Resume { schedule: "etl".to_owned(), at: world.now });
        world.pass(35_000);
        let mut arrivals = world.arrivals();
        arrivals.sort();
        prop_assert_eq!(arrivals, Vec::from_iter(written));
    }
}
