//! Finds out whether PostgreSQL has changed a table's rows while it gave the table new files.
//!
//! Neither the log nor the catalog shows the `USING` of an `ALTER TABLE`, or the `TRUNCATE` of a partition. So the
//! reader counts the rows that it emits and sums each column, and after a rewrite compares that with the server.

use std::collections::BTreeMap;

use arrow::{
    array::{ArrayRef, AsArray as _, RecordBatch},
    datatypes::{DataType, Decimal128Type, Int16Type, Int32Type, Int64Type},
};
use md5::{Digest as _, Md5};
use serde::{Deserialize, Serialize};

use crate::{
    driver::change_log::{CapturedTable, ROW_COUNT, RowChange, TRUNCATED, converted},
    schema::Mapped,
};

/// Numbers are summed at the largest scale, so that a sum outlasts a wider type.
const SCALE: i8 = 38;

/// The wrapping sums of a table's emitted rows. Checkpoints store them.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ColumnChecksums {
    /// By the name in the database. A column has none unless all its values were emitted.
    sums: BTreeMap<String, i128>,
    /// The rewritten columns that have yet to be compared.
    pub unverified: Vec<String>,
}

impl ColumnChecksums {
    /// Takes the columns of a new plan. `is_new` says whether no value of a column has been emitted.
    pub fn update(&mut self, table: &CapturedTable, is_new: impl Fn(&String) -> bool) {
        let summed = emitted_columns(table).iter().filter(|mapped| sum_sql(mapped).is_some());
        let with_sum = |name: &String| {
            let sum = self.sums.get(name).copied().or(is_new(name).then_some(0))?;
            Some((name.clone(), sum))
        };
        let names = summed.map(|mapped| mapped.column.name.clone()).chain([ROW_COUNT.to_owned()]);
        self.sums = names.filter(|_| !table.is_upsert).filter_map(|name| with_sum(&name)).collect();
    }

    pub fn has_sum(&self, column: &str) -> bool {
        self.sums.contains_key(column)
    }

    /// Adds the changes that count.
    pub fn add(
        &mut self,
        table: &CapturedTable,
        rows: &RecordBatch,
        changes: &[RowChange],
        counts: impl Fn(&RowChange) -> bool,
    ) {
        let weight =
            |change: &RowChange| i8::from(counts(change)) * if change.kind.adds_row() { 1 } else { -1 };
        let weights = Vec::from_iter(changes.iter().map(weight));
        if let Some(count) = self.sums.get_mut(ROW_COUNT) {
            *count += weights.iter().copied().map(i128::from).sum::<i128>();
        }
        for (mapped, values) in emitted_columns(table).iter().zip(rows.columns()) {
            if let Some(sum) = self.sums.get_mut(&mapped.column.name) {
                *sum = sum.wrapping_add(sum_of(values, &weights));
            }
        }
    }
}

/// The server's sums of a table's unverified columns, kept in step with the log.
pub struct ServerChecksums {
    checksums: ColumnChecksums,
    /// The first transaction that had not begun when the server summed.
    next_transaction: u32,
    running: Vec<u32>,
}

impl ServerChecksums {
    /// Returns the query for [`parse`](Self::parse).
    pub fn query(table: &CapturedTable, columns: &[String]) -> String {
        let sum = |name: &String| {
            let mapped = emitted_columns(table).iter().find(|mapped| mapped.column.name == *name);
            let other = if name == ROW_COUNT { "count(*)" } else { "sum(0)" };
            mapped.and_then(sum_sql).unwrap_or_else(|| other.to_owned())
        };
        let sums = Vec::from_iter(columns.iter().map(sum)).join(", ");
        format!("SELECT txid_current_snapshot(), {sums} FROM {}", table.select.table.sql)
    }

    pub fn parse(row: Vec<Option<String>>, columns: &[String]) -> Self {
        let mut texts = row.into_iter().map(Option::unwrap_or_default);
        // `xmin:xmax:running,..`, with an epoch in the high bits that the log lacks.
        let snapshot = texts.next().unwrap_or_default();
        let mut ids =
            snapshot.split([':', ',']).skip(1).filter_map(|id| Some(id.parse::<u64>().ok()? as u32));
        let sums = columns.iter().cloned().zip(texts.map(|text| wrapping_number(&text))).collect();
        Self {
            checksums: ColumnChecksums { sums, unverified: Vec::new() },
            next_transaction: ids.next().unwrap_or_default(),
            running: ids.collect(),
        }
    }

    /// Adds the changes that the server's query has not seen.
    pub fn add(&mut self, table: &CapturedTable, rows: &RecordBatch, changes: &[RowChange]) {
        self.checksums.add(table, rows, changes, |change| {
            change.transaction.wrapping_sub(self.next_transaction).cast_signed() >= 0
                || self.running.contains(&change.transaction)
        });
    }

    /// Says why the emitted rows differ, if they do. The log must have been read past all transactions that the
    /// query has seen.
    pub fn difference(&self, emitted: &ColumnChecksums) -> Option<String> {
        let mut sums = self.checksums.sums.iter();
        let (name, _) = sums.find(|(name, sum)| emitted.sums.get(*name).is_some_and(|own| own != *sum))?;
        Some(if name == ROW_COUNT { TRUNCATED.to_owned() } else { converted(name) })
    }
}

fn emitted_columns(table: &CapturedTable) -> &[Mapped] {
    &table.select.columns[..table.select.columns.len() - table.key_columns]
}

/// Returns the aggregate that equals [`sum_of`], if the column's type has a checksum.
fn sum_sql(Mapped { field, sql, .. }: &Mapped) -> Option<String> {
    match field.data_type() {
        DataType::Int16 | DataType::Int32 | DataType::Int64 | DataType::Decimal128(..) => {
            Some(format!("round(sum(({sql})::numeric) * 1e{SCALE})"))
        }
        DataType::Utf8View => {
            Some(format!("sum(('x' || right(md5(convert_to(({sql})::text, 'UTF8')), 16))::bit(64)::bigint)"))
        }
        _ => None,
    }
}

fn sum_of(values: &ArrayRef, weights: &[i8]) -> i128 {
    let scaled = |sum: i128, scale: i8| sum.wrapping_mul(10i128.wrapping_pow(SCALE.abs_diff(scale).into()));
    // MD5 is the only documented hash that all versions of the server have.
    let of_text = |text: &str| u128::from_be_bytes(Md5::digest(text).into()) as i64;
    match values.data_type() {
        DataType::Int16 => scaled(weighted(values.as_primitive::<Int16Type>().iter(), weights), 0),
        DataType::Int32 => scaled(weighted(values.as_primitive::<Int32Type>().iter(), weights), 0),
        DataType::Int64 => scaled(weighted(values.as_primitive::<Int64Type>().iter(), weights), 0),
        DataType::Decimal128(_, scale) => {
            scaled(weighted(values.as_primitive::<Decimal128Type>().iter(), weights), *scale)
        }
        DataType::Utf8View => weighted(values.as_string_view().iter().map(|text| text.map(of_text)), weights),
        _ => 0,
    }
}

fn weighted<T: Into<i128>>(values: impl Iterator<Item = Option<T>>, weights: &[i8]) -> i128 {
    let terms = values.zip(weights).map(|(value, weight)| value.map_or(0, T::into) * i128::from(*weight));
    terms.fold(0, i128::wrapping_add)
}

fn wrapping_number(text: &str) -> i128 {
    let digits = text.chars().filter_map(|digit| digit.to_digit(10));
    let number = digits.fold(0i128, |number, digit| number.wrapping_mul(10).wrapping_add(digit.into()));
    if text.starts_with('-') { number.wrapping_neg() } else { number }
}
