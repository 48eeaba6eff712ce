//! Plans scans of `jdbc` tables. Planning connects to the database, to check the columns, to estimate the row
//! count and to find the ends of a column that is split. A split's descriptor is its SQL condition,
//! followed by those of the ranges that share its snapshot, or by the `AS OF` clause of all splits.
//!
//! Only `scan.partition.num` splits a scan among tasks, because no process outlives them all to hold a
//! snapshot that they could share.

use std::fmt;

use arrow::datatypes::{DataType, Schema, SchemaRef};
use async_trait::async_trait;
use thalweg_connector_core::{
    Environment,
    error::{Error, Result},
    guarantees::LossPolicy,
};
use thalweg_database::{
    predicate::Predicate,
    table::{ScanPlan, ScanPlanner, ScanRequest},
};
use thalweg_graph::source::Split;

use crate::{
    driver::Connection,
    filter, last_value,
    options::{JdbcOptions, Partitions, refuse_batch_options},
    quantiles,
    relation::Relation,
    schema::Column,
};

/// Separates the conditions in a split's descriptor.
pub const SEPARATOR: &str = "\0";

/// Plans the scans of one table.
pub struct JdbcPlanner {
    /// The table's options, with secrets that may be encrypted.
    pub options: JdbcOptions,
    pub env: Environment,
}

impl fmt::Debug for JdbcPlanner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("JdbcPlanner").field(&self.options.table).finish()
    }
}

#[async_trait]
impl ScanPlanner for JdbcPlanner {
    fn is_exact(&self, filter: &Predicate, schema: &SchemaRef) -> bool {
        self.options.pushes_filters && filter::is_exact(filter, schema, self.options.database.dialect)
    }

    fn rebalanced_partitions(&self, split: &Split) -> usize {
        String::from_utf8_lossy(&split.descriptor).matches(SEPARATOR).count()
    }

    async fn plan(&self, request: ScanRequest<'_>) -> Result<ScanPlan> {
        if request.is_streaming {
            refuse_batch_options(request.table)?;
        }
        let options = JdbcOptions::revealed(&self.env, request.table)?;
        let (connection, relation) = Relation::open(&options, "read table").await?;
        relation.readable(&*relation.fetched(request.columns, &options)?)?;
        // A column that only an exact filter names is not among those to read.
        for name in filter::columns(request.filter, request.schema) {
            relation.column(name)?;
        }
        let filter = filter::condition(request.filter, request.schema, &relation, request.is_streaming);
        let filter = filter.filter(|_| options.pushes_filters);
        let newer = last_value::condition(&self.env, &request, &relation).await?;
        let filter = filter.into_iter().chain(newer).reduce(|left, right| format!("{left} AND {right}"));
        let mut splits = match &options.partitions {
            Some(partitions) if partitions.count > 1 || partitions.bounds.is_some() => {
                partitioned(&*connection, &options, &relation, partitions, &request, filter.as_deref())
                    .await?
            }
            _ => vec![split(options.table.clone(), String::new())],
        };
        if splits.len() > 1
            && !request.is_streaming
            && options.subquery.is_none()
            && let Some(version) = current_version(&*connection, &relation).await
        {
            for split in &mut splits {
                split.descriptor =
                    [&split.descriptor[..], SEPARATOR.as_bytes(), version.as_bytes()].concat().into();
            }
        } else if splits.len() > 1 {
            LossPolicy::of(request.table).possible(
                "each split sees its own snapshot, so rows that change during the scan may be missed or repeated; \
                 to read one snapshot, set `scan.partition.num` to 1",
            );
        }
        let filter = filter.unwrap_or_default().into();
        Ok(ScanPlan { splits, filter, rows: relation.table.estimated_rows.map(|rows| rows as usize) })
    }
}

/// Divides a scan as the `scan.partition.*` options say.
async fn partitioned(
    connection: &dyn Connection,
    options: &JdbcOptions,
    relation: &Relation,
    partitions: &Partitions,
    request: &ScanRequest<'_>,
    filter: Option<&str>,
) -> Result<Vec<Split>> {
    let table = &options.table;
    let (column, bound_text) =
        split_column(relation, options.sqoop.is_none().then_some(&**request.schema), partitions)?;
    let name = relation.dialect.quote(&column.name);
    let shares_snapshot = relation.dialect.shares_snapshots() && !request.is_streaming;
    let count = if shares_snapshot {
        partitions.count.min(request.parallelism.max(1) as u64)
    } else {
        partitions.count
    };
    let ranges = match (partitions.bounds, bound_text) {
        (Some(bounds), _) if shares_snapshot => covering(table, &name, bounds, count),
        (Some(bounds), _) => {
            let is_integer = column.inferred.as_ref().is_some_and(|inferred| {
                inferred.is_integer() || matches!(inferred, DataType::Decimal128(_, 0))
            });
            within(table, &name, is_integer, bounds, count)
        }
        // A restored job would find other ends, and apply its positions to other rows.
        (None, _) if request.is_streaming || count == 1 => vec![split(table.clone(), String::new())],
        (None, None) => {
            let ends = ends(connection, options, relation, &name).await?;
            covering(table, &name, ends, count)
        }
        (None, Some(text)) => {
            let found = quantiles::ranges(connection, relation, column, &text, filter, count).await;
            let numbered = found.map_err(options.failed("split table"))?.into_iter().zip(1u64..);
            numbered.map(|(range, number)| split(format!("{table}[{number} of {count}]"), range)).collect()
        }
    };
    if options.subquery.is_some() && ranges.len() > 1 {
        options.loss.possible(
            "each range runs `scan.query` again, so rows are missed or repeated if its result varies, as with \
             LIMIT or a random value; to run it once, set `scan.partition.num` to 1",
        );
    }
    if !shares_snapshot {
        return Ok(ranges);
    }
    let bounded = partitions.bounds.map(|(lower, upper)| format!("{name} BETWEEN {lower} AND {upper}"));
    Ok(vec![in_one_snapshot(table, bounded.unwrap_or_default(), &ranges)])
}

/// Returns the clause by which any connection reads the table as it is now, if the server lets the user do so.
async fn current_version(connection: &dyn Connection, relation: &Relation) -> Option<String> {
    for query in relation.dialect.find_change_number() {
        let Ok(rows) = connection.query(query).await else { continue };
        let number: u64 = rows.concat().pop().flatten()?.parse().ok()?;
        let clause = format!(" AS OF SCN {number}");
        // It fails without the privilege `FLASHBACK`, and right after DDL on the table.
        let trial = format!("SELECT 1 FROM {}{clause} FETCH FIRST 1 ROWS ONLY", relation.table.sql);
        return connection.query(&trial).await.is_ok().then_some(clause);
    }
    None
}

/// Returns the column whose ranges are the splits, with its `Dialect::bound_text` unless it is numeric.
fn split_column<'a>(
    relation: &'a Relation,
    schema: Option<&Schema>,
    partitions: &Partitions,
) -> Result<(&'a Column, Option<String>)> {
    let Some(name) = partitions.column.as_ref().or(relation.table.primary_key.first()) else {
        return Err(Error::InvalidOption(format!(
            "{} has no primary key to split by: set `scan.partition.column`",
            relation.described()
        )));
    };
    let column = relation.column(name)?;
    let declared = schema.and_then(|schema| schema.field_with_name(name).ok()).map(|field| field.data_type());
    if declared.or(column.inferred.as_ref()).is_some_and(DataType::is_numeric) {
        return Ok((column, None));
    }
    let why = match relation.dialect.bound_text(column) {
        Some(text) if partitions.bounds.is_none() => return Ok((column, Some(text))),
        Some(_) => "which is not a numeric column, within bounds: use WHERE instead of the bounds",
        None => {
            "whose type has no ranges: name a number, a short string or a time in `scan.partition.column`"
        }
    };
    Err(Error::InvalidOption(format!("{} cannot be split by `{name}`, {why}", relation.described())))
}

/// Returns about the least and the greatest value of a column.
async fn ends(
    connection: &dyn Connection,
    options: &JdbcOptions,
    relation: &Relation,
    column: &str,
) -> Result<(i64, i64)> {
    let query = format!("SELECT MIN({column}), MAX({column}) FROM {}", relation.table.sql);
    let found = connection.query(&query).await.map_err(options.failed("read table"))?.concat();
    let end = |position: usize| {
        let text = found.get(position)?.as_deref()?;
        text.parse().ok().or_else(|| text.parse::<f64>().ok().map(|value| value as i64))
    };
    Ok(end(0).zip(end(1)).filter(|(least, greatest)| least <= greatest).unwrap_or_default())
}

/// Splits the rows within `bounds`. Checkpoints count the rows of a split under its name, so neither a name nor
/// its condition may change. The fractions between two ranges are therefore a split of their own.
fn within(table: &str, column: &str, is_integer: bool, bounds: (i64, i64), count: u64) -> Vec<Split> {
    let ranges = ranges(bounds, count);
    let of_range = |(first, last): &(i64, i64)| {
        split(format!("{table}[{first}..{last}]"), format!("{column} BETWEEN {first} AND {last}"))
    };
    let before = |(first, _): &(i64, i64)| {
        let last = first - 1;
        split(format!("{table}({last}..{first})"), format!("{column} > {last} AND {column} < {first}"))
    };
    let gaps = ranges.iter().skip(1).filter(|_| !is_integer).map(before);
    ranges.iter().map(of_range).chain(gaps).collect()
}

/// Splits all rows, also those with NULL and those that lie beyond `ends` by the time that they are read.
fn covering(table: &str, column: &str, ends: (i64, i64), count: u64) -> Vec<Split> {
    let ranges = ranges(ends, count);
    let of_range = |(position, (first, last)): (usize, &(i64, i64))| {
        let condition = match (position == 0, position + 1 == ranges.len()) {
            (true, true) => String::new(),
            (true, false) => format!("({column} < {} OR {column} IS NULL)", last + 1),
            (false, false) => format!("{column} >= {first} AND {column} < {}", last + 1),
            (false, true) => format!("{column} >= {first}"),
        };
        split(format!("{table}[{} of {count}]", position + 1), condition)
    };
    ranges.iter().enumerate().map(of_range).collect()
}

/// Joins ranges into one split. A snapshot ends with its transaction, so it could not serve tasks that start
/// later or are retried.
fn in_one_snapshot(table: &str, mut condition: String, ranges: &[Split]) -> Split {
    for range in ranges {
        condition.push_str(SEPARATOR);
        condition.push_str(&String::from_utf8_lossy(&range.descriptor));
    }
    split(table.to_owned(), condition)
}

/// Returns the inclusive bounds of each range. There are never more ranges than values.
fn ranges((lower, upper): (i64, i64), count: u64) -> Vec<(i64, i64)> {
    let values = i128::from(upper) - i128::from(lower) + 1;
    let count = i128::from(count).min(values);
    let begin = |range: i128| i128::from(lower) + values * range / count;
    // The casts are lossless, because both values lie between the `i64` bounds.
    (0..count).map(|range| (begin(range) as i64, (begin(range + 1) - 1) as i64)).collect()
}

fn split(display: String, condition: String) -> Split {
    Split { display, descriptor: condition.into(), size_bytes: 1, hosts: Vec::new() }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(splits: &[Split]) -> Vec<String> {
        let shown =
            |split: &Split| format!("{}: {}", split.display, String::from_utf8_lossy(&split.descriptor));
        splits.iter().map(shown).collect()
    }

    #[test]
    fn ranges_cover_all_values_once() {
        assert_eq!(ranges((1, 10), 3), [(1, 3), (4, 6), (7, 10)]);
        assert_eq!(ranges((-1, 0), 5), [(-1, -1), (0, 0)]);
        assert_eq!(ranges((i64::MIN, i64::MAX), 2), [(i64::MIN, -1), (0, i64::MAX)]);
    }

    #[test]
    fn splits_leave_no_gaps_and_keep_their_names() {
        let bounded = shown(&within("t", "n", false, (1, 10), 2));
        assert_eq!(
            bounded,
            ["t[1..5]: n BETWEEN 1 AND 5", "t[6..10]: n BETWEEN 6 AND 10", "t(5..6): n > 5 AND n < 6"]
        );
        assert_eq!(within("t", "n", true, (1, 10), 2).len(), 2);
        let all = shown(&covering("t", "n", (1, 9), 3));
        assert_eq!(
            all,
            ["t[1 of 3]: (n < 4 OR n IS NULL)", "t[2 of 3]: n >= 4 AND n < 7", "t[3 of 3]: n >= 7"]
        );
        assert_eq!(shown(&covering("t", "n", (0, 0), 3)), ["t[1 of 3]: "]);
    }
}
