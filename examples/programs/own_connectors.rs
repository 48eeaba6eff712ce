//! A source and a sink of the program's own: counts in three splits, and prints the total.

use std::io::{self, Write as _};

use anyhow::Result;
use thalweg::stream::{Env, Sink, Source, SplitStatus};

/// Each split is named after a number, and has its multiples.
#[derive(Clone)]
struct Multiples {
    count: i64,
}

impl Source for Multiples {
    type Row = i64;
    type Position = i64;

    fn is_bounded(&self) -> bool {
        true
    }

    fn splits(&self) -> Result<Vec<String>> {
        Ok(["1", "10", "100"].map(str::to_owned).to_vec())
    }

    fn read(
        &mut self,
        split: &str,
        done: &mut i64,
        limit: usize,
        rows: &mut Vec<i64>,
    ) -> Result<SplitStatus> {
        let factor: i64 = split.parse()?;
        rows.extend((*done + 1..=self.count).take(limit).map(|number| number * factor));
        *done += rows.len() as i64;
        Ok(if *done < self.count { SplitStatus::More } else { SplitStatus::Finished })
    }
}

#[derive(Clone, Default)]
struct Latest(Option<i64>);

impl Sink<i64> for Latest {
    fn write(&mut self, total: i64) -> Result<()> {
        self.0 = Some(total);
        Ok(())
    }

    fn flush(&mut self) -> Result<()> {
        Ok(self.0.take().map_or(Ok(()), |total| writeln!(io::stdout(), "total: {total}"))?)
    }
}

pub fn build(env: &Env) -> Result<()> {
    let count = env.optional_parameter("count")?.unwrap_or(10_000);
    env.source(Multiples { count })
        .key_by(|_| ())
        .reduce(|total, number| total + number)
        .sink(Latest::default())
}
