//! Converts between `TIMESTAMP` values and what Parquet files store for them.
//!
//! Flink and Hive store the instant at which the writer's clock showed the value, and shift it back when they
//! read. Most other writers store the value itself. `parquet.utc-timezone` chooses; if it is unset, the file
//! does.

use std::sync::Arc;

use arrow::{
    array::{ArrayRef, AsArray, FixedSizeBinaryArray},
    datatypes::{DataType, TimeUnit},
    error::ArrowError,
};
use parquet::file::metadata::{FileMetaData, ParquetMetaData};
use serde::{Deserialize, Serialize};
use thalweg_connector_core::options::TableOptions;
use thalweg_plan::functions::zone::Zone;

use super::{
    calendar::{Rebased, may_precede_epoch},
    int96, origin,
};
use crate::{
    epoch_time::{self, EpochTime},
    options::{HIVE_SERDE, SESSION_ZONE, session_zone},
    rebase,
    schema::{self, retyped},
};

const UTC_TIMEZONE: &str = "parquet.utc-timezone";
const NANOS_PER_MILLI: i64 = 1_000_000;

/// How a scan reads timestamps. The default shifts nothing.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReadTime {
    /// The zone to which instants are shifted, unless that is UTC.
    zone: Option<String>,
    /// Whether `parquet.utc-timezone` is `false` rather than unset.
    always: bool,
    /// Whether it is `true`.
    #[serde(default)]
    never: bool,
    /// Whether the table is Hive's, whose timestamps do not depend on the session's zone.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(super) is_hive: bool,
}

/// How the dates and timestamps of one file are read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct FileTime {
    shift: Shift,
    rebased: Rebased,
    /// Flink rounds the seconds of INT96 towards 1970, and then adds the fraction.
    rounds_int96_up: bool,
    pub may_precede_epoch: bool,
    /// Whether the zone that the file names takes the place of the session's.
    pub has_own_zone: bool,
    /// Since version 3.1, Hive shifts by a zone's real offsets, and changes the calendar in UTC.
    rebases_in_utc: bool,
    /// Whether we have rebased the file. Unlike Java, we know no daylight saving time after 2099.
    is_rebased_by_us: bool,
}

/// Which timestamps of one file are shifted from UTC to the session's zone.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
enum Shift {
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
        let never = utc == Some(true);
        let zone = options.text(SESSION_ZONE.name).filter(|_| !never && session_zone(options) != Zone::UTC);
        let is_hive = options.is_set(HIVE_SERDE.name);
        Self { zone: zone.map(str::to_owned), always: utc == Some(false), never, is_hive }
    }

    /// Returns the zone to which instants are shifted.
    pub fn zone(&self) -> Zone {
        self.zone.as_deref().and_then(Zone::named).unwrap_or(Zone::UTC)
    }

    /// Decides how a file is read.
    pub fn of_file(&self, footer: &ParquetMetaData) -> FileTime {
        let (file, may_precede_epoch) = (footer.file_metadata(), may_precede_epoch(footer));
        // Flink writes through `java.sql.Timestamp` unless it is told to use UTC.
        let is_flinks_default = origin::is_by_flink(file) && !self.never;
        let rebased = match is_flinks_default {
            true => Rebased { dates: false, int64: may_precede_epoch || self.zone.is_some(), int96: true },
            false => Rebased::of(footer),
        };
        let named = origin::value(file, origin::ZONE).and_then(Zone::named);
        let own = named.filter(|_| !self.never && (self.is_hive || !origin::is_by_thalweg(file)));
        FileTime {
            shift: self.shift(file, own.unwrap_or_else(|| self.zone())),
            rebased,
            rounds_int96_up: is_flinks_default,
            may_precede_epoch,
            has_own_zone: own.is_some(),
            is_rebased_by_us: int96::is_julian(footer),
            rebases_in_utc: int96::is_julian(footer)
                || (named.is_some() && origin::value(file, origin::JAVA_OFFSETS) != Some("true")),
        }
    }

    fn shift(&self, file: &FileMetaData, zone: Zone) -> Shift {
        let is_verbatim = origin::is_by_thalweg(file) && !origin::states(file, origin::INSTANTS);
        if zone == Zone::UTC || is_verbatim {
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
    fn applies(self, from: &DataType, to: &DataType) -> bool {
        let DataType::Timestamp(_, zone) = to else { return false };
        match self {
            Shift::Nothing => false,
            Shift::Instants => zone.is_none() && !matches!(from, DataType::Timestamp(_, None)),
            Shift::Timestamps => zone.is_none(),
            Shift::All => true,
        }
    }
}

impl FileTime {
    /// Returns whether values stored as `from` are shifted or rebased when they are read as `to`.
    pub fn changes(self, from: &DataType, to: &DataType) -> bool {
        self.shift.applies(from, to) || self.rebased.includes(from)
    }

    /// Converts stored values that are not nested to the table's type.
    pub fn read(self, zone: Zone, array: &ArrayRef, to: &DataType) -> Result<ArrayRef, ArrowError> {
        let from = array.data_type();
        match to {
            DataType::Date32 if self.rebased.includes(from) => Ok(rebase::dates(array)),
            DataType::Timestamp(..) if *from == DataType::Date32 => {
                schema::cast(&self.read(zone, array, from)?, to)
            }
            DataType::Timestamp(..) if from != to || self.changes(from, to) => {
                convert(array, to, self.conversion(zone, from, to))
            }
            _ if is_retyped(from, to) => retyped::convert(&self.read(zone, array, &decoded_type(from))?, to),
            _ => schema::cast(array, to),
        }
    }

    fn conversion(self, zone: Zone, from: &DataType, to: &DataType) -> impl Fn(EpochTime) -> EpochTime {
        let (is_shifted, is_rebased) = (self.shift.applies(from, to), self.rebased.includes(from));
        let is_rounded_up = self.rounds_int96_up && *from == int96::BYTES;
        move |mut stored: EpochTime| {
            stored.seconds -=
                i64::from(is_rounded_up && stored.seconds < 0 && stored.nanos >= NANOS_PER_MILLI);
            match (is_rebased && rebase::affects(stored), is_shifted) {
                (true, true) if self.rebases_in_utc && (stored.seconds < 0 || self.is_rebased_by_us) => {
                    rebase::timestamp(stored).shifted(|instant| zone.local(instant))
                }
                (true, false) if self.rebases_in_utc => rebase::timestamp(stored),
                (true, true) => rebase::timestamp(rebase::local(zone, stored)),
                (true, false) => rebase::instant(zone, stored),
                (false, true) => stored.shifted(|instant| zone.local(instant)),
                (false, false) => stored,
            }
        }
    }
}

/// Returns whether values stored as `from` are read as `to` only after Hive has changed the column's type.
pub fn is_retyped(from: &DataType, to: &DataType) -> bool {
    retyped::applies(&decoded_type(from), to)
}

fn decoded_type(stored: &DataType) -> DataType {
    match stored {
        DataType::FixedSizeBinary(int96::WIDTH) => DataType::Timestamp(TimeUnit::Microsecond, None),
        DataType::Timestamp(unit, _) => DataType::Timestamp(*unit, None),
        other => other.clone(),
    }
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

    /// Returns Java's name for the zone from which INT96 is shifted, if it is.
    pub fn int96_zone(&self) -> Option<String> {
        Some(match self.zone.filter(|_| self.is_int96)? {
            Zone::Region(region) => region.name().to_owned(),
            Zone::Fixed(offset) => format!("GMT{offset}"),
        })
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
                convert(array, to, |epoch_time| epoch_time.shifted(|local| zone.instant(local)))
            }
            _ => convert(array, to, |epoch_time| epoch_time),
        }
    }
}

/// Converts between timestamps and INT96, passing each value through `change`. Other types are cast.
fn convert(
    array: &ArrayRef,
    to: &DataType,
    change: impl Fn(EpochTime) -> EpochTime,
) -> Result<ArrayRef, ArrowError> {
    match array.data_type() {
        DataType::Timestamp(unit, _) => {
            collect(epoch_time::all(array, *unit).map(|time| time.map(&change)), to)
        }
        DataType::FixedSizeBinary(int96::WIDTH) => {
            collect(array.as_fixed_size_binary().iter().map(|bytes| int96::decode(bytes?).map(&change)), to)
        }
        _ => schema::cast(array, to),
    }
}

fn collect(times: impl Iterator<Item = Option<EpochTime>>, to: &DataType) -> Result<ArrayRef, ArrowError> {
    if *to != int96::BYTES {
        return epoch_time::timestamps(times, to);
    }
    let values = times.map(|epoch_time| epoch_time.map(int96::encode));
    Ok(Arc::new(FixedSizeBinaryArray::try_from_sparse_iter_with_size(values, int96::WIDTH)?))
}
