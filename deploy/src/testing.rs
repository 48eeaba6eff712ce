//! Shapes, events and changes for this crate's tests.

use bytes::Bytes;

use crate::{
    fleet::{Change, Decision, Effect},
    system::{Cause, ContainerId, Event, Grant, Order, Report, Role, Shape},
};

pub(crate) const SMALL: Shape = Shape { role: Role::Worker, slots: 2, memory_bytes: 200 };
pub(crate) const LARGE: Shape = Shape { role: Role::Worker, slots: 1, memory_bytes: 500 };

pub(crate) fn id(container: &str) -> ContainerId {
    ContainerId(container.to_owned())
}

/// Splits a list such as `"a b"`.
pub(crate) fn hosts(list: &str) -> Vec<String> {
    list.split_whitespace().map(str::to_owned).collect()
}

pub(crate) fn ask(asks: &[(Shape, &str)]) -> Change {
    let ask = asks.iter().map(|(shape, list)| (*shape, hosts(list))).collect();
    Change::Decide(Decision { ask, ..Decision::default() })
}

pub(crate) fn release(container: &str) -> Change {
    Change::Decide(Decision { release: vec![(id(container), String::new())], ..Decision::default() })
}

pub(crate) fn report(event: Event) -> Change {
    Change::Report(Report { events: vec![event], ..Report::default() })
}

pub(crate) fn granted(container: &str, host: &str, shape: Shape) -> Change {
    let grant =
        Grant { container: id(container), host: host.to_owned(), shape, details: Bytes::from("s3cret") };
    report(Event::Granted { grant, intent: None })
}

pub(crate) fn failed(container: &str) -> Change {
    report(Event::Ended { container: id(container), cause: Cause::Failed, reason: "exit 1".to_owned() })
}

pub(crate) fn reclaimed(container: &str) -> Change {
    report(Event::Reclaimed { container: id(container), reason: String::new() })
}

pub(crate) fn orders(effects: Vec<Effect>) -> impl Iterator<Item = Order> {
    effects.into_iter().filter_map(|effect| match effect {
        Effect::Order(order) => Some(order),
        _ => None,
    })
}
