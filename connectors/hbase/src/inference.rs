//! Infers a table's columns from its first rows.
//!
//! HBase stores no types, and four bytes may be an INT, a FLOAT or a DATE. So a column is STRING if all its
//! sampled values are text, and otherwise BYTES.

use std::collections::BTreeMap;

use arrow::datatypes::{DataType, Field, Schema};
use thalweg_connector_core::error::{Error, Result};
use thalweg_hbase_client::{KeyRange, Scanner, Selection, cell::Cells};

use crate::table::{Table, shown};

pub const KEY: &str = "rowkey";

const SAMPLED_ROWS: usize = 1_000;
const SAMPLED_BYTES: usize = 16 << 20;
/// A table with more qualifiers has data in their names.
const QUALIFIERS_MAX: usize = 1_000;

pub async fn schema(table: &Table) -> Result<Schema> {
    let failed = |error| table.failed("read", &error);
    let mut scanner =
        Scanner::new(table.client.clone(), &Selection::default(), &[KeyRange::default()], SAMPLED_ROWS);
    // Whether all values are text, by family and qualifier.
    let mut columns = BTreeMap::<(Vec<u8>, Vec<u8>), bool>::new();
    let (mut key_is_text, mut last_row, mut rows, mut bytes) = (true, Vec::new(), 0, 0);
    while rows < SAMPLED_ROWS
        && bytes < SAMPLED_BYTES
        && let Some(blocks) = scanner.next().await.map_err(failed)?
    {
        for cell in blocks.iter().flat_map(|block| Cells(block)) {
            let cell = cell.map_err(failed)?;
            if last_row != cell.row {
                (last_row, rows) = (cell.row.to_vec(), rows + 1);
                key_is_text &= is_text(cell.row);
            }
            *columns.entry((cell.family.to_vec(), cell.qualifier.to_vec())).or_insert(true) &=
                is_text(cell.value);
        }
        bytes += blocks.iter().map(|block| block.len()).sum::<usize>();
    }
    if rows >= SAMPLED_ROWS || bytes >= SAMPLED_BYTES {
        thalweg_plan::guarantees::warn(&format!(
            "the columns of HBase table `{}` come from its first {rows} rows; declare them if later rows have \
             other qualifiers",
            table.name
        ));
    }
    let mut families = BTreeMap::<String, Vec<Field>>::new();
    for ((family, qualifier), values_are_text) in columns {
        if qualifier.is_empty() || !is_text(&qualifier) {
            let (table, column) = (&table.name, format!("{}:{}", shown(&family), shown(&qualifier)));
            tracing::warn!(table, column, "a qualifier that is no text is left out of the columns");
            continue;
        }
        let field = Field::new(String::from_utf8_lossy(&qualifier), data_type(values_are_text), true);
        families.entry(String::from_utf8_lossy(&family).into_owned()).or_default().push(field);
    }
    let count: usize = families.values().map(Vec::len).sum();
    if count == 0 || count > QUALIFIERS_MAX || families.contains_key(KEY) {
        let found = match count {
            0 => "it has no cells".to_owned(),
            1..=QUALIFIERS_MAX => format!("it has a family `{KEY}`"),
            _ => format!("it has {count} qualifiers"),
        };
        let name = &table.name;
        return Err(Error::Invalid(format!(
            "cannot infer the columns of HBase table `{name}`: {found}; declare them"
        )));
    }
    let families = families.into_iter().map(|(name, fields)| Field::new_struct(name, fields, true));
    Ok(Schema::new(Vec::from_iter(
        [Field::new(KEY, data_type(key_is_text), false)].into_iter().chain(families),
    )))
}

/// Numbers are often valid UTF-8 too, but nearly always have a control character.
fn is_text(bytes: &[u8]) -> bool {
    str::from_utf8(bytes)
        .is_ok_and(|text| text.chars().all(|next| !next.is_control() || "\t\n\r".contains(next)))
}

fn data_type(is_text: bool) -> DataType {
    if is_text { DataType::Utf8View } else { DataType::Binary }
}
