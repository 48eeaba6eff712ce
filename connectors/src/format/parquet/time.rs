//! Converts between `TIMESTAMP` values and what Parquet files store for them.
//!
//! Flink and Hive store the instant at which the writer's clock showed the value, and shift it back when they
//! read. Most other writers store the value itself. `parquet.utc-timezone` chooses; if it is unset, the file
//! does.

use std::sync::Arc;

use arrow::{
    array::{ArrayRef, AsArray, FixedSizeBinaryArray},
    datatypes::{DataType, Int64Type, TimeUnit},
    error::ArrowError,
};
use parquet::{
    basic::{ConvertedType, LogicalType},
    file::{
        metadata::{ColumnChunkMetaData, FileMetaData, ParquetMetaData},
        statistics::Statistics,
    },
};
use serde::{Deserialize, Serialize};
use thalweg_plan::functions::zone::Zone;

use super::{int96, origin};
use crate::{
    format::{
        moment::{self, Moment},
        options::{SESSION_ZONE, session_zone},
        schema,
    },
    options::TableOptions,
};

const UTC_TIMEZONE: &str = "parquet.utc-timezone";

/// How a scan reads timestamps. The default shifts nothing.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReadTime {
    /// The zone to which instants are shifted, unless that is UTC.
    zone: Option<String>,
    /// Whether `parquet.utc-timezone` is `false` rather than unset.
    always: bool,
}

/// Which timestamps of one file are shifted from UTC to the session's zone.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub enum Shift {
    #[default]
    Nothing,
    /// INT96 and values marked as adjusted to UTC, if they are read as `TIMESTAMP`.
    Instants,
    /// All that are read as `TIMESTAMP`.
    Timestamps,
    /// Also those read as `TIMESTAMP_LTZ`, which Flink writes as it writes `TIMESTAMP`.
    All,
}

impl ReadTime {
    /// Parses the options of a table, which include the session's zone.
    pub fn of(options: TableOptions<'_>) -> Self {
        let utc = options.value::<bool>(UTC_TIMEZONE);
        match options
            .text(SESSION_ZONE.name)
            .filter(|_| utc != Some(true) && session_zone(options) != Zone::UTC)
        {
            Some(zone) => Self { zone: Some(zone.to_owned()), always: utc.is_some() },
            None => Self::default(),
        }
    }

    /// Returns the zone to which instants are shifted.
    pub fn zone(&self) -> Zone {
        self.zone.as_deref().and_then(Zone::named).unwrap_or(Zone::UTC)
    }

    /// Decides which timestamps of a file are shifted.
    pub fn shift(&self, file: &FileMetaData) -> Shift {
        let is_verbatim = origin::is_by(file, origin::THALWEG) && !origin::states(file, origin::INSTANTS);
        if self.zone.is_none() || is_verbatim {
            Shift::Nothing
        } else if origin::is_by_flink(file) {
            Shift::All
        } else if self.always {
            Shift::Timestamps
        } else {
            Shift::Instants
        }
    }
}

impl Shift {
    /// Returns whether values stored as `from` are shifted when they are read as `to`.
    pub fn applies(self, from: &DataType, to: &DataType) -> bool {
        let DataType::Timestamp(_, zone) = to else { return false };
        match self {
            Shift::Nothing => false,
            Shift::Instants => zone.is_none() && !matches!(from, DataType::Timestamp(_, None)),
            Shift::Timestamps => zone.is_none(),
            Shift::All => true,
        }
    }

    /// Converts stored values that are not nested to the table's type.
    pub fn read(self, zone: Zone, array: &ArrayRef, to: &DataType) -> Result<ArrayRef, ArrowError> {
        match (self.applies(array.data_type(), to), to) {
            (true, _) => convert(array, to, |moment| moment.shifted(|instant| zone.local(instant))),
            (false, DataType::Timestamp(..)) if array.data_type() != to => {
                convert(array, to, |moment| moment)
            }
            (false, _) => schema::cast(array, to),
        }
    }
}

/// Returns whether the bounds allow an int64 timestamp before 1970.
pub fn may_precede_epoch(footer: &ParquetMetaData) -> bool {
    let is_timestamp = |chunk: &&ColumnChunkMetaData| {
        let column = chunk.column_descr();
        matches!(column.logical_type_ref(), Some(LogicalType::Timestamp(_)))
            || column.converted_type() == ConvertedType::TIMESTAMP_MICROS
    };
    let mut chunks = footer.row_groups().iter().flat_map(|group| group.columns()).filter(is_timestamp);
    chunks.any(|chunk| match chunk.statistics() {
        Some(Statistics::Int64(bounds)) => bounds.min_opt().is_some_and(|min| *min < 0),
        _ => true,
    })
}

/// How a sink stores timestamps.
#[derive(Debug, Clone, Copy)]
pub struct WriteTime {
    pub is_int96: bool,
    /// Set if `TIMESTAMP` values are stored as instants.
    pub zone: Option<Zone>,
    /// `None` keeps each column's own unit.
    unit: Option<TimeUnit>,
}

impl WriteTime {
    /// Parses the options of a table, which include the session's zone.
    pub fn of(options: TableOptions<'_>) -> Self {
        let is_int96 = options.value("parquet.write.int64.timestamp") == Some(false);
        let is_utc = options.value(UTC_TIMEZONE).unwrap_or(!is_int96);
        let unit = options.text("parquet.timestamp.time.unit").map(str::to_ascii_lowercase);
        let unit = unit.map(|unit| match unit.as_str() {
            "millis" => TimeUnit::Millisecond,
            "nanos" => TimeUnit::Nanosecond,
            _ => TimeUnit::Microsecond,
        });
        Self { is_int96, zone: (!is_utc).then(|| session_zone(options)), unit }
    }

    /// Returns the type in which a type that is not nested is stored.
    pub fn stored_type(&self, data_type: &DataType) -> DataType {
        match data_type {
            DataType::Timestamp(..) if self.is_int96 => int96::BYTES,
            DataType::Timestamp(unit, zone) => {
                let zone = zone.clone().or_else(|| self.zone.map(|_| "UTC".into()));
                DataType::Timestamp(self.unit.unwrap_or(*unit), zone)
            }
            other => other.clone(),
        }
    }

    /// Converts values that are not nested to their stored type. Values that already have it stay as they
    /// are.
    pub fn write(&self, array: &ArrayRef, to: &DataType) -> Result<ArrayRef, ArrowError> {
        match (array.data_type(), self.zone) {
            (from, _) if from == to => Ok(Arc::clone(array)),
            (DataType::Timestamp(_, None), Some(zone)) => {
                convert(array, to, |moment| moment.shifted(|local| zone.instant(local)))
            }
            _ => convert(array, to, |moment| moment),
        }
    }
}

/// Converts between timestamps and INT96, passing each value through `change`. Other types are cast.
fn convert(
    array: &ArrayRef,
    to: &DataType,
    change: impl Fn(Moment) -> Moment,
) -> Result<ArrayRef, ArrowError> {
    match array.data_type() {
        DataType::Timestamp(unit, _) => {
            let ticks = schema::cast(array, &DataType::Int64)?;
            let ticks = ticks.as_primitive::<Int64Type>().iter();
            collect(ticks.map(|ticks| Some(change(Moment::of(ticks?, *unit)))), to)
        }
        DataType::FixedSizeBinary(int96::WIDTH) => {
            collect(array.as_fixed_size_binary().iter().map(|bytes| int96::decode(bytes?).map(&change)), to)
        }
        _ => schema::cast(array, to),
    }
}

fn collect(moments: impl Iterator<Item = Option<Moment>>, to: &DataType) -> Result<ArrayRef, ArrowError> {
    if *to != int96::BYTES {
        return moment::timestamps(moments, to);
    }
    let values = moments.map(|moment| moment.map(int96::encode));
    Ok(Arc::new(FixedSizeBinaryArray::try_from_sparse_iter_with_size(values, int96::WIDTH)?))
}
