//! Converts a column of a join's build side, and the bounds that probe rows set to it, to ordinals: integers that
//! compare as the values do.

use std::{ops::RangeInclusive, sync::Arc};

use arrow::{
    array::{Array as _, ArrayRef, AsArray as _, RecordBatch},
    compute::cast,
    datatypes::{DataType, Decimal128Type, Float64Type, Int64Type},
    row::{RowConverter, Rows, SortField},
};
use datafusion::error::Result;
use thalweg_plan::canonical_floats::{float_ordinal, ordered_bits};

use super::condition::{Bound, BoundKind};

/// Decimals below this magnitude are their own ordinals, with room to add a distance.
const DECIMAL_MAX: u128 = 1 << 62;

/// A column of the build side, with the bounds on it.
pub struct BoundedColumn {
    bounds: Vec<Bound>,
    ordinals: Ordinals,
    /// The smallest and the largest ordinal of the column.
    extent: [i64; 2],
}

enum Ordinals {
    Integers,
    Floats,
    /// Any other value is known by its rank among those of the column.
    Ranks {
        converter: RowConverter,
        values: Rows,
        ascending: Vec<u32>,
    },
}

impl BoundedColumn {
    /// Takes bounds on one expression. Also returns the ordinal of each build row, and clears `may_match` for
    /// NULLs.
    pub fn new(bounds: Vec<Bound>, build: &RecordBatch, may_match: &mut [bool]) -> Result<(Self, Vec<i64>)> {
        let column = bounds[0].build.evaluate(build)?.into_array(build.num_rows())?;
        let ordinals = Ordinals::new(&column)?;
        let values = ordinals.of(&column)?;
        null_rows(&column).into_iter().for_each(|row| may_match[row] = false);
        let present = || values.iter().zip(&*may_match).filter(|(_, may)| **may).map(|(value, _)| *value);
        let extent = [present().min().unwrap_or(0), present().max().unwrap_or(0)];
        Ok((Self { bounds, ordinals, extent }, values))
    }

    /// Returns the size of the ranks, if there are any.
    pub fn bytes(&self) -> usize {
        match &self.ordinals {
            Ordinals::Ranks { values, ascending, .. } => values.size() + size_of_val(ascending.as_slice()),
            Ordinals::Integers | Ordinals::Floats => 0,
        }
    }

    /// Returns the ordinals that each probe row allows.
    pub fn ranges(&self, probe: &RecordBatch) -> Vec<RangeInclusive<i64>> {
        let mut ranges = vec![(i64::MIN, i64::MAX); probe.num_rows()];
        for bound in &self.bounds {
            // The expression may fail for a row that the filter never gets to. If it does, the filter fails too.
            let column = bound.probe.evaluate(probe).and_then(|column| column.into_array(probe.num_rows()));
            let Ok(column) = column else { continue };
            let Ok(values) = self.ordinals.of(&column) else { continue };
            for ((low, high), value) in ranges.iter_mut().zip(values) {
                match self.limit(bound, value) {
                    Some(limit) if bound.is_upper => *high = limit.min(*high),
                    Some(limit) => *low = limit.max(*low),
                    None => {}
                }
            }
            null_rows(&column).into_iter().for_each(|row| ranges[row] = (i64::MAX, i64::MIN));
        }
        ranges.into_iter().map(|(low, high)| low..=high).collect()
    }

    /// Returns the last ordinal that a probe row's value allows.
    #[inline]
    fn limit(&self, bound: &Bound, value: i64) -> Option<i64> {
        let outward = if bound.is_upper { 1 } else { -1 };
        match (bound.kind, &self.ordinals) {
            (BoundKind::Inclusive, _) => Some(value),
            (BoundKind::Exclusive, _) => Some(value.saturating_sub(outward)),
            (BoundKind::Within { distance, wraps_at }, Ordinals::Integers) => {
                let wraps = self.extent.iter().any(|end| end.abs_diff(value) as f64 >= wraps_at);
                (!wraps).then(|| value.saturating_add(outward * distance.floor() as i64))
            }
            (BoundKind::Within { distance, .. }, Ordinals::Floats) => {
                let limit = f64::from_bits(ordered_bits(value) as u64) + outward as f64 * distance;
                // One more, for the rounding of the sum.
                Some(float_ordinal(limit).saturating_add(outward))
            }
            (BoundKind::Within { .. }, Ordinals::Ranks { .. }) => None,
        }
    }
}

impl Ordinals {
    fn new(column: &ArrayRef) -> Result<Self> {
        let is_small = |value: i128| value.unsigned_abs() < DECIMAL_MAX;
        Ok(match column.data_type() {
            DataType::Date32 | DataType::Timestamp(..) => Self::Integers,
            integer if integer.is_signed_integer() => Self::Integers,
            DataType::Decimal128(..)
                if column.as_primitive::<Decimal128Type>().iter().flatten().all(is_small) =>
            {
                Self::Integers
            }
            float if float.is_floating() => Self::Floats,
            other => {
                let converter = RowConverter::new(vec![SortField::new(other.clone())])?;
                let values = converter.convert_columns(&[Arc::clone(column)])?;
                Self::Ranks { ascending: ascending_rows(&values), converter, values }
            }
        })
    }

    fn of(&self, column: &ArrayRef) -> Result<Vec<i64>> {
        Ok(match self {
            Self::Integers => match column.as_primitive_opt::<Decimal128Type>() {
                Some(decimals) => {
                    let clamped = |value: &i128| *value.clamp(&i64::MIN.into(), &i64::MAX.into()) as i64;
                    decimals.values().iter().map(clamped).collect()
                }
                None => cast(column, &DataType::Int64)?.as_primitive::<Int64Type>().values().to_vec(),
            },
            Self::Floats => {
                let floats = cast(column, &DataType::Float64)?;
                floats.as_primitive::<Float64Type>().values().iter().copied().map(float_ordinal).collect()
            }
            Self::Ranks { converter, values, ascending } => {
                let wanted = converter.convert_columns(&[Arc::clone(column)])?;
                let (mut ranks, mut below) = (vec![0; column.len()], 0);
                // In ascending order, each search stays near the last one, and so in the processor's cache.
                for row in ascending_rows(&wanted) {
                    let value = wanted.row(row as usize);
                    below += count_leading(&ascending[below..], |row| values.row(*row as usize) < value);
                    let is_present =
                        ascending.get(below).is_some_and(|row| values.row(*row as usize) == value);
                    // The values of the column get odd numbers, and those between them even ones.
                    ranks[row as usize] = 2 * below as i64 + i64::from(is_present);
                }
                ranks
            }
        })
    }
}

fn ascending_rows(values: &Rows) -> Vec<u32> {
    let mut rows: Vec<_> = values.iter().map(|value| value.data()).zip(0..).collect();
    rows.sort_unstable_by_key(|(value, _)| *value);
    rows.iter().map(|(_, row)| *row).collect()
}

/// Like [`slice::partition_point`], for a point near the start.
fn count_leading(rows: &[u32], is_leading: impl Fn(&u32) -> bool) -> usize {
    let mut end = 1;
    while rows.get(end - 1).is_some_and(&is_leading) {
        end *= 2;
    }
    end / 2 + rows[end / 2..rows.len().min(end - 1)].partition_point(is_leading)
}

fn null_rows(column: &ArrayRef) -> Vec<usize> {
    column.logical_nulls().map_or(Vec::new(), |nulls| (!nulls.inner()).set_indices().collect())
}
