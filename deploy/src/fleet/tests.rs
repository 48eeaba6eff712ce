//! Tests of the fleet's orders, including random sequences of repeated and late events.

use proptest::prelude::*;
use thalweg_graph::Term;

use super::*;
use crate::{
    system::{Event, Offer, Report},
    testing::*,
};

/// Applies a change and describes its orders.
fn run(fleet: &mut Fleet, change: Change) -> String {
    let describe = |order| match order {
        Order::Ask { asks, .. } => {
            format!("ask {:?}", asks.iter().map(|ask| ask.intent.0).collect::<Vec<_>>())
        }
        Order::Accept { .. } => format!(
            "accept {}",
            order.launches().map(|grant| &*grant.container.0).collect::<Vec<_>>().join(" ")
        ),
        Order::Decline { offer } => format!("decline {offer}"),
        Order::Launch { intent, grant } => format!("launch {} for {}", grant.container, intent.0),
        Order::Release(container) => format!("release {container}"),
    };
    orders(fleet.apply(fleet.tenure(), change).unwrap()).map(describe).collect::<Vec<_>>().join("; ")
}

fn offered(id: &str, host: &str, cores: u32) -> Change {
    let (id, host) = (id.to_owned(), host.to_owned());
    report(Event::Offered(Offer { id, host, cores, memory_bytes: 600, ..Offer::default() }))
}

#[test]
fn a_grant_answers_the_nearest_ask_of_its_shape() {
    let fleet = &mut Fleet::default();
    run(fleet, ask(&[(LARGE, ""), (SMALL, "10.0.0.1"), (SMALL, ""), (SMALL, "N1.example.org")]));
    assert_eq!(run(fleet, granted("a", "n1", SMALL)), "launch a for 4; ask [1, 2, 3]");
    assert_eq!(run(fleet, granted("a", "n1", SMALL)), "ask [1, 2, 3]");
    assert_eq!(run(fleet, granted("b", "10.0.0.2", SMALL)), "launch b for 3; ask [1, 2]");
    assert_eq!(run(fleet, granted("c", "n1", SMALL)), "launch c for 2; ask [1]");
    assert_eq!(run(fleet, granted("d", "n1", SMALL)), "release d; ask [1]");
}

#[test]
fn an_offer_is_filled_once_and_within_its_resources() {
    let fleet = &mut Fleet::default();
    run(fleet, ask(&[(SMALL, "n2"), (LARGE, ""), (SMALL, ""), (SMALL, ""), (SMALL, "n1")]));
    assert_eq!(run(fleet, offered("o", "n1", 5)), "accept o-5 o-3; ask [1, 2, 4]");
    assert_eq!(run(fleet, offered("o", "n1", 5)), "decline o");
    run(fleet, Change::Decide(Decision { exclude: Some(["n2".to_owned()].into()), ..Decision::default() }));
    assert_eq!(run(fleet, offered("p", "n2", 5)), "decline p");
}

#[test]
fn an_offer_limits_its_containers_and_gives_them_its_details() {
    let fleet = &mut Fleet::default();
    run(fleet, ask(&[(SMALL, ""); 3]));
    let (containers_max, details) = (Some(2), Some("agent".into()));
    let offer =
        Offer { id: "o".into(), host: "n1".into(), cores: 9, memory_bytes: 900, containers_max, details };
    assert_eq!(run(fleet, report(Event::Offered(offer))), "accept o-1 o-2; ask [3]");
    assert_eq!(fleet.containers()[&id("o-2")].grant.details, "agent");
}

#[test]
fn a_new_leader_repeats_the_open_orders() {
    let fleet = &mut Fleet::default();
    run(fleet, ask(&[(SMALL, ""); 4]));
    for container in ["a", "b", "c"] {
        run(fleet, granted(container, "n1", SMALL));
    }
    for change in [report(Event::Started(id("a"))), release("c"), report(Event::Found(id("d")))] {
        run(fleet, change);
    }
    assert_eq!(run(fleet, Change::TakeOver), "ask [4]; launch b for 2; release c; release d");
}

#[test]
fn an_earlier_tenure_changes_nothing() {
    let mut fleet = Fleet::default();
    let tenure = |term, number| Tenure { term: Term(term), number };
    fleet.apply(tenure(2, 2), Change::TakeOver).unwrap();
    let before = fleet.clone();
    for stale in [tenure(1, 9), tenure(2, 1)] {
        for change in [Change::TakeOver, ask(&[(SMALL, "")]), failed("a")] {
            assert_eq!(fleet.apply(stale, change), Err(LeadershipLost));
        }
    }
    assert_eq!(fleet, before);
}

#[test]
fn tokens_are_stored_but_not_printed() {
    let fleet = &mut Fleet::default();
    let note = |value| Change::Report(Report { events: Vec::new(), notes: [("token".into(), value)].into() });
    for change in [note(Some("s3cret".into())), ask(&[(SMALL, "")]), granted("a", "n1", SMALL)] {
        run(fleet, change.clone());
        assert!(!format!("{fleet:?} {change:?}").contains("s3cret"));
    }
    assert_eq!(fleet.notes()["token"], "s3cret");
    run(fleet, note(None));
    assert!(fleet.notes().is_empty());
}

#[test]
fn only_recent_ends_are_remembered() {
    let fleet = &mut Fleet::default();
    (0..=recent::CAPACITY).for_each(|number| _ = run(fleet, failed(&number.to_string())));
    assert!(!fleet.has_retired(&id("0")) && fleet.has_retired(&id("1")));
}

fn any_change() -> impl Strategy<Value = Change> {
    (0..12, "[a-f]", prop_oneof![Just(SMALL), Just(LARGE)], 1..8u64).prop_map(
        |(kind, name, shape, intent)| match kind {
            0 | 1 => ask(&[(shape, "")]),
            2 | 3 => granted(&name, "n1", shape),
            4 => offered(&name, "n1", 3),
            5 => report(Event::Started(id(&name))),
            6 => report(Event::Lost { container: id(&name), cause: Cause::Failed, reason: name }),
            7 => failed(&name),
            8 => reclaimed(&name),
            9 => release(&name),
            10 => Change::Decide(Decision { withdraw: vec![IntentId(intent)], ..Decision::default() }),
            _ => Change::TakeOver,
        },
    )
}

proptest! {
    #[test]
    fn intents_and_containers_pair_up_once(changes in prop::collection::vec(any_change(), 0..80)) {
        let mut fleet = Fleet::default();
        let (mut by_intent, mut by_container) = (BTreeMap::new(), BTreeMap::new());
        let mut released = BTreeSet::new();
        let apply = |change| orders(fleet.apply(fleet.tenure, change).unwrap());
        for order in changes.into_iter().flat_map(apply) {
            let launched = match order {
                Order::Launch { intent, grant } => vec![(intent, grant)],
                Order::Accept { containers, .. } => containers,
                Order::Release(container) => {
                    released.insert(container);
                    continue;
                }
                _ => continue,
            };
            for (intent, Grant { container, .. }) in launched {
                prop_assert!(!released.contains(&container));
                prop_assert_eq!(&*by_intent.entry(intent).or_insert(container.clone()), &container);
                prop_assert_eq!(*by_container.entry(container).or_insert(intent), intent);
            }
        }
    }

    #[test]
    fn a_container_is_tracked_until_its_end(changes in prop::collection::vec(any_change(), 0..80)) {
        let (mut fleet, mut counted) = (Fleet::default(), BTreeSet::new());
        for change in changes {
            for order in orders(fleet.apply(fleet.tenure, change.clone()).unwrap()) {
                counted.extend(order.launches().map(|grant| grant.container.clone()));
            }
            let Change::Report(Report { events, .. }) = &change else { continue };
            match &events[0] {
                Event::Granted { grant, .. } => counted.insert(grant.container.clone()),
                Event::Lost { container, .. } => counted.insert(container.clone()),
                Event::Ended { container, .. } => counted.remove(container),
                _ => false,
            };
            prop_assert_eq!(&counted, &fleet.containers.keys().chain(&fleet.surplus).cloned().collect());
            let once = fleet.clone();
            run(&mut fleet, change);
            prop_assert_eq!(&fleet, &once, "repeating an event changes nothing");
        }
    }
}
