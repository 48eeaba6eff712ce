//! Restores the order of the probe side after a join has spilled, because the plan above may rely on it. The
//! probe rows are numbered, and the output is sorted by those numbers.

use std::sync::Arc;

use arrow::{
    array::{RecordBatch, UInt64Array},
    datatypes::{DataType, Field, Schema, SchemaRef},
};
use datafusion::{
    common::JoinSide,
    execution::async_try_stream,
    physical_expr::{PhysicalSortExpr, expressions::Column},
    physical_plan::joins::utils::ColumnIndex,
};
use futures::StreamExt as _;

use super::{
    build::{Build, Side},
    spec::Join,
};
use crate::batch::{
    run::{Batches, Run},
    sort::sorted,
};

const NUMBER: &str = "probe row";

/// Like [`Build::probe`], but in the order of the probe side.
pub fn probe(build: Arc<Build>, join: &Join, side: Side, run: Run) -> Batches {
    let kept: Vec<usize> = (0..join.columns.len()).collect();
    let mut join = Join { schema: with_number(&join.schema), ..join.clone() };
    join.columns.push(ColumnIndex { index: side.schema.fields().len(), side: JoinSide::Right });
    let (schema, probing) = (Arc::clone(&join.schema), run.clone());
    let joined = async_try_stream(|mut output| async move {
        build.probe(&join, numbered(side), &probing, &mut output).await
    });
    let by_number = PhysicalSortExpr::new_default(Arc::new(Column::new(NUMBER, kept.len())));
    sorted(joined.boxed(), schema, [by_number].into(), run)
        .map(move |batch| Ok(batch?.project(&kept)?))
        .boxed()
}

fn numbered(side: Side) -> Side {
    let schema = with_number(&side.schema);
    let (batch_schema, mut next) = (Arc::clone(&schema), 0);
    let batches = side.batches.map(move |batch| {
        let (_, mut columns, rows) = batch?.into_parts();
        columns.push(Arc::new(UInt64Array::from_iter_values(next..next + rows as u64)));
        next += rows as u64;
        Ok(RecordBatch::try_new(Arc::clone(&batch_schema), columns)?)
    });
    Side { batches: batches.boxed(), schema }
}

fn with_number(schema: &SchemaRef) -> SchemaRef {
    let mut fields = schema.fields().to_vec();
    fields.push(Arc::new(Field::new(NUMBER, DataType::UInt64, false)));
    Arc::new(Schema::new_with_metadata(fields, schema.metadata().clone()))
}
