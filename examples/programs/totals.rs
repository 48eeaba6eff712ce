//! Parameters and files: the running total of each account, from the CSV files in `-P input=DIRECTORY` to
//! `-P output=DIRECTORY`. With `-P watch=true` it is a stream that waits for more files.

use anyhow::Result;
use thalweg::stream::{Env, Row};

#[derive(Clone, Row)]
struct Payment {
    account: String,
    amount: i64,
}

pub fn build(env: &Env) -> Result<()> {
    let path = |name| env.parameter(name).map(|path: String| path.replace('\'', "''"));
    let (input, output) = (path("input")?, path("output")?);
    let mut watch = "";
    if env.optional_parameter("watch")?.unwrap_or(false) {
        watch = ", 'source.monitor-interval' = '100 ms'";
        env.set("execution.checkpointing.interval", "200 ms");
    }
    env.execute(format!(
        "CREATE TABLE payments (account STRING, amount BIGINT)
           WITH ('connector' = 'filesystem', 'format' = 'csv', 'path' = '{input}'{watch});
         CREATE TABLE totals (account STRING, amount BIGINT)
           WITH ('connector' = 'filesystem', 'format' = 'csv', 'path' = '{output}',
                 'sink.rolling-policy.rollover-interval' = '100 ms')"
    ))?;
    env.sql::<Payment>("SELECT * FROM payments")?
        .key_by(|payment| payment.account.clone())
        .reduce(|total, payment| Payment { amount: total.amount + payment.amount, ..total })
        .uid("totals")
        .insert_into("totals")
}
