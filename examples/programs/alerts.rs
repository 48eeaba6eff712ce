//! State, timers and a side output: reports users who click three times within ten seconds.

use std::time::Duration;

use anyhow::Result;
use thalweg::stream::{Env, KeyedContext, KeyedProcess, OutputTag, Row, Timer, Timestamp};

const PERIOD: Duration = Duration::from_secs(10);
const CLICKS_MAX: usize = 2;

pub const LATE: OutputTag<Click> = OutputTag::new("late");

#[derive(Debug, Clone, PartialEq, Row)]
pub struct Click {
    pub user: i64,
    pub url: String,
    pub at: Timestamp,
}

#[derive(Debug, PartialEq, Row)]
pub struct Alert {
    pub user: i64,
    pub at: Timestamp,
}

#[derive(Clone)]
pub struct TooFast;

impl KeyedProcess<i64, Click> for TooFast {
    type Out = Alert;
    /// The times of the user's recent clicks.
    type State = Vec<Timestamp>;

    fn process(
        &mut self,
        click: Click,
        times: &mut Self::State,
        context: &mut KeyedContext<i64, Alert>,
    ) -> Result<()> {
        if click.at <= context.watermark() {
            context.output(LATE, click);
            return Ok(());
        }
        // Clicks arrive in any order, so each is judged when the watermark has reached it.
        times.push(click.at);
        context.register_timer(Timer::EventTime(click.at));
        context.register_timer(Timer::EventTime(click.at + PERIOD));
        Ok(())
    }

    fn on_timer(
        &mut self,
        timer: Timer,
        times: &mut Self::State,
        context: &mut KeyedContext<i64, Alert>,
    ) -> Result<()> {
        let (user, at) = (*context.key(), timer.time());
        times.retain(|time| *time + PERIOD > at);
        if times.contains(&at) && times.iter().filter(|time| **time <= at).count() > CLICKS_MAX {
            context.emit(Alert { user, at });
        }
        Ok(())
    }
}

pub fn build(env: &Env) -> Result<()> {
    env.execute(
        "CREATE TABLE clicks (
           n INT, `user` AS CAST(n % 7 / 3 AS BIGINT), url AS IF(n % 10 = 0, '/health', '/shop'),
           `at` AS TIMESTAMPADD(SECOND, 3 * n, TIMESTAMP '2026-01-01 00:00:00.000'),
           WATERMARK FOR `at` AS `at` - INTERVAL '5' SECOND
         ) WITH ('connector' = 'datagen', 'fields.n.kind' = 'sequence', 'fields.n.start' = '1', 'fields.n.end' = '20');
         CREATE TABLE alerts (`user` BIGINT, `at` TIMESTAMP(3)) WITH ('connector' = 'print');
         CREATE TABLE late (`user` BIGINT, url STRING, `at` TIMESTAMP(3)) WITH ('connector' = 'print')",
    )?;
    let clicks = env.sql::<Click>("SELECT `user`, url, `at` FROM clicks")?;
    let alerts = clicks
        .filter(|click| click.url != "/health")
        .key_by(|click| click.user)
        .process(TooFast)
        .uid("too-fast");
    alerts.side_output(LATE).insert_into("late")?;
    alerts.insert_into("alerts")
}
