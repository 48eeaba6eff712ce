//! Decodes the changed rows of one table, and reads its key for the chunks of a snapshot.

use std::sync::Arc;

use arrow::{
    array::{ArrayRef, AsArray as _, RecordBatch, RecordBatchOptions, StringArray},
    compute::cast,
    datatypes::{DataType, Field, TimeUnit, TimestampMicrosecondType},
    error::ArrowError,
};
use chrono::{DateTime, NaiveDateTime, Timelike as _};
use mysql_async::{Value, binlog::events::TableMapEvent, consts::ColumnType};
use mysql_common::io::ParseBuf;
use thalweg_plan::{functions::zone::Zone, sql_type::SqlType};

use super::{
    client::Client,
    decode::{Decoder, Unreadable, decoder},
    describe,
    error::permanent,
    literal::{quoted, string},
    logged_statement::{StatedTypes, position},
    logged_values::{self, ValueConverter, fraction, has_text},
    stated_type,
    types::{Type, from_micros, keeps_values},
    url::Url,
};
use crate::{
    dialect::number_literal,
    driver::{
        DriverResult, Select,
        change_log::{CapturedTable, ColumnDefinition, KeyText, TableDefinition},
    },
    schema::{Column, Mapped, Table, TableName},
};

/// A captured table, with the rows that were decoded and not taken yet.
pub struct BinlogTable {
    pub id: String,
    pub name: TableName,
    pub select: Select,
    pub definition: TableDefinition,
    pub key: Vec<Column>,
    /// The position in `select` and the declared type of each `TIMESTAMP` that is read as a local time.
    local_times: Vec<(usize, DataType)>,
    zone: Zone,
    /// `None` until the first rows, and after `ALTER TABLE`.
    pub layout: Option<RowLayout>,
    decoders: Vec<Box<dyn Decoder>>,
    rows: usize,
}

/// The columns of a table's rows in the log.
pub struct RowLayout {
    /// The body of the event that has described them.
    event: Vec<u8>,
    columns: Vec<LoggedColumn>,
    /// The columns of `select` that were added to the table later.
    missing: Vec<usize>,
}

struct LoggedColumn {
    kind: ColumnType,
    metadata: Vec<u8>,
    /// The columns of `select` that read it.
    readers: Vec<(usize, ValueConverter)>,
}

pub fn columns_of(table: &Table) -> Vec<ColumnDefinition> {
    let definition = |column: &Column| ColumnDefinition {
        name: column.name.clone(),
        type_name: column.type_name.clone(),
        collation: column.collation.clone(),
        is_nullable: column.is_nullable,
        is_auto_increment: column.is_auto_increment,
    };
    table.columns.iter().map(definition).collect()
}

impl BinlogTable {
    pub async fn open(
        client: &mut Client,
        url: &Url,
        table: &mut CapturedTable,
        definition: TableDefinition,
    ) -> DriverResult<Self> {
        let mut local_times = Vec::new();
        for (position, mapped) in table.select.columns.iter_mut().enumerate() {
            let declared = mapped.field.data_type().clone();
            if matches!(Type::of(&mapped.column), Type::Timestamp(_))
                && !matches!(declared, DataType::Timestamp(_, Some(_)))
            {
                mapped.field = Arc::new(Field::clone(&mapped.field).with_data_type(instant()));
                local_times.push((position, declared));
            }
        }
        table.select.fit_schema();
        let key = Vec::from_iter(table.select.table.key_columns().cloned());
        if table.needs_snapshot {
            table.add_key(key.iter().map(key_copy).collect::<Option<_>>().unwrap_or_default());
        }
        let mut decoders = Vec::new();
        for mapped in &table.select.columns {
            // This refuses a type before the snapshot is read.
            let column = columns_of(&Table { columns: vec![mapped.column.clone()], ..Table::default() });
            ValueConverter::new(client, &column[0], mapped.field.data_type()).await?;
            let unsupported =
                || permanent(format!("the type of column `{}` is not supported", mapped.column.name));
            decoders
                .push(decoder(mapped, table.select.is_inferred, url.zero_dates, 0).ok_or_else(unsupported)?);
        }
        let zone = match table.zone {
            None if !local_times.is_empty() => server_zone(client).await?,
            zone => zone.unwrap_or(Zone::UTC),
        };
        let select = table.select.clone();
        Ok(Self {
            id: table.id.clone(),
            name: table.name.clone(),
            select,
            definition,
            key,
            local_times,
            zone,
            layout: None,
            decoders,
            rows: 0,
        })
    }

    /// Gives the columns that `ALTER TABLE` has named the types that they have now. Returns whether there were any.
    pub async fn describe_altered(&mut self, client: &mut Client, url: &Url) -> DriverResult<bool> {
        let known = &mut self.definition.columns;
        if !known.is_empty() && known.iter().all(|column| !column.type_name.is_empty()) {
            return Ok(false);
        }
        let current = columns_of(&describe::table(client, url, &self.name).await?);
        for column in known.iter_mut().filter(|column| column.type_name.is_empty()) {
            if let Some(at) = position(&current, &column.name) {
                column.type_name.clone_from(&current[at].type_name);
                column.collation.clone_from(&current[at].collation);
            }
        }
        if known.is_empty() {
            *known = current;
        }
        Ok(true)
    }

    /// Corrects the types of `describe_altered`, which may be those of a later statement.
    pub fn set_stated_types(&mut self, stated: StatedTypes) {
        let columns = &mut self.definition.columns;
        for (name, type_name) in stated {
            if let Some(at) = position(columns, &name)
                && stated_type::replaces(&type_name, &columns[at].type_name)
            {
                columns[at].type_name = type_name;
            }
        }
    }

    /// Returns a column that is read, and may have other values than it had with the types in `earlier`.
    pub fn converted_column(&self, earlier: &[ColumnDefinition]) -> Option<&str> {
        let is_converted = |name: &str, as_text: bool| {
            let type_in = |columns: &[ColumnDefinition]| {
                let ColumnDefinition { type_name, collation, .. } = columns[position(columns, name)?].clone();
                (!type_name.is_empty()).then(|| Column { type_name, collation, ..Column::default() })
            };
            type_in(earlier).zip(type_in(&self.definition.columns)).is_some_and(|(old, new)| {
                !keeps_values(&old, &new)
                    || !keeps_characters(&old, &new)
                    || (as_text && !keeps_text(&old, &new))
            })
        };
        let found = self.select.columns.iter().find(|Mapped { column, field, .. }| {
            is_converted(&column.name, field.data_type().is_string())
                || (column.is_generated && earlier.iter().any(|other| is_converted(&other.name, true)))
        });
        found.map(|mapped| mapped.column.name.as_str())
    }

    /// Takes the event that precedes rows of the table. Returns whether `definition` has changed.
    pub async fn set_layout(
        &mut self,
        client: &mut Client,
        url: &Url,
        event: &TableMapEvent<'_>,
        body: &[u8],
    ) -> DriverResult<bool> {
        if self.layout.as_ref().is_some_and(|layout| layout.event == body) {
            return Ok(false);
        }
        let is_stale = self.describe_altered(client, url).await?;
        let known = &self.definition.columns;
        let count = event.columns_count() as usize;
        // An index may add hidden columns at the end.
        if count < known.len() || (count > known.len() && self.definition.is_assumed) {
            return Err(permanent(format!(
                "the log has rows of {} with {count} columns, and the table has {}: start after its last \
                 `ALTER TABLE`, or with a snapshot",
                self.select.table.sql,
                known.len()
            )));
        }
        let mut columns = Vec::with_capacity(count);
        for at in 0..count {
            let Some((kind, metadata)) =
                event.get_column_type(at).ok().flatten().zip(event.get_column_metadata(at))
            else {
                let sql = &self.select.table.sql;
                return Err(permanent(format!(
                    "column {} of {sql} is compressed, or has an unknown type",
                    at + 1
                )));
            };
            columns.push(LoggedColumn { kind, metadata: metadata.to_vec(), readers: Vec::new() });
        }
        let mut missing = Vec::new();
        for (reader, mapped) in self.select.columns.iter().enumerate() {
            match position(known, &mapped.column.name) {
                Some(at) => {
                    let converter = ValueConverter::new(client, &known[at], mapped.field.data_type()).await?;
                    columns[at].readers.push((reader, converter));
                }
                None => missing.push(reader),
            }
        }
        self.layout = Some(RowLayout { event: body.to_vec(), columns, missing });
        Ok(is_stale)
    }

    /// Decodes the next row of an event, which has all columns.
    pub fn push(&mut self, data: &mut &[u8]) -> DriverResult<()> {
        let table = &self.select.table.sql;
        let damaged = || permanent(format!("a row of {table} in the log does not fit the table's columns"));
        let layout = self.layout.as_ref().ok_or_else(damaged)?;
        let mut row = ParseBuf(data);
        let nulls = row.checked_eat(layout.columns.len().div_ceil(8)).ok_or_else(damaged)?;
        let mut push = |reader: usize, value: &Value| {
            let field = &self.select.columns[reader].field;
            let why = match self.decoders[reader].push(value) {
                Ok(is_valid) if is_valid || field.is_nullable() => return Ok(()),
                Ok(_) => Unreadable::Null,
                Err(why) => why,
            };
            let why = why.explain(value, field.data_type());
            Err(permanent(format!(
                "column `{}` of a changed row of {table} cannot be read: {why}",
                field.name()
            )))
        };
        for (at, column) in layout.columns.iter().enumerate() {
            if (nulls[at / 8] >> (at % 8)) & 1 == 1 {
                column.readers.iter().try_for_each(|(reader, _)| push(*reader, &Value::NULL))?;
                continue;
            }
            let is_unsigned = column.readers.first().is_some_and(|(_, converter)| converter.is_unsigned);
            let before = row.len();
            let value = logged_values::read(&mut row, column.kind, &column.metadata, is_unsigned)
                .map_err(|_| damaged())?;
            for ((reader, converter), value) in
                column.readers.iter().zip(std::iter::repeat_n(value, column.readers.len()))
            {
                push(*reader, &converter.convert(value, before - row.len()).ok_or_else(damaged)?)?;
            }
        }
        layout.missing.iter().try_for_each(|reader| push(*reader, &Value::NULL))?;
        *data = &data[data.len() - row.len()..];
        self.rows += 1;
        Ok(())
    }

    pub fn take_rows(&mut self) -> Result<Option<RecordBatch>, ArrowError> {
        let columns = self.decoders.iter_mut().map(|decoder| decoder.finish()).collect();
        let options = RecordBatchOptions::new().with_row_count(Some(std::mem::take(&mut self.rows)));
        let batch = RecordBatch::try_new_with_options(Arc::clone(&self.select.schema), columns, &options)?;
        Ok(Some(batch).filter(|batch| batch.num_rows() > 0))
    }

    /// Converts the instants of the columns that are declared as local times.
    pub fn with_local_times(&self, rows: RecordBatch) -> Result<RecordBatch, ArrowError> {
        if self.local_times.is_empty() {
            return Ok(rows);
        }
        let mut columns = rows.columns().to_vec();
        for (position, declared) in &self.local_times {
            let local = |micros: i64| {
                self.zone.local(DateTime::from_timestamp_micros(micros).unwrap_or_default().naive_utc())
            };
            let instants = columns[*position].as_primitive::<TimestampMicrosecondType>();
            let converted: ArrayRef = match (declared, Type::of(&self.select.columns[*position].column)) {
                (DataType::Timestamp(unit, _), _) => {
                    Arc::new(instants.unary_opt::<_, arrow::datatypes::Int64Type>(|micros| {
                        from_micros(local(micros).and_utc().timestamp_micros(), *unit)
                    }))
                }
                (_, stored) => {
                    let digits = if let Type::Timestamp(digits) = stored { digits } else { 0 };
                    let text = |time: NaiveDateTime| {
                        format!(
                            "{}{}",
                            time.format("%Y-%m-%d %H:%M:%S"),
                            fraction(time.nanosecond() / 1_000, digits)
                        )
                    };
                    Arc::new(StringArray::from_iter(
                        instants.iter().map(|micros| micros.map(local).map(text)),
                    ))
                }
            };
            columns[*position] = cast(&converted, declared)?;
        }
        RecordBatch::try_from_iter(columns.into_iter().map(|column| ("", column)))
    }

    /// The session's time zone must be UTC.
    pub fn key_operands(&self, key: &KeyText) -> Vec<(String, String)> {
        let operands = |(column, text): (&Column, &String)| {
            let name = quoted(&column.name);
            let literal = match (Type::of(column), &column.collation) {
                (Type::Enum | Type::Bit(_) | Type::Year, _) => {
                    return (format!("CAST({name} AS UNSIGNED)"), number_literal(text));
                }
                (Type::Integer(_) | Type::Decimal(..), _) => number_literal(text),
                (Type::Text, Some(collation)) => {
                    let set = collation.split('_').next().unwrap_or_default();
                    format!("CONVERT({} USING {set}) COLLATE {collation}", string(text))
                }
                (Type::Binary, _) => format!("UNHEX({})", string(text)),
                (Type::Timestamp(_), _) => format!("FROM_UNIXTIME({} * 0.000001)", number_literal(text)),
                (Type::Time(_), _) => format!("CAST({} AS TIME(6))", string(text)),
                (Type::Formatted, _) => format!("CAST({} AS {})", string(text), column.type_name),
                _ => string(text),
            };
            (name, literal)
        };
        self.key.iter().zip(key).map(operands).collect()
    }
}

/// Returns whether the new character set has all characters of the old one. The server replaces others by `?`.
fn keeps_characters(old: &Column, new: &Column) -> bool {
    let sets = [old, new].map(|column| column.collation.as_deref().and_then(|name| name.split('_').next()));
    match sets {
        [Some("ascii") | None, _] | [_, Some("utf8mb4") | None] => true,
        [Some(old), Some(new)] => old == new || (new.starts_with("utf8") && old != "utf8mb4"),
    }
}

/// Returns whether the values that a new type keeps also have the same text.
fn keeps_text(old: &Column, new: &Column) -> bool {
    match (Type::of(old), Type::of(new)) {
        (Type::Integer(_), Type::Integer(_) | Type::Decimal(_, 0)) | (Type::Enum, Type::Text) => true,
        (Type::Decimal(_, old), Type::Decimal(_, new)) => old == new,
        (old, new) => old == new,
    }
}

fn instant() -> DataType {
    let zone =
        if let DataType::Timestamp(_, zone) = SqlType::TimestampLtz(6).to_arrow() { zone } else { None };
    DataType::Timestamp(TimeUnit::Microsecond, zone)
}

/// Reads a key column in a type that loses nothing, and sorts as the column does if it is a number.
fn key_copy(column: &Column) -> Option<Mapped> {
    let name = quoted(&column.name);
    let stored = Type::of(column);
    let data_type = match stored {
        Type::Integer(..=64) => DataType::Int64,
        Type::Integer(_) | Type::Year | Type::Bit(_) | Type::Enum => DataType::Decimal128(20, 0),
        Type::Binary => DataType::Binary,
        Type::Timestamp(_) => instant(),
        _ if has_text(column) => DataType::Utf8View,
        _ => return None,
    };
    // An `ENUM` is sorted by its number.
    let sql = if stored == Type::Enum { format!("CAST({name} AS UNSIGNED)") } else { name.clone() };
    Some(Mapped { field: Field::new(name, data_type, false).into(), column: column.clone(), sql })
}

/// Returns the zone in which the server shows a `TIMESTAMP` by default. The abbreviation of the system's zone does
/// not identify it, so that zone is only known if it has no daylight saving time.
async fn server_zone(client: &mut Client) -> DriverResult<Zone> {
    let offset = |days: u32| {
        format!(
            "TIMESTAMPDIFF(MINUTE, UTC_TIMESTAMP() - INTERVAL {days} DAY, \
        CONVERT_TZ(UTC_TIMESTAMP() - INTERVAL {days} DAY, '+00:00', {}))",
            client.time_zone
        )
    };
    let sql = format!("SELECT {}, {}, {}, {}", client.time_zone, offset(0), offset(120), offset(240));
    let found = Vec::from_iter(client.query(&sql).await?.into_iter().flatten().flatten());
    let fixed = || {
        let minutes: i32 =
            found.get(1).filter(|first| found[1..].iter().all(|other| other == *first))?.parse().ok()?;
        chrono::FixedOffset::east_opt(minutes * 60).map(Zone::Fixed)
    };
    found.first().and_then(|name| Zone::named(name)).or_else(fixed).ok_or_else(|| {
        permanent(
            "a `TIMESTAMP` column is declared as a local time, and the server's zone has daylight saving time: name \
             the zone in `server-time-zone`, or declare the column TIMESTAMP_LTZ",
        )
    })
}
