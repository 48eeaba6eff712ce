//! Turns the column chunks of a file's row groups into batches of the rows that pass all conditions.

use std::{collections::BTreeSet, ops::Range, sync::Arc};

use arrow::{
    array::{RecordBatch, RecordBatchOptions},
    datatypes::{Schema, SchemaRef},
};
use bytes::Bytes;
use datafusion::{
    common::Result,
    physical_expr::{
        PhysicalExprRef, expressions,
        utils::{collect_columns, reassign_expr_columns},
    },
};
use parquet::file::metadata::{ColumnChunkMetaData, ParquetMetaData, RowGroupMetaData};

use super::{
    Condition,
    check::{Check, CheckedColumn as _},
    column::Column,
    corrupt,
    pages::{Pages, is_readable},
    selection::Selection,
    values::Layout,
};
use crate::parquet::leaves;

/// Batches of many columns have fewer rows, so that their buffers are reused and stay in the CPU's cache.
const BATCH_VALUES_MAX: usize = 1 << 20;
/// With fewer rows, the fixed cost of each array outweighs that gain.
const WIDE_BATCH_ROWS_MIN: usize = 1024;

/// Reads some columns of one file.
#[derive(Clone)]
pub struct Decoder {
    /// The columns that are read: first those of `projected`, then those that are only checked.
    leaves: Vec<(usize, Layout)>,
    checks: Vec<Check>,
    projected: SchemaRef,
    /// The output columns, computed from those of `projected`.
    projection: Vec<PhysicalExprRef>,
    output: SchemaRef,
    selection: Selection,
}

/// A row group that is being read.
pub struct RowGroup {
    columns: Vec<Column>,
    /// The rows that were last checked.
    window: Range<usize>,
    unread: Range<usize>,
}

impl RowGroup {
    /// Returns how many rows have not been read.
    pub fn rows_left(&self) -> usize {
        self.unread.len()
    }
}

impl Decoder {
    /// Prepares to read a file whose columns, to which all expressions refer, are `stored`.
    ///
    /// Returns `None` if a column that is needed has a type or an encoding that is left to the library.
    pub fn new(
        footer: &ParquetMetaData,
        stored: &Schema,
        conditions: Vec<Condition>,
        projection: Vec<PhysicalExprRef>,
        output: SchemaRef,
    ) -> Result<Option<Self>> {
        let projected = names(projection.iter());
        let checked = names(conditions.iter().map(|condition| &condition.expression));
        let stored = leaves::by_name(footer, stored);
        let mut leaves = Vec::new();
        let mut fields = Vec::new();
        for name in projected.iter().chain(checked.difference(&projected)) {
            let schema = footer.file_metadata().schema_descr();
            let Some(&(leaf, field)) = stored.get(name.as_str()) else { return Ok(None) };
            let layout = Layout::of(&schema.column(leaf), field.data_type())
                .filter(|_| is_leaf_readable(footer, leaf));
            let Some(layout) = layout else { return Ok(None) };
            leaves.push((leaf, layout));
            fields.push(Arc::clone(field));
        }
        let (projected, read) = (Arc::new(Schema::new(&fields[..projected.len()])), Schema::new(fields));
        let checks =
            conditions.into_iter().map(|condition| Check::new(condition, &read)).collect::<Result<_>>()?;
        let projection = projection.into_iter().map(|column| reassign(column, &projected));
        let projection = projection.collect::<Result<_>>()?;
        Ok(Some(Self { leaves, checks, projected, projection, output, selection: Selection::default() }))
    }

    /// Copies an unused decoder for a file with the same schema, unless an encoding is left to the library.
    pub fn for_file(&self, footer: &ParquetMetaData) -> Option<Self> {
        self.leaves.iter().all(|(leaf, _)| is_leaf_readable(footer, *leaf)).then(|| self.clone())
    }

    /// Returns the parts of the file that [`Self::start`] needs.
    pub fn ranges(&self, group: &RowGroupMetaData) -> Result<Vec<Range<u64>>> {
        let range = |chunk: &ColumnChunkMetaData| {
            let start =
                u64::try_from(chunk.dictionary_page_offset().unwrap_or(chunk.data_page_offset())).ok()?;
            Some(start..start + u64::try_from(chunk.compressed_size()).ok()?)
        };
        let ranges = self.leaves.iter().map(|(leaf, _)| range(group.column(*leaf))).collect::<Option<_>>();
        Ok(ranges.ok_or_else(|| corrupt("a column has a negative offset or size"))?)
    }

    /// Starts to read a row group from the bytes of its [ranges](Self::ranges).
    pub fn start(&mut self, group: &RowGroupMetaData, chunks: Vec<Bytes>) -> Result<RowGroup> {
        self.checks.iter_mut().for_each(Check::start_row_group);
        let rows =
            usize::try_from(group.num_rows()).map_err(|_| corrupt("a row group has a negative size"))?;
        let columns = chunks.into_iter().enumerate().map(|(column, bytes)| self.column(group, column, bytes));
        Ok(RowGroup { columns: columns.collect::<Result<_>>()?, unread: 0..rows, window: 0..0 })
    }

    /// Returns whether a condition reads the chunk at this position among the ranges. The other chunks may be
    /// empty at the start, and be [added](Self::add_chunk) before the first row is taken.
    pub fn is_checked(&self, column: usize) -> bool {
        self.checks.iter().any(|check| check.reads(column))
    }

    /// Supplies a chunk that was empty at the start.
    pub fn add_chunk(
        &self,
        to: &mut RowGroup,
        group: &RowGroupMetaData,
        column: usize,
        bytes: Bytes,
    ) -> Result<()> {
        to.columns[column] = self.column(group, column, bytes)?;
        Ok(())
    }

    fn column(&self, group: &RowGroupMetaData, column: usize, bytes: Bytes) -> Result<Column> {
        let (leaf, layout) = &self.leaves[column];
        Ok(Column::new(Pages::new(group.column(*leaf), bytes, layout.clone(), group.num_rows() as usize)?))
    }

    /// Reads up to `rows` rows, and returns those that pass. Returns `None` if none does.
    pub fn read(&mut self, group: &mut RowGroup, rows: usize) -> Result<Option<RecordBatch>> {
        (self.select(group, rows)? > 0).then(|| self.take(group)).transpose()
    }

    /// Applies the conditions to up to `rows` rows, and returns how many pass.
    pub fn select(&mut self, group: &mut RowGroup, rows: usize) -> Result<usize> {
        let rows_left = group.rows_left();
        let rows = rows.min((BATCH_VALUES_MAX / self.leaves.len().max(1)).max(WIDE_BATCH_ROWS_MIN));
        let window = group.unread.start..group.unread.start + rows.min(rows_left);
        group.unread.start = window.end;
        self.selection.reset(window.len());
        for check in &mut self.checks {
            if self.selection.len() > 0 {
                check.apply(&mut group.columns, &window, rows_left, &mut self.selection)?;
            }
        }
        self.checks.sort_by(|one, other| one.rank().total_cmp(&other.rank()));
        group.window = window;
        Ok(self.selection.len())
    }

    /// Returns the rows that were last selected, of which there must be some.
    pub fn take(&self, group: &mut RowGroup) -> Result<RecordBatch> {
        let columns = group.columns[..self.projected.fields().len()].iter_mut().map(|column| {
            column.load(&group.window)?;
            column.take(&self.selection)
        });
        let columns = columns.collect::<Result<_>>()?;
        let options = RecordBatchOptions::new().with_row_count(Some(self.selection.len()));
        let batch = RecordBatch::try_new_with_options(Arc::clone(&self.projected), columns, &options)?;
        let columns =
            self.projection.iter().map(|column| column.evaluate(&batch)?.into_array(batch.num_rows()));
        let columns = columns.collect::<Result<_>>()?;
        Ok(RecordBatch::try_new_with_options(Arc::clone(&self.output), columns, &options)?)
    }
}

fn names<'a>(expressions: impl Iterator<Item = &'a PhysicalExprRef>) -> BTreeSet<String> {
    expressions.flat_map(collect_columns).map(|column| column.name().to_owned()).collect()
}

fn is_leaf_readable(footer: &ParquetMetaData, leaf: usize) -> bool {
    footer.row_groups().iter().all(|group| is_readable(group.column(leaf), group.num_rows()))
}

/// Makes an expression refer to a schema whose fields are sorted by name.
fn reassign(expression: PhysicalExprRef, sorted: &Schema) -> Result<PhysicalExprRef> {
    if let Some(column) = expression.downcast_ref::<expressions::Column>()
        && let Ok(index) = sorted.fields().binary_search_by(|field| field.name().as_str().cmp(column.name()))
    {
        return Ok(Arc::new(expressions::Column::new(column.name(), index)));
    }
    reassign_expr_columns(expression, sorted)
}
