//! Reports the users who have clicked three times.
//!
//! `cargo run -- run` runs the program in this process, and `cargo run -- --help` lists the other commands.

use anyhow::Result;
use thalweg::{
    large_buffers::LargeBuffers,
    stream::{Env, KeyedContext, KeyedProcess, Row},
};

/// Keeps a worker within its container's memory.
#[global_allocator]
static ALLOCATOR: LargeBuffers = LargeBuffers;

const TABLES: &str = "
    CREATE TABLE clicks (user_id BIGINT, url STRING) WITH (
      'connector' = 'datagen', 'number-of-rows' = '100', 'fields.user_id.min' = '1', 'fields.user_id.max' = '10');
    CREATE TABLE reports (user_id BIGINT, clicks BIGINT) WITH ('connector' = 'print');";

#[derive(Row)]
struct Click {
    user_id: i64,
    url: String,
}

#[derive(Debug, PartialEq, Row)]
struct Report {
    user_id: i64,
    clicks: i64,
}

#[derive(Clone)]
struct CountClicks {
    limit: i64,
}

impl KeyedProcess<i64, Click> for CountClicks {
    type Out = Report;
    /// The user's clicks so far. The state is in every checkpoint.
    type State = i64;

    fn process(
        &mut self,
        click: Click,
        clicks: &mut i64,
        context: &mut KeyedContext<i64, Report>,
    ) -> Result<()> {
        *clicks += 1;
        if *clicks == self.limit {
            context.emit(Report { user_id: click.user_id, clicks: *clicks });
        }
        Ok(())
    }
}

fn build(env: &Env) -> Result<()> {
    // `-P limit=5` sets it.
    let limit = env.optional_parameter("limit")?.unwrap_or(3);
    env.execute(TABLES)?;
    env.sql::<Click>("SELECT user_id, url FROM clicks")?
        .filter(|click| click.url != "/health")
        .key_by(|click| click.user_id)
        .process(CountClicks { limit })
        .uid("count-clicks")
        .insert_into("reports")
}

fn main() -> Result<()> {
    thalweg::program("alerts", build)
}

#[cfg(test)]
mod tests {
    use thalweg::testing::TestRun;

    use super::*;

    #[test]
    fn health_checks_are_no_clicks() -> Result<()> {
        let clicks = [(1, "/"), (2, "/"), (1, "/shop"), (2, "/health"), (1, "/cart"), (2, "/shop")];
        let clicks = clicks.map(|(user_id, url)| Click { user_id, url: url.to_owned() });
        let mut result = TestRun::new(build).input("clicks", clicks).output::<Report>("reports").run()?;
        assert_eq!(result.rows::<Report>("reports")?, [Report { user_id: 1, clicks: 3 }]);
        Ok(())
    }
}
