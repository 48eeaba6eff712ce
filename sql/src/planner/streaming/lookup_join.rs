//! Plans lookup joins (`FOR SYSTEM_TIME AS OF` processing time), which join each row with the table's current
//! contents.
//!
//! Each subtask either caches the whole table or queries the external system by key.
//!
//! `Dimension` describes that table, and `AsyncLookup` holds the settings for asynchronous lookups.

use std::sync::Arc;

use datafusion::{
    arrow::datatypes::{DataType, Field},
    common::{DFSchemaRef, JoinType},
    logical_expr::{Join, LogicalPlan, ident, lit},
};
use thalweg_graph::{sql_error::SqlErrorCode, table::TableDescriptor};
use thalweg_plan::{
    connect::LookupKind,
    exec::codec,
    stream::{KeyColumn, LookupByKey, LookupJoinSpec, MATCHES, OperatorKind},
    versions::{AsyncLookup, Dimension},
};

use super::{
    lookup_key,
    stream::{Stream, fields_of, schema_of},
    translate::Translator,
    version_side::VersionSide,
    vertex::encode_columns,
};
use crate::error::PlanError;

impl Translator<'_> {
    /// Chains the lookup to the left input. No exchange is needed, because every subtask can access the whole
    /// table. Only a changelog is partitioned, so that a retraction meets the stored matches of its row.
    pub(super) async fn lookup_join(
        &mut self,
        join: &Join,
        left: Stream,
        side: &VersionSide<'_>,
    ) -> Result<Stream, PlanError> {
        let dimension = &side.as_of.dimension;
        let Some(table) = &dimension.table else {
            return Err(cannot_look_up(
                dimension,
                "is a view or a `WITH` query: name its table, and join the rest to the result",
            ));
        };
        if join.on.is_empty() {
            return Err(cannot_look_up(dimension, "needs a key: write `ON t.key = ...`"));
        }
        let mut by_key = match self.connectors.lookup(table)? {
            LookupKind::ByKey => Some(lookup_by_key(join, dimension, table, self.async_lookup)?),
            LookupKind::Whole
                if dimension
                    .async_lookup
                    .as_ref()
                    .is_some_and(|async_lookup| async_lookup.retry.is_some()) =>
            {
                let why = "is fully cached, so a retry cannot find new rows: remove `retry-predicate` \
                           from its `LOOKUP` hint";
                return Err(cannot_look_up(dimension, why));
            }
            LookupKind::Whole => None,
        };
        // A retraction must not overtake its row.
        by_key.iter_mut().for_each(|by_key| by_key.async_lookup.in_order |= left.updating);
        let Some((scan, rows)) = VersionSide::scan(&join.right) else {
            return Err(cannot_look_up(dimension, "is not a plain table scan"));
        };
        let width = table.readable_columns().count();
        let projection = scan.projection.clone().unwrap_or_else(|| (0..width).collect());
        let rows = self.embedded_plan(&LogicalPlan::clone(&rows)).await?;
        let (left_on, right_on): (Vec<_>, Vec<_>) = join.on.iter().cloned().unzip();
        let left_keys = self.physical_all(&left_on, &left)?;
        let right = Stream::new(left.vertex, join.right.schema().clone());
        let right_keys = self.physical_all(&right_on, &right)?;
        let filter = join.filter.as_ref().map(|filter| self.physical(filter, &join.schema)).transpose()?;
        let on: Vec<String> = join.on.iter().map(|(left, right)| format!("{left} = {right}")).collect();
        let condition = filter.as_ref().map_or(String::new(), |filter| format!(", filter=[{filter}]"));
        let how = by_key
            .as_ref()
            .map_or(String::new(), |by_key| format!(", {}", format_async_options(&by_key.async_lookup)));
        let display = format!(
            "LookupJoin: type=[{}], table=[{}], on=[{}]{condition}{how}",
            join.join_type,
            dimension.name,
            on.join(", ")
        );
        let vertex = if left.updating { self.key_by(&left, &left_keys)? } else { left.vertex };
        let output =
            Stream { vertex, schema: joined_schema(join, &left)?, state_ttl_ms: None, ..left.clone() };
        let spec = || -> datafusion::error::Result<LookupJoinSpec> {
            Ok(LookupJoinSpec {
                keeps_all: join.join_type == JoinType::Left,
                table: table.clone(),
                projection: projection.iter().map(|column| *column as u32).collect(),
                rows: codec::encode(&rows)?,
                left_keys: left_keys.iter().map(codec::encode_expr).collect::<Result<_, _>>()?,
                right_keys: right_keys.iter().map(codec::encode_expr).collect::<Result<_, _>>()?,
                filter: filter.as_ref().map(codec::encode_expr).transpose()?,
                by_key: by_key.clone(),
                columns: encode_columns(output.columns()?.inner())?,
            })
        };
        let kind = OperatorKind::LookupJoin(Box::new(spec()?));
        self.graph.vertices[vertex].push("LookupJoin", display, kind);
        if !left.updating {
            return Ok(output);
        }
        self.match_retractions(&output, &left_keys, &self.row_identity(&left)?)?;
        if join.join_type != JoinType::Left {
            self.keep_rows(&output, &ident(MATCHES).gt(lit(0_u64)))?;
        }
        let mut columns = output.forwarded();
        columns.pop();
        self.project(output, columns)
    }
}

/// Returns the columns of the lookup operator. For a changelog, even an inner join pads rows with NULLs.
fn joined_schema(join: &Join, left: &Stream) -> datafusion::error::Result<DFSchemaRef> {
    if !left.updating {
        return Ok(Arc::clone(&join.schema));
    }
    let mut fields = fields_of(&join.schema);
    for (_, field) in &mut fields[left.schema.fields().len()..] {
        Arc::make_mut(field).set_nullable(true);
    }
    fields.push((None, Arc::new(Field::new(MATCHES, DataType::UInt64, false))));
    schema_of(fields)
}

/// Derives the lookup key from the equality conditions whose right side is a plain table column.
fn lookup_by_key(
    join: &Join,
    dimension: &Dimension,
    table: &TableDescriptor,
    async_lookup: AsyncLookup,
) -> Result<LookupByKey, PlanError> {
    let place = |name: &str| table.readable_columns().position(|column| column.name == name);
    let keys = join.on.iter().enumerate().filter_map(|(equal_to, (_, right))| {
        let column = place(&lookup_key::column_of(right, &join.right)?)?;
        Some(KeyColumn { column: column as u32, equal_to: equal_to as u32 })
    });
    let key: Vec<KeyColumn> = keys.collect();
    if key.is_empty() {
        return Err(cannot_look_up(
            dimension,
            "needs one of its columns as the key: write `ON t.column = ...`, and compute on the other side",
        ));
    }
    Ok(LookupByKey { key, async_lookup: async_lookup.hinted(&dimension.async_lookup.unwrap_or_default()) })
}

fn format_async_options(async_lookup: &AsyncLookup) -> String {
    let order = if async_lookup.in_order { "ordered" } else { "unordered" };
    let retry = async_lookup
        .retry
        .map(|retry| format!(", retry={} after {} ms", retry.attempts, retry.delay.as_millis()));
    format!(
        "async=[{order}, capacity={}, timeout={} ms{}]",
        async_lookup.capacity,
        async_lookup.timeout.as_millis(),
        retry.unwrap_or_default()
    )
}

fn cannot_look_up(dimension: &Dimension, why: &str) -> PlanError {
    let message =
        format!("`{}` cannot be looked up `FOR SYSTEM_TIME AS OF` processing time: it {why}", dimension.name);
    PlanError::new(SqlErrorCode::Invalid, message).at(dimension.position)
}
