//! From a stream to SQL and back: counts words.

use anyhow::Result;
use thalweg::stream::{Env, Row};

#[derive(Row)]
struct Word {
    word: String,
}

pub fn build(env: &Env) -> Result<()> {
    let lines = env.from_rows(["to be or not".to_owned(), "to be".to_owned()])?;
    let words =
        lines.flat_map(|line| line.split(' ').map(|word| Word { word: word.to_owned() }).collect::<Vec<_>>());
    words.create_view("words");
    let counts = env.changelog::<(String, i64)>("SELECT word, COUNT(*) FROM words GROUP BY word")?;
    counts.filter(|change| !change.is_retraction && change.row.1 > 1).map(|change| change.row).print()
}
