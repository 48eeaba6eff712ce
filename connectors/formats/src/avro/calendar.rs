//! Converts early dates and timestamps between SQL's calendar and the [Julian](rebase) one of Hive's and older
//! Spark's Avro files.

use std::sync::Arc;

use arrow::{
    array::{ArrayRef, AsArray as _},
    datatypes::{DataType, Date32Type},
    error::ArrowError,
};
use thalweg_connector_core::options::TableOptions;
use thalweg_plan::functions::zone::Zone;

use crate::{
    epoch_time::{self, EpochTime},
    options::{AVRO_GREGORIAN, session_zone},
    rebase, schema,
};

/// How a file counts early dates and timestamps.
#[derive(Debug, Clone, Copy)]
pub struct Calendar {
    pub is_julian: bool,
    /// The zone whose offsets before 1900 a Julian file's instants assume.
    pub zone: Zone,
}

impl Calendar {
    /// Returns the calendar of a table's written files, and of those that state none.
    pub fn of(options: TableOptions<'_>) -> Self {
        Self { is_julian: options.value(AVRO_GREGORIAN.name) == Some(false), zone: session_zone(options) }
    }

    /// Converts stored values that are not nested to the table's type.
    pub(super) fn read(self, array: &ArrayRef, to: &DataType) -> Result<ArrayRef, ArrowError> {
        use DataType::{Date32, Timestamp};
        match (array.data_type(), to) {
            (Date32, _) if self.is_julian => schema::cast(&rebase::dates(array), to),
            (Timestamp(unit, Some(_)), Timestamp(..)) if self.is_julian => {
                let rebased = |stored| rebase::instant(self.zone_of(to), stored);
                epoch_time::timestamps(epoch_time::all(array, *unit).map(|time| time.map(rebased)), to)
            }
            // Arrow's cast would round towards 1970 instead of cutting digits off.
            (Timestamp(unit, _), Timestamp(coarser, _)) if coarser < unit => {
                epoch_time::timestamps(epoch_time::all(array, *unit), to)
            }
            _ => schema::cast(array, to),
        }
    }

    /// Converts dates or instants to this calendar.
    pub(super) fn write(self, array: &ArrayRef) -> Result<ArrayRef, ArrowError> {
        match array.data_type() {
            DataType::Date32 if self.is_julian => {
                let julian = |day: i32| {
                    rebase::to_julian_day(day.into()).and_then(|day| day.try_into().ok()).ok_or_else(skipped)
                };
                Ok(Arc::new(array.as_primitive::<Date32Type>().try_unary::<_, Date32Type, _>(julian)?))
            }
            column @ DataType::Timestamp(unit, _) if self.is_julian => {
                let julian =
                    |time: EpochTime| rebase::to_java_instant(self.zone_of(column), time).ok_or_else(skipped);
                let times = epoch_time::all(array, *unit).map(|time| time.map(julian).transpose());
                epoch_time::timestamps(times.collect::<Result<Vec<_>, _>>()?.into_iter(), column)
            }
            _ => Ok(Arc::clone(array)),
        }
    }

    /// A `TIMESTAMP` column is stored as if it were in UTC.
    fn zone_of(self, column: &DataType) -> Zone {
        if matches!(column, DataType::Timestamp(_, Some(_))) { self.zone } else { Zone::UTC }
    }
}

fn skipped() -> ArrowError {
    ArrowError::CastError(format!(
        "the calendar of Hive's Avro files has no dates from 1582-10-05 to 1582-10-14; change the value, or set \
         `{}` to `true`",
        AVRO_GREGORIAN.name
    ))
}
