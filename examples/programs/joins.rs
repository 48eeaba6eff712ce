//! An interval join: each click with the advertisements that its user saw in the minute before.

use std::time::Duration;

use anyhow::Result;
use thalweg::stream::{Env, Row, Stream, Timestamp, WatermarkStrategy};

#[derive(Row)]
struct Event {
    user: i64,
    subject: String,
    at: Timestamp,
}

fn events(env: &Env, events: &[(i64, &str, i64)]) -> Result<Stream<Event>> {
    let events = events.iter().map(|&(user, subject, second)| Event {
        user,
        subject: subject.to_owned(),
        at: Timestamp::from_millis(second * 1_000),
    });
    Ok(env.from_rows(events)?.assign_watermarks(WatermarkStrategy::monotonous(), |event| event.at))
}

pub fn build(env: &Env) -> Result<()> {
    let views =
        events(env, &[(1, "shoes", 10), (2, "hats", 20), (1, "socks", 100)])?.key_by(|view| view.user);
    let clicks = events(env, &[(1, "/shop", 50), (2, "/shop", 90)])?.key_by(|click| click.user);
    let pair = |click: &Event, view: &Event| (click.user, view.subject.clone());
    clicks.interval_join(&views, Duration::from_secs(60), Duration::ZERO, pair).print()
}
