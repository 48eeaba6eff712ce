//! Rust functions in a program's SQL.

use std::sync::{Arc, Mutex, mpsc};

use ::thalweg::{
    stream::{Aggregate, Env, Row},
    testing::TestRun,
};
use anyhow::{Result, ensure};

use super::{event, sorted};

#[derive(Row)]
struct Part {
    place: i64,
    letter: String,
}

/// Sums up the products of its two arguments.
#[derive(Clone)]
struct Weighted;

impl Aggregate<(i64, Option<i64>)> for Weighted {
    type Accumulator = Vec<i64>;
    type Out = i64;

    fn add(&mut self, products: &mut Vec<i64>, (amount, weight): &(i64, Option<i64>)) {
        products.push(amount * weight.unwrap_or(100));
    }

    fn merge(&mut self, products: &mut Vec<i64>, other: Vec<i64>) {
        products.extend(other);
    }

    fn result(&mut self, products: &Vec<i64>) -> i64 {
        products.iter().sum()
    }
}

fn run(build: impl Fn(&Env) -> Result<()> + Send + Sync + 'static) -> TestRun {
    TestRun::new(build).input("events", [event("ab", 1, 0), event("b", 0, 1), event("ab", 3, 2)])
}

#[test]
fn sql_calls_scalar_table_and_aggregate_functions() {
    let build = |env: &Env| {
        env.create_function("label", |letter: String, place: i64| Ok(format!("{letter}{place}")));
        env.create_table_function("letters", |text: String| {
            Ok((0..).zip(text.chars()).map(|(place, letter)| Part { place, letter: letter.into() }).collect())
        });
        env.create_aggregate_function("weighted", Weighted);
        env.execute(
            "CREATE TEMPORARY VIEW parts AS SELECT * FROM events, LATERAL TABLE(letters(`key`));
             INSERT INTO results SELECT label(letter, place), weighted(amount + 1, NULLIF(place, 0))
             FROM TABLE(TUMBLE(TABLE parts, DESCRIPTOR(`at`), INTERVAL '1' SECOND))
             GROUP BY letter, place, window_start, window_end",
        )
    };
    for mode in ["BATCH", "STREAMING"] {
        let run = run(build).option("execution.runtime-mode", mode).output::<(String, i64)>("results");
        let rows = sorted(run.run().unwrap().rows::<(String, i64)>("results").unwrap());
        assert_eq!(rows, [("a0".to_owned(), 600), ("b0".to_owned(), 100), ("b1".to_owned(), 6)], "{mode}");
    }
}

#[test]
fn an_error_a_panic_a_null_and_a_hang_name_the_function_and_the_row() {
    // Ending the test lets the thread that hangs end too.
    let (_keep, never) = mpsc::channel::<()>();
    let never = Arc::new(Mutex::new(never));
    for (call, reason) in [
        ("checked(amount)", "(0): no amount"),
        ("inverse(amount)", "(0): it panicked at"),
        ("inverse(NULLIF(amount, 0))", "(NULL): the field `f0` is NULL"),
        ("hangs(amount)", "(0): it did not return within 1 s"),
    ] {
        let never = Arc::clone(&never);
        let run = run(move |env| {
            let never = Arc::clone(&never);
            env.create_function("checked", |amount: i64| {
                ensure!(amount > 0, "no amount");
                Ok(amount)
            });
            env.create_function("inverse", |amount: i64| Ok(1 / amount));
            env.create_function("hangs", move |amount: i64| {
                Ok(i64::from(amount == 0 && never.lock().unwrap().recv().is_ok()))
            });
            env.execute(format!("INSERT INTO results SELECT {call} FROM events"))
        });
        let error = run.option("user-code.timeout", "1 s").output::<i64>("results").run().err().expect(call);
        let (error, name) = (format!("{error:#}"), call.split('(').next().unwrap());
        assert!(error.contains(&format!("{name}` failed for the arguments {reason}")), "{error}");
    }
}
