//! Rules out stripes by their statistics, and row groups by their statistics and Bloom filters.

use std::{cmp::Ordering, collections::HashSet, ops::Range, sync::Arc};

use arrow::{
    array::{ArrayRef, BooleanArray, UInt64Array},
    datatypes::{DataType, SchemaRef},
};
use datafusion::{
    common::{Column, ScalarValue, pruning::PruningStatistics},
    physical_expr::{
        PhysicalExprRef,
        utils::{Guarantee, collect_columns},
    },
    physical_optimizer::pruning::{PruningPredicate, PruningPredicateBuilder},
};
use orc_rust::{proto::stream::Kind, schema::DataType as OrcType};
use thalweg_connector_core::error::Cause;
use thalweg_plan::functions::zone::Zone;

use super::{
    bloom::{self, BloomFilter},
    bounds::ColumnBounds,
    columns::FileColumn,
    message,
    origin::FileOrigin,
    stripe::{ENTRY_STATISTICS, Stripe},
};

/// Bloom filters are decompressed for the whole stripe, which does not pay if a smaller share of it is left.
const BLOOM_SHARE_MIN: f64 = 0.1;
/// Among more values than this, one is nearly always a false positive.
const BLOOM_VALUES_MAX: usize = 256;

/// A scan's conditions at one time. Those of joins and of a Top-N get stricter.
pub struct Pruning<'a> {
    predicate: Arc<PruningPredicate>,
    origin: &'a FileOrigin,
    columns: Vec<PrunedColumn<'a>>,
}

struct PrunedColumn<'a> {
    name: &'a str,
    file: &'a FileColumn,
    /// The values of which a row must have one, in ascending order.
    wanted: Option<Vec<ScalarValue>>,
}

impl<'a> Pruning<'a> {
    /// Returns `None` if nothing can be ruled out. `predicate` refers to `schema`, whose columns are `found`.
    pub fn new(
        predicate: &PhysicalExprRef,
        schema: &'a SchemaRef,
        found: &'a [Option<FileColumn>],
        origin: &'a FileOrigin,
    ) -> Option<Self> {
        let predicate = PruningPredicateBuilder::new()
            .with_file_schema(Arc::clone(schema))
            .build(Arc::clone(predicate))?;
        let column = |index: usize| {
            let field = schema.field(index);
            // A column that Hive has retyped has another order, and other NULLs.
            let file = found[index]
                .as_ref()
                .filter(|file| file.data_type == *field.data_type() && origin.has_statistics(&file.stored))?;
            Some(PrunedColumn {
                name: field.name(),
                file,
                wanted: wanted_values(&predicate, field.name(), field.data_type()),
            })
        };
        let columns: Vec<_> =
            collect_columns(predicate.orig_expr()).iter().filter_map(|read| column(read.index())).collect();
        (!columns.is_empty()).then_some(Self { predicate, origin, columns })
    }

    /// Returns whether a stripe with this message `StripeStatistics` may have a row that passes.
    pub fn keeps_stripe(&self, statistics: &[u8], rows: u64) -> bool {
        let all = message::fields(statistics).unwrap_or_default();
        let bounds = self.columns.iter().map(|column| {
            Some(vec![ColumnBounds::decode(
                all.get(column.file.stored.column_index())?.bytes,
                column.file,
                rows,
                false,
            )])
        });
        self.prune(&bounds.collect::<Vec<_>>(), vec![rows])[0]
    }

    /// Returns the row groups that may have a row that passes. The row indexes must have been fetched.
    pub async fn row_groups(&self, stripe: &Stripe) -> Result<Vec<Range<usize>>, Cause> {
        let rows = |group: usize| stripe.rows_of(&(group..group + 1)).len() as u64;
        let of_column = |column: &PrunedColumn<'_>| {
            let mut rows = (0..stripe.row_groups()).map(rows);
            stripe.index(column.file.stored.column_index(), Kind::RowIndex, |entry| {
                let statistics = message::bytes(entry, ENTRY_STATISTICS);
                Some(ColumnBounds::decode(statistics, column.file, rows.next()?, stripe.zone == Zone::UTC))
            })
        };
        let bounds: Vec<_> = self.columns.iter().map(of_column).collect();
        if bounds.iter().all(Option::is_none) {
            return Ok(vec![0..stripe.row_groups()]);
        }
        let mut kept = self.prune(&bounds, (0..stripe.row_groups()).map(rows).collect());
        for column in &self.columns {
            if kept.iter().filter(|is_kept| **is_kept).count() as f64 > kept.len() as f64 * BLOOM_SHARE_MIN {
                self.apply_bloom_filters(stripe, column, &mut kept).await?;
            }
        }
        let kept: Vec<usize> = (0..kept.len()).filter(|group| kept[*group]).collect();
        Ok(kept.chunk_by(|one, next| one + 1 == *next).map(|run| run[0]..run[0] + run.len()).collect())
    }

    fn prune(&self, bounds: &[Option<Vec<ColumnBounds>>], rows: Vec<u64>) -> Vec<bool> {
        let statistics = Statistics { columns: &self.columns, bounds, rows: rows.into() };
        let mut kept =
            self.predicate.prune(&statistics).unwrap_or_else(|_| vec![true; statistics.rows.len()]);
        // DataFusion compares only short lists with the bounds.
        for (column, bounds) in self.columns.iter().zip(bounds) {
            let (Some(wanted), Some(bounds)) = (&column.wanted, bounds) else { continue };
            for (is_kept, bounds) in kept.iter_mut().zip(bounds) {
                *is_kept &= bounds.range.as_ref().is_none_or(|[min, max]| {
                    wanted.get(wanted.partition_point(|value| value < min)).is_some_and(|value| value <= max)
                });
            }
        }
        kept
    }

    async fn apply_bloom_filters(
        &self,
        stripe: &Stripe,
        column: &PrunedColumn<'_>,
        kept: &mut [bool],
    ) -> Result<(), Cause> {
        let id = column.file.stored.column_index();
        let is_known = stripe.encoding(id)?.bloom_version <= bloom::VERSION;
        let kind = [Kind::BloomFilterUtf8, Kind::BloomFilter].into_iter().find(|kind| {
            is_known
                && !stripe.range(id, *kind).is_empty()
                && self.origin.has_bloom_filters(&column.file.stored, *kind)
        });
        let Some(kind) = kind else { return Ok(()) };
        let Some(hashes) = column.hashes() else { return Ok(()) };
        stripe.chunks.fetch(vec![stripe.range(id, kind)]).await?;
        let found = stripe.index(id, kind, |entry| {
            BloomFilter::decode(entry).map(|filter| hashes.iter().any(|hash| filter.may_contain(*hash)))
        });
        kept.iter_mut().zip(found.unwrap_or_default()).for_each(|(is_kept, is_found)| *is_kept &= is_found);
        Ok(())
    }
}

impl PrunedColumn<'_> {
    /// Hashes the wanted values, if the file would have the same hashes for them.
    fn hashes(&self) -> Option<Vec<u64>> {
        let wanted = self.wanted.as_ref().filter(|wanted| wanted.len() <= BLOOM_VALUES_MAX)?;
        let is_as_stored = match (&self.file.stored, wanted.first()?) {
            (OrcType::Date { .. }, ScalarValue::Date32(Some(day))) => {
                *day >= crate::rebase::FIRST_GREGORIAN_DAY
            }
            _ => self.file.data_type.is_integer() || self.file.data_type == DataType::Utf8View,
        };
        bloom::hashes(&is_as_stored.then(|| array(wanted.clone()))??).ok()
    }
}

fn wanted_values(predicate: &PruningPredicate, name: &str, data_type: &DataType) -> Option<Vec<ScalarValue>> {
    let mut lists = predicate.literal_guarantees().iter();
    let list = lists.find(|list| list.guarantee == Guarantee::In && list.column.name() == name)?;
    let mut values: Vec<_> = list.literals.iter().filter(|value| !value.is_null()).cloned().collect();
    if data_type.is_nested() || values.iter().any(|value| value.data_type() != *data_type) {
        return None;
    }
    values.sort_unstable_by(|one, other| one.partial_cmp(other).unwrap_or(Ordering::Equal));
    Some(values)
}

fn array(values: Vec<ScalarValue>) -> Option<ArrayRef> {
    ScalarValue::iter_to_array(values).ok()
}

/// Of one stripe, or of its row groups.
struct Statistics<'a> {
    columns: &'a [PrunedColumn<'a>],
    bounds: &'a [Option<Vec<ColumnBounds>>],
    rows: UInt64Array,
}

impl Statistics<'_> {
    fn of(&self, column: &Column) -> Option<&[ColumnBounds]> {
        self.bounds[self.columns.iter().position(|known| known.name == column.name())?].as_deref()
    }

    fn ends(&self, column: &Column, end: usize) -> Option<ArrayRef> {
        let ends = self.of(column)?.iter().map(|bounds| Some(&bounds.range.as_ref()?[end]));
        let unknown = ScalarValue::try_new_null(&ends.clone().flatten().next()?.data_type()).ok()?;
        array(ends.map(|end| end.unwrap_or(&unknown).clone()).collect())
    }
}

impl PruningStatistics for Statistics<'_> {
    fn min_values(&self, column: &Column) -> Option<ArrayRef> {
        self.ends(column, 0)
    }

    fn max_values(&self, column: &Column) -> Option<ArrayRef> {
        self.ends(column, 1)
    }

    fn num_containers(&self) -> usize {
        self.rows.len()
    }

    fn null_counts(&self, column: &Column) -> Option<ArrayRef> {
        Some(Arc::new(self.of(column)?.iter().map(|bounds| bounds.nulls).collect::<UInt64Array>()))
    }

    fn row_counts(&self) -> Option<ArrayRef> {
        Some(Arc::new(self.rows.clone()))
    }

    fn contained(&self, _: &Column, _: &HashSet<ScalarValue>) -> Option<BooleanArray> {
        None
    }
}
