//! Chooses the row groups of a file that a scan reads, by the split's range and by their statistics.

use std::{
    collections::VecDeque,
    slice,
    sync::{Arc, LazyLock},
};

use arrow::{
    array::{ArrayRef, make_comparator},
    compute::SortOptions,
    datatypes::SchemaRef,
};
use datafusion::{
    common::Result,
    datasource::physical_plan::parquet::{
        PagePruningAccessPlanFilter, ParquetAccessPlan, ParquetFileMetrics, RowGroupAccess,
        RowGroupAccessPlanFilter,
    },
    physical_expr::{
        PhysicalExprRef,
        utils::{Guarantee, collect_columns},
    },
    physical_expr_common::physical_expr::snapshot_generation,
    physical_optimizer::pruning::{PruningPredicate, PruningPredicateBuilder},
    physical_plan::metrics::Count,
};
use datafusion_datasource::FileRange;
use parquet::{
    arrow::{
        arrow_reader::{ArrowReaderOptions, statistics::StatisticsConverter},
        async_reader::AsyncFileReader,
        parquet_column,
    },
    file::metadata::{
        ColumnChunkMetaData, PageIndexPolicy, ParquetMetaData, ParquetMetaDataReader, RowGroupMetaData,
    },
};

/// If more row groups than this are left, the rows are not clustered enough for the page index to matter.
const LOOKUP_GROUPS_MAX: usize = 4;

/// The row groups that are still to be read.
pub struct RowGroups {
    footer: Arc<ParquetMetaData>,
    stored: SchemaRef,
    waiting: VecDeque<usize>,
    pruning: Option<Pruning>,
    /// DataFusion's pruning counts in these. They are costly to create for each small file.
    metrics: LazyLock<ParquetFileMetrics>,
    skipped: Count,
}

struct Pruning {
    predicate: PhysicalExprRef,
    /// The versions of the predicate's runtime filters when the file was opened, and for `by_bounds`.
    first_generation: u64,
    generation: u64,
    by_bounds: Option<Arc<PruningPredicate>>,
}

impl RowGroups {
    /// Finds the groups that start in `range` and may match `predicate`, which refers to `stored`.
    pub fn new(
        footer: Arc<ParquetMetaData>,
        stored: SchemaRef,
        range: Option<&FileRange>,
        predicate: Option<PhysicalExprRef>,
    ) -> Self {
        let pruning = predicate.map(|predicate| {
            let generation = snapshot_generation(&predicate);
            Pruning {
                by_bounds: by_bounds(&predicate, &stored),
                predicate,
                first_generation: generation,
                generation,
            }
        });
        let new_metrics: fn() -> ParquetFileMetrics = || ParquetFileMetrics::new(0, "", &Default::default());
        let metrics = LazyLock::new(new_metrics);
        let mut groups =
            Self { footer, stored, waiting: VecDeque::new(), pruning, metrics, skipped: Count::new() };
        groups.waiting = groups.matching(groups.footer.row_groups(), range).into();
        groups
    }

    /// Counts in `skipped` the groups that their statistics have ruled out, and will rule out.
    pub fn counting(self, skipped: Count) -> Self {
        if self.pruning.is_some() {
            skipped.add(self.metrics.row_groups_pruned_statistics.pruned());
        }
        Self { skipped, ..self }
    }

    /// Puts the groups first that have the first values of a column, so that a Top-N can skip the others.
    pub fn sort_by(&mut self, column: &str, options: SortOptions) {
        let Ok(bounds) = self.first_values(column, options) else { return };
        if let Ok(compare) = make_comparator(&bounds, &bounds, options) {
            self.waiting.make_contiguous().sort_by(|one, other| compare(*one, *other));
        }
    }

    fn first_values(&self, column: &str, options: SortOptions) -> Result<ArrayRef> {
        let (schema, groups) = (self.footer.file_metadata().schema_descr(), self.footer.row_groups());
        let statistics = StatisticsConverter::try_new(column, &self.stored, schema)?;
        Ok(if options.descending {
            statistics.row_group_maxes(groups)?
        } else {
            statistics.row_group_mins(groups)?
        })
    }

    /// Returns the indices of all groups, for a predicate that does not change.
    pub fn all(self) -> Vec<usize> {
        self.waiting.into()
    }

    /// Returns the next group. A runtime filter may have become stricter, as that of a top-N does.
    pub fn next(&mut self) -> Option<&RowGroupMetaData> {
        loop {
            let index = self.waiting.pop_front()?;
            if !self.has_changed()
                || !self.matching(slice::from_ref(self.footer.row_group(index)), None).is_empty()
            {
                return Some(self.footer.row_group(index));
            }
            self.skipped.add(1);
        }
    }

    fn has_changed(&mut self) -> bool {
        let Some(pruning) = &mut self.pruning else { return false };
        let generation = snapshot_generation(&pruning.predicate);
        if generation != pruning.generation {
            (pruning.generation, pruning.by_bounds) =
                (generation, by_bounds(&pruning.predicate, &self.stored));
        }
        generation != pruning.first_generation
    }

    fn matching(&self, groups: &[RowGroupMetaData], range: Option<&FileRange>) -> Vec<usize> {
        let mut plan = RowGroupAccessPlanFilter::new(ParquetAccessPlan::new_all(groups.len()));
        if let Some(range) = range {
            plan.prune_by_range(groups, range);
        }
        if let Some(by_bounds) = self.pruning.as_ref().and_then(|pruning| pruning.by_bounds.as_ref()) {
            let schema = self.footer.file_metadata().schema_descr();
            plan.prune_by_statistics(&self.stored, schema, groups, by_bounds, &self.metrics);
        }
        plan.build().row_group_indexes()
    }

    /// Returns whether the scan looks for few rows, which a bloom filter or the page index can find without
    /// fetching whole column chunks.
    pub async fn is_lookup(&self, reader: &mut Box<dyn AsyncFileReader>) -> Result<bool> {
        let Some(Pruning { predicate, by_bounds: Some(by_bounds), .. }) = &self.pruning else {
            return Ok(false);
        };
        // A bloom filter cannot show that all values are one that `<>` excludes.
        let mut wanted =
            by_bounds.literal_guarantees().iter().filter(|values| values.guarantee == Guarantee::In);
        if wanted.any(|values| self.chunks(values.column.name()).any(has_useful_bloom_filter)) {
            return Ok(true);
        }
        let has_index = |name: &str| self.chunks(name).any(|chunk| chunk.column_index_offset().is_some());
        if self.waiting.len() > LOOKUP_GROUPS_MAX
            || !collect_columns(predicate).iter().any(|column| has_index(column.name()))
        {
            return Ok(false);
        }
        let footer = with_page_index(reader).await?;
        let mut plan = ParquetAccessPlan::new_none(footer.num_row_groups());
        self.waiting.iter().for_each(|group| plan.scan(*group));
        let all_rows = selected_rows(&plan, &footer);
        let (pages, schema) = (
            PagePruningAccessPlanFilter::new(predicate, Arc::clone(&self.stored)),
            footer.file_metadata().schema_descr(),
        );
        let plan = pages.prune_plan_with_page_index(plan, &self.stored, schema, &footer, &self.metrics);
        Ok(selected_rows(&plan, &footer) < all_rows / 4)
    }

    fn chunks(&self, name: &str) -> impl Iterator<Item = &ColumnChunkMetaData> {
        let leaf = parquet_column(self.footer.file_metadata().schema_descr(), &self.stored, name);
        let leaf = leaf.map(|(leaf, _)| leaf);
        self.waiting.iter().filter_map(move |group| Some(self.footer.row_group(*group).column(leaf?)))
    }
}

/// A filter of this size holds about a thousand values. DuckDB also writes one for columns with a handful,
/// which nearly every row group has all of.
fn has_useful_bloom_filter(chunk: &ColumnChunkMetaData) -> bool {
    chunk.bloom_filter_offset().is_some() && chunk.bloom_filter_length().is_none_or(|bytes| bytes >= 1 << 10)
}

fn by_bounds(predicate: &PhysicalExprRef, stored: &SchemaRef) -> Option<Arc<PruningPredicate>> {
    PruningPredicateBuilder::new().with_file_schema(Arc::clone(stored)).build(Arc::clone(predicate))
}

async fn with_page_index(reader: &mut Box<dyn AsyncFileReader>) -> Result<Arc<ParquetMetaData>> {
    let options = ArrowReaderOptions::new().with_page_index_policy(PageIndexPolicy::Skip);
    let footer = reader.get_metadata(Some(&options)).await?;
    if footer.column_index().is_some() && footer.offset_index().is_some() {
        return Ok(footer);
    }
    let mut indexed = ParquetMetaDataReader::new_with_metadata(Arc::unwrap_or_clone(footer))
        .with_page_index_policy(PageIndexPolicy::Optional);
    indexed.load_page_index(reader).await?;
    Ok(Arc::new(indexed.finish()?))
}

fn selected_rows(plan: &ParquetAccessPlan, footer: &ParquetMetaData) -> u64 {
    let rows = plan.inner().iter().zip(footer.row_groups()).map(|(access, group)| match access {
        RowGroupAccess::Skip => 0,
        RowGroupAccess::Scan => group.num_rows().unsigned_abs(),
        RowGroupAccess::Selection(selection) => selection.row_count() as u64,
    });
    rows.fold(0, u64::saturating_add)
}
