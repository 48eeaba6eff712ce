//! Windows: the mean temperature of each sensor in each minute.

use std::time::Duration;

use anyhow::Result;
use thalweg::stream::{Aggregate, Env, Row, Timestamp, WatermarkStrategy, Windows};

#[derive(Row)]
struct Reading {
    sensor: String,
    degrees: f64,
    at: Timestamp,
}

#[derive(Clone)]
struct Mean;

impl Aggregate<Reading> for Mean {
    type Accumulator = (f64, u32);
    type Out = f64;

    fn add(&mut self, (sum, count): &mut (f64, u32), reading: &Reading) {
        (*sum, *count) = (*sum + reading.degrees, *count + 1);
    }

    fn merge(&mut self, (sum, count): &mut (f64, u32), other: (f64, u32)) {
        (*sum, *count) = (*sum + other.0, *count + other.1);
    }

    fn result(&mut self, (sum, count): &(f64, u32)) -> f64 {
        sum / f64::from(*count)
    }
}

pub fn build(env: &Env) -> Result<()> {
    let readings = [("attic", 20.0, 5), ("cellar", 9.0, 30), ("attic", 23.0, 20), ("attic", 25.0, 70)];
    let readings = readings.map(|(sensor, degrees, second)| Reading {
        sensor: sensor.to_owned(),
        degrees,
        at: Timestamp::from_millis(second * 1_000),
    });
    env.from_rows(readings)?
        .assign_watermarks(WatermarkStrategy::bounded_out_of_orderness(Duration::from_secs(15)), |reading| {
            reading.at
        })
        .key_by(|reading| reading.sensor.clone())
        .window(Windows::tumbling(Duration::from_secs(60)))
        .aggregate(Mean)
        .print()
}
