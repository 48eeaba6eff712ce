//! The jobs of `make bench-programs`. integration/benchmarks/scripts/programs.py chooses one, and declares its tables.

use std::time::Duration;

use anyhow::{Result, bail};
use thalweg::{
    arrow::{array::StringViewArray, compute::kernels::cmp::neq},
    stream::{Env, KeyedContext, KeyedProcess, KeyedStream, Row, Timer, Timestamp, Windows},
};

const MINUTE: Duration = Duration::from_secs(60);
const DAY: Duration = Duration::from_secs(86_400);

#[derive(Row)]
struct Click {
    user: i64,
    url: String,
    at: Timestamp,
}

#[derive(Row)]
struct Payment {
    user: i64,
    amount: i64,
    at: Timestamp,
}

/// Adds up a user's payments for a day after the first. Every timer fires, but few users are reported.
#[derive(Clone)]
struct DailyTotal;

impl KeyedProcess<i64, Payment> for DailyTotal {
    type Out = (i64, i64);
    type State = Option<i64>;

    fn process(
        &mut self,
        payment: Payment,
        total: &mut Option<i64>,
        context: &mut KeyedContext<i64, (i64, i64)>,
    ) -> Result<()> {
        if total.is_none() {
            context.register_timer(Timer::EventTime(payment.at + DAY));
        }
        *total.get_or_insert(0) += payment.amount;
        Ok(())
    }

    fn on_timer(
        &mut self,
        _: Timer,
        total: &mut Option<i64>,
        context: &mut KeyedContext<i64, (i64, i64)>,
    ) -> Result<()> {
        let user = *context.key();
        if let Some(total) = total.take().filter(|_| user % 997 == 0) {
            context.emit((user, total));
        }
        Ok(())
    }
}

pub fn build(env: &Env) -> Result<()> {
    env.execute(env.parameter::<String>("tables")?)?;
    let clicks = || env.sql::<Click>("SELECT `user`, url, `at` FROM events");
    match env.parameter::<String>("job")?.as_str() {
        "batches" => {
            let health = StringViewArray::new_scalar("/health");
            let clicks = clicks()?.filter_batches(move |batch| Ok(neq(&batch["url"], &health)?));
            count_per_minute(&clicks.key_by_field("user"))
        }
        "rows" => {
            count_per_minute(&clicks()?.filter(|click| click.url != "/health").key_by(|click| click.user))
        }
        "timers" => {
            let payments = env.sql::<Payment>("SELECT `user`, amount, `at` FROM events")?;
            payments.key_by(|payment| payment.user).process(DailyTotal).insert_into("totals")
        }
        other => bail!("there is no job `{other}`; choose `batches`, `rows` or `timers`"),
    }
}

fn count_per_minute(clicks: &KeyedStream<i64, Click>) -> Result<()> {
    let counts = clicks.window(Windows::tumbling(MINUTE)).count();
    counts
        .map(|count| (count.key, count.window_start.as_millis() / 60_000, count.value.cast_signed()))
        .insert_into("counts")
}
