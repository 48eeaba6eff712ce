//! Tells from a footer which of a file's dates and times must be [rebased](rebase).

use arrow::datatypes::DataType;
use parquet::{
    basic::{ConvertedType, LogicalType},
    file::{
        metadata::{ColumnChunkMetaData, FileMetaData, ParquetMetaData},
        statistics::Statistics,
    },
};
use serde::{Deserialize, Serialize};

use super::{int96, origin};
use crate::rebase::{self, FIRST_GREGORIAN_DAY, SPARK_LEGACY, SPARK_VERSION};

/// The kinds of values that are rebased in one file.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rebased {
    pub dates: bool,
    pub int64: bool,
    pub int96: bool,
}

impl Rebased {
    /// Decides for a file that Flink did not write. Rebased columns lose their pruning, so those whose bounds
    /// show no early value are left alone.
    pub fn of(footer: &ParquetMetaData) -> Self {
        let file = footer.file_metadata();
        let written = match file.schema().name() {
            "spark_schema" => Self::by_spark(file),
            "hive_schema" => Self::by_hive(file),
            _ => Self { int96: int96::is_julian(footer), ..Self::default() },
        };
        Self {
            dates: written.dates && may_have_julian_dates(footer),
            int64: written.int64 && may_precede_epoch(footer),
            ..written
        }
    }

    fn by_spark(file: &FileMetaData) -> Self {
        // Early versions of Spark do not name themselves.
        let is_old = |limit, key| {
            origin::value(file, SPARK_VERSION).is_none_or(|version| rebase::is_before(version, limit))
                || origin::value(file, key).is_some()
        };
        let dates = is_old([3, 0], SPARK_LEGACY);
        Self { dates, int64: dates, int96: is_old([3, 1], origin::JULIAN_INT96) }
    }

    fn by_hive(file: &FileMetaData) -> Self {
        let is_old = match origin::value(file, origin::GREGORIAN) {
            Some(is_proleptic) => is_proleptic == "false",
            // Hive 3.1 is Gregorian, and names its zone but no calendar.
            None => origin::value(file, origin::ZONE).is_none(),
        };
        // The stated calendar applies only to dates.
        Self { dates: is_old, int64: false, int96: true }
    }

    /// Returns whether values of the type `stored` are among the rebased ones.
    pub fn includes(self, stored: &DataType) -> bool {
        match stored {
            DataType::Date32 => self.dates,
            DataType::Timestamp(..) => self.int64,
            other => self.int96 && *other == int96::BYTES,
        }
    }
}

/// Returns whether the bounds allow an int64 timestamp before 1970.
pub fn may_precede_epoch(footer: &ParquetMetaData) -> bool {
    use ConvertedType::{TIMESTAMP_MICROS, TIMESTAMP_MILLIS};
    chunks(footer).any(|chunk| {
        let column = chunk.column_descr();
        let is_timestamp = matches!(column.logical_type_ref(), Some(LogicalType::Timestamp(_)))
            || matches!(column.converted_type(), TIMESTAMP_MILLIS | TIMESTAMP_MICROS);
        is_timestamp && may_be_below(chunk, 0)
    })
}

fn may_have_julian_dates(footer: &ParquetMetaData) -> bool {
    let mut dates =
        chunks(footer).filter(|chunk| chunk.column_descr().converted_type() == ConvertedType::DATE);
    dates.any(|chunk| may_be_below(chunk, FIRST_GREGORIAN_DAY))
}

fn chunks(footer: &ParquetMetaData) -> impl Iterator<Item = &ColumnChunkMetaData> {
    footer.row_groups().iter().flat_map(|group| group.columns())
}

fn may_be_below(chunk: &ColumnChunkMetaData, limit: i32) -> bool {
    let min = match chunk.statistics() {
        Some(known) if known.null_count_opt() == Some(chunk.num_values() as u64) => return false,
        Some(Statistics::Int32(bounds)) => bounds.min_opt().copied().map(i64::from),
        Some(Statistics::Int64(bounds)) => bounds.min_opt().copied(),
        _ => None,
    };
    min.is_none_or(|min| min < i64::from(limit))
}
