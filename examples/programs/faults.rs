//! Code that goes wrong at the third row, in the way that `-P fault=panic|loop|leak|print` names.

use std::{hint::black_box, thread, time::Duration};

use anyhow::Result;
use thalweg::stream::Env;

pub fn build(env: &Env) -> Result<()> {
    let fault: String = env.parameter("fault")?;
    let numbers = env.from_rows([1_i64, 2, 3])?.map(move |number| {
        match fault.as_str() {
            _ if number != 3 => {}
            "loop" => while black_box(true) {},
            // Bounded, in case the program runs without a limit.
            "leak" => (0..2_000).for_each(|_| {
                black_box(vec![1_u8; 1 << 20].leak());
                thread::park_timeout(Duration::from_millis(1));
            }),
            #[expect(clippy::print_stdout, reason = "this is the fault")]
            "print" => (0..200_000).for_each(|line| println!("line {line} of much output")),
            _ => panic!("this is wrong"),
        }
        number
    });
    numbers.name("faulty").print()
}
