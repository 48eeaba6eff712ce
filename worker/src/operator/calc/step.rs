//! One filter or projection of a calc.

use std::sync::Arc;

use arrow::{
    array::{RecordBatch, RecordBatchOptions},
    compute::filter_record_batch,
    datatypes::{Field, Schema, SchemaRef},
};
use datafusion::{
    common::tree_node::{Transformed, TransformedResult as _, TreeNodeRecursion},
    error::Result,
    physical_expr::{PhysicalExprRef, expressions::Column},
};
use thalweg_plan::tree::Tree as _;

use crate::{
    evaluate::predicate::mask,
    expressions::{evaluate_to_array, lower},
};

/// Keeps the rows for which the predicate is true, or computes new columns.
pub enum Step {
    /// Only the columns of `kept` are copied. They are evaluated on all rows, so they must cost nothing.
    Filter {
        predicate: PhysicalExprRef,
        kept: Projection,
    },
    Project(Projection),
}

/// Expressions over the columns of `input`.
pub struct Projection {
    pub input: SchemaRef,
    pub exprs: Vec<PhysicalExprRef>,
    pub schema: SchemaRef,
}

impl Step {
    /// Returns `None` if a filter rejects every row.
    pub fn apply(&self, batch: &RecordBatch) -> Result<Option<RecordBatch>> {
        match self {
            Self::Project(projection) => projection.apply(batch).map(Some),
            Self::Filter { predicate, kept } => {
                let mask = mask(predicate, batch)?;
                Ok(match mask.true_count() {
                    0 => None,
                    all if all == batch.num_rows() => Some(kept.apply(batch)?),
                    _ => Some(filter_record_batch(&kept.apply(batch)?, &mask)?),
                })
            }
        }
    }

    /// Swaps in our own kernels. Other rewrites do not know them, so this comes last.
    pub fn lower(&mut self) -> Result<()> {
        let (exprs, input) = match self {
            Self::Filter { predicate, kept } => (std::slice::from_mut(predicate), &kept.input),
            Self::Project(Projection { input, exprs, .. }) => (exprs.as_mut_slice(), &*input),
        };
        exprs.iter_mut().try_for_each(|expr| lower(Arc::clone(expr), input).map(|faster| *expr = faster))
    }
}

impl Projection {
    /// Creates a projection without columns.
    pub fn empty(input: SchemaRef) -> Self {
        Self { input, exprs: Vec::new(), schema: Arc::new(Schema::empty()) }
    }

    /// Creates a projection that changes nothing.
    pub fn identity(input: SchemaRef) -> Self {
        let exprs = (0..input.fields().len()).map(|index| column(&input, index)).collect();
        Self { exprs, schema: Arc::clone(&input), input }
    }

    /// Returns the output column that holds `expr`, if there is one.
    pub fn find(&self, expr: &PhysicalExprRef) -> Option<PhysicalExprRef> {
        self.exprs.iter().position(|known| known == expr).map(|index| column(&self.schema, index))
    }

    /// Returns the output column that holds `expr`, which is appended if there is none.
    pub fn find_or_add(&mut self, expr: &PhysicalExprRef) -> Result<PhysicalExprRef> {
        if let Some(found) = self.find(expr) {
            return Ok(found);
        }
        let field = Field::clone(expr.return_field(&self.input)?.as_ref()).with_nullable(true);
        let fields = self.schema.fields().iter().cloned().chain([Arc::new(field)]);
        self.schema = Arc::new(Schema::new(fields.collect::<Vec<_>>()));
        self.exprs.push(Arc::clone(expr));
        Ok(column(&self.schema, self.exprs.len() - 1))
    }

    /// Applies [`replaced`] to each expression.
    pub fn rebase(&mut self, mut by: impl Replacement) -> Result<()> {
        self.exprs.iter_mut().try_for_each(|expr| replaced(expr, &mut by).map(|new| *expr = new))
    }

    fn apply(&self, batch: &RecordBatch) -> Result<RecordBatch> {
        let options = RecordBatchOptions::new().with_row_count(Some(batch.num_rows()));
        let columns =
            self.exprs.iter().map(|expr| evaluate_to_array(expr, batch)).collect::<Result<Vec<_>>>()?;
        Ok(RecordBatch::try_new_with_options(Arc::clone(&self.schema), columns, &options)?)
    }
}

/// Returns what takes the place of an expression, or `None` to look at its parts.
pub trait Replacement: FnMut(&PhysicalExprRef) -> Result<Option<PhysicalExprRef>> {}

impl<F: FnMut(&PhysicalExprRef) -> Result<Option<PhysicalExprRef>>> Replacement for F {}

/// Replaces the outermost parts of `expr` for which `by` has something.
pub fn replaced(expr: &PhysicalExprRef, mut by: impl Replacement) -> Result<PhysicalExprRef> {
    let replace = |part| {
        Ok(match by(&part)? {
            Some(new) => Transformed::new(new, true, TreeNodeRecursion::Jump),
            None => Transformed::no(part),
        })
    };
    Arc::clone(expr).transform_down(replace).data()
}

fn column(schema: &Schema, index: usize) -> PhysicalExprRef {
    Arc::new(Column::new(schema.field(index).name(), index))
}
