//! Loads the TPC-H queries and reference answers from `integration/tpch`. An independent engine computed the
//! answers.

use std::fs;

use anyhow::{Context as _, Result};

use crate::{cache, checkout, comparison::Rows};

pub const TABLES: [&str; 8] =
    ["customer", "lineitem", "nation", "orders", "part", "partsupp", "region", "supplier"];

pub const QUERIES: std::ops::RangeInclusive<u32> = 1..=22;

/// The scale factors that have reference answers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Scale {
    /// Scale factor 0.01: 60 thousand line items, 3 MB of Parquet.
    Hundredth,
    Tenth,
    /// Scale factor 1: 6 million line items, 240 MB of Parquet.
    One,
    /// Its answers are in the cache, where `make bench-cluster` puts them.
    Ten,
}

impl Scale {
    /// Returns the scale factor as written in directory names, such as `0.01`.
    pub fn as_str(self) -> &'static str {
        match self {
            Scale::Hundredth => "0.01",
            Scale::Tenth => "0.1",
            Scale::One => "1",
            Scale::Ten => "10",
        }
    }

    /// Returns the scale factor as a number.
    pub fn factor(self) -> f64 {
        match self {
            Scale::Hundredth => 0.01,
            Scale::Tenth => 0.1,
            Scale::One => 1.0,
            Scale::Ten => 10.0,
        }
    }

    /// Parses `0.01`, `0.1`, `1` or `10`.
    pub fn parse(text: &str) -> Option<Self> {
        [Scale::Hundredth, Scale::Tenth, Scale::One, Scale::Ten]
            .into_iter()
            .find(|scale| scale.as_str() == text)
    }
}

/// Returns the SQL of a query, without the trailing semicolon.
pub fn query(number: u32, scale: Scale) -> Result<String> {
    let text = read(&format!("queries/q{number}.sql"))?;
    // The specification makes this constant depend on the scale factor.
    let fraction = match scale {
        Scale::Hundredth => "0.01",
        Scale::Tenth => "0.001",
        Scale::One => "0.0001",
        Scale::Ten => "0.00001",
    };
    Ok(text.replace("{Q11FRAC}", fraction).trim().trim_end_matches(';').to_owned())
}

/// Loads the reference answer of a query.
pub fn answer(number: u32, scale: Scale) -> Result<Rows> {
    if scale == Scale::Ten {
        let path = cache::folder().join(format!("tpch/answers-sf10/q{number}.csv"));
        let missing = || format!("cannot read `{}`; `make bench-cluster` writes it", path.display());
        return Rows::from_csv(&fs::read_to_string(&path).with_context(missing)?);
    }
    let file = format!("answers/sf{}/q{number}.csv", scale.as_str());
    Rows::from_csv(&read(&file)?).with_context(|| file)
}

/// Returns the column names in a query's last `order by` clause.
pub fn order_by(query: &str) -> Vec<String> {
    let Some((_, tail)) = query.rsplit_once("order by ") else { return Vec::new() };
    let keys = tail.split_once(" limit ").map_or(tail, |(keys, _)| keys);
    keys.split(',').filter_map(|key| key.split_whitespace().next()).map(str::to_owned).collect()
}

/// Returns `CREATE TABLE` statements for the Parquet files in `folder`, which is a path or URL. The columns
/// are inferred from the files.
pub fn create_tables(folder: &str) -> Vec<String> {
    let create = |table: &&str| {
        format!(
            "CREATE TABLE {table} WITH ('connector' = 'filesystem', 'path' = '{folder}/{table}.parquet', 'format' = 'parquet')"
        )
    };
    TABLES.iter().map(create).collect()
}

fn read(file: &str) -> Result<String> {
    let path = checkout::integration("tpch").join(file);
    fs::read_to_string(&path).with_context(|| path.display().to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_query_has_an_answer_whose_columns_contain_the_order() {
        for scale in [Scale::Hundredth, Scale::Tenth, Scale::One] {
            for number in QUERIES {
                let rows = answer(number, scale).unwrap();
                let query = query(number, scale).unwrap();
                assert!(!query.contains('{'), "{query}");
                for column in order_by(&query) {
                    assert!(
                        rows.columns.contains(&column),
                        "q{number}: {column} is not in {:?}",
                        rows.columns
                    );
                }
            }
        }
    }
}
