//! A scalar, a table and an aggregate function in Rust, which the program's SQL calls.

use anyhow::Result;
use thalweg::stream::{Aggregate, Env};

#[derive(Clone)]
struct Longest;

impl Aggregate<String> for Longest {
    type Accumulator = String;
    type Out = String;

    fn add(&mut self, longest: &mut String, word: &String) {
        self.merge(longest, word.clone());
    }

    fn merge(&mut self, longest: &mut String, other: String) {
        if (other.len(), &other) > (longest.len(), longest) {
            *longest = other;
        }
    }

    fn result(&mut self, longest: &String) -> String {
        longest.clone()
    }
}

pub fn build(env: &Env) -> Result<()> {
    env.create_function("reversed", |text: String| Ok(text.chars().rev().collect::<String>()));
    env.create_table_function("words", |line: String| Ok(line.split(' ').map(str::to_owned).collect()));
    env.create_aggregate_function("longest", Longest);
    env.set("execution.runtime-mode", "BATCH");
    let query = "SELECT reversed(longest(word))
        FROM (VALUES ('to be or not'), ('that is the question')) AS t (line), LATERAL TABLE(words(line)) AS w (word)";
    env.sql::<String>(query)?.print()
}
