//! Inserts, upserts and deletes rows, with one execution for an array of binds.

use arrow::array::RecordBatch;
use oracledb::ToDbValue;

use super::{character_set, encode::Binds, error::permanent, statements, thread::Session};
use crate::{
    driver::DriverResult,
    schema::{Mapped, Target},
};

/// The rows of one request.
const ARRAY_ROWS_MAX: usize = 10_000;

/// Inserts rows, and returns about their size.
pub fn insert(session: &mut Session, target: &Target, rows: &RecordBatch) -> DriverResult<u64> {
    let columns = checked_binds(session, target, rows)?;
    execute(session, &statements::insert(target), columns.iter(), 0..rows.num_rows())?;
    Ok(size(&columns, rows))
}

/// Upserts rows, and returns about their size.
pub fn upsert(session: &mut Session, target: &Target, rows: &RecordBatch) -> DriverResult<u64> {
    let columns = checked_binds(session, target, rows)?;
    let is_long = |row: &usize| target.value_columns().any(|(at, _)| columns[at].is_long(*row));
    let (long, short): (Vec<usize>, _) = (0..rows.num_rows()).partition(is_long);
    execute(session, &statements::upsert(target), columns.iter(), short)?;
    // The query within a `MERGE` cannot select a long bind: ORA-01461.
    let for_update = || target.value_columns().map(|(at, _)| at).chain(target.key.iter().copied());
    for row in long {
        if execute(session, &statements::update(target), for_update().map(|at| &columns[at]), [row])? == 0 {
            execute(session, &statements::insert(target), columns.iter(), [row])?;
        }
    }
    Ok(size(&columns, rows))
}

/// Deletes the rows of `keys`, and returns about the keys' size.
pub fn delete(session: &mut Session, target: &Target, keys: &RecordBatch) -> DriverResult<u64> {
    let columns = binds(session, target.key_columns(), keys)?;
    execute(session, &statements::delete(target), columns.iter(), 0..keys.num_rows())?;
    Ok(size(&columns, keys))
}

fn binds<'a, 'b>(
    session: &mut Session,
    columns: impl Iterator<Item = &'b Mapped>,
    rows: &'a RecordBatch,
) -> DriverResult<Vec<Binds<'a>>> {
    let convert = |(mapped, array)| {
        let binds = Binds::of(mapped, array)?;
        character_set::check(session, mapped, &binds).map(|()| binds)
    };
    columns.zip(rows.columns()).map(convert).collect()
}

/// An empty key would match no row, so each upsert would add one. In a `NOT NULL` column, the server would
/// complain of a NULL that the query never had.
fn checked_binds<'a>(
    session: &mut Session,
    target: &Target,
    rows: &'a RecordBatch,
) -> DriverResult<Vec<Binds<'a>>> {
    let columns = binds(session, target.columns.iter(), rows)?;
    for (at, (mapped, values)) in target.columns.iter().zip(&columns).enumerate() {
        let needs_value = !mapped.column.is_nullable || target.key.contains(&at);
        if needs_value && (0..rows.num_rows()).any(|row| values.length(row) == Some(0)) {
            return Err(permanent(format!(
                "column `{}` is a key or NOT NULL, and has an empty value, which Oracle stores as NULL",
                mapped.field.name()
            )));
        }
    }
    Ok(columns)
}

/// Runs `sql` for each of the `rows`, and returns the number of rows that it has matched.
fn execute<'a>(
    session: &mut Session,
    sql: &str,
    columns: impl Iterator<Item = &'a Binds<'a>>,
    rows: impl IntoIterator<Item = usize>,
) -> DriverResult<u64> {
    let columns: Vec<&Binds<'_>> = columns.collect();
    let cells = rows.into_iter().flat_map(|row| columns.iter().map(move |column| column.get(row)));
    let cells: Vec<&dyn ToDbValue> = cells.collect();
    let rows: Vec<&[&dyn ToDbValue]> = cells.chunks(columns.len().max(1)).collect();
    rows.chunks(ARRAY_ROWS_MAX).map(|rows| session.execute(sql, rows)).sum()
}

/// The driver does not tell what it has sent. A number or a time counts as 8 bytes.
fn size(columns: &[Binds<'_>], rows: &RecordBatch) -> u64 {
    let cells =
        columns.iter().flat_map(|column| (0..rows.num_rows()).map(|row| column.length(row).unwrap_or(8)));
    cells.sum::<usize>() as u64
}
