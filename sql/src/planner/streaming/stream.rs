//! What the planner knows about the rows between two streaming operators: schema, changelog mode, time
//! attributes and windows.

use std::{fmt, sync::Arc};

use datafusion::{
    arrow::datatypes::FieldRef,
    common::{Column, DFSchema, DFSchemaRef, DataFusionError, Result, TableReference},
    logical_expr::Expr,
    physical_expr::expressions::Column as PhysicalColumn,
    physical_plan::projection::ProjectionExpr,
};
use thalweg_plan::{
    bare_expr::unaliased,
    functions::temporal::PROCTIME,
    panes::{Panes, WindowBound},
    stream::changelog::{WEIGHT, weight_field},
};

use crate::window::LOCAL_TIME;

/// A field together with its table qualifier.
pub(super) type QualifiedField = (Option<TableReference>, FieldRef);

/// The output of a translated subplan.
#[derive(Clone)]
pub(super) struct Stream {
    /// Index of the producing vertex.
    pub vertex: usize,
    /// The row columns, without the weight. While windows are pending, this lacks the window columns and may
    /// have hidden columns that the logical plan lacks.
    pub schema: DFSchemaRef,
    /// Whether rows can be retracted. If so, a weight column follows the row columns. It replaces Flink's
    /// `RowKind`: 1 inserts a row and -1 retracts it.
    pub updating: bool,
    /// The event time attributes.
    pub rowtimes: Vec<Column>,
    /// The columns that hold event time plus a constant, with that constant in milliseconds.
    pub shifted_times: Vec<(Column, i64)>,
    /// Windows that have not been assigned yet, because nothing has read their columns.
    pub pending: Option<PendingWindows>,
    /// The window columns of rows that have been assigned a window. The watermark passes a window's end only
    /// after all its rows.
    pub window_columns: Vec<(Column, WindowBound)>,
    /// The processing time attributes.
    pub proctimes: Vec<Column>,
    /// The processing times that have passed a regular join. Only a window takes them for attributes.
    pub joined_proctimes: Vec<Column>,
    /// The TTL from a `STATE_TTL` hint, for the next join or aggregation.
    pub state_ttl_ms: Option<u64>,
}

/// A window table function whose evaluation is deferred.
///
/// Assigning windows copies each row once per window. A window aggregation avoids this by working on panes
/// (Flink's slices), so windows are assigned only if another operator needs them.
#[derive(Clone)]
pub(super) struct PendingWindows {
    pub windows: PendingKind,
    /// The time column, in the stream's schema.
    pub time: Column,
    /// The window columns, named as in the logical plan.
    pub columns: Vec<(QualifiedField, WindowBound)>,
}

/// The definition of pending windows. Session keys are columns of the stream's schema.
#[derive(Clone)]
pub(super) enum PendingKind {
    /// `TUMBLE`, `HOP` or `CUMULATE`.
    Fixed(Panes),
    Session {
        gap_ms: i64,
        keys: Vec<Column>,
    },
}

impl fmt::Display for PendingKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            PendingKind::Fixed(panes) => panes.fmt(f),
            PendingKind::Session { gap_ms, keys } => {
                let keys: Vec<&str> = keys.iter().map(|key| key.name.as_str()).collect();
                write!(f, "SESSION(gap={gap_ms} ms, keys=[{}])", keys.join(", "))
            }
        }
    }
}

impl PendingWindows {
    /// Applies `rename` to the time column and the session keys.
    pub fn renamed<E>(mut self, mut rename: impl FnMut(&Column) -> Result<Column, E>) -> Result<Self, E> {
        self.time = rename(&self.time)?;
        if let PendingKind::Session { keys, .. } = &mut self.windows {
            keys.iter_mut().try_for_each(|key| {
                *key = rename(key)?;
                Ok(())
            })?;
        }
        Ok(self)
    }

    /// Returns which window column `expr` is, if it is a plain reference to one.
    pub fn bound(&self, expr: &Expr) -> Option<WindowBound> {
        let Expr::Column(column) = unaliased(expr) else { return None };
        self.columns.iter().find(|(field, _)| is_column(field, column)).map(|(_, bound)| *bound)
    }

    /// Returns whether `expr` reads a window column.
    pub fn is_used_by(&self, expr: &Expr) -> bool {
        expr.column_refs()
            .into_iter()
            .any(|column| self.columns.iter().any(|(field, _)| is_column(field, column)))
    }
}

impl Stream {
    /// Creates an append-only stream without time attributes.
    pub fn new(vertex: usize, schema: DFSchemaRef) -> Self {
        let (rowtimes, window_columns, proctimes) = (Vec::new(), Vec::new(), Vec::new());
        Self {
            vertex,
            schema,
            updating: false,
            rowtimes,
            shifted_times: Vec::new(),
            pending: None,
            window_columns,
            proctimes,
            joined_proctimes: Vec::new(),
            state_ttl_ms: None,
        }
    }

    /// Makes `window_time` the only event time attribute. Rows that are emitted when their window closes are
    /// late by any other time column.
    pub fn with_window_rowtime(mut self) -> Self {
        let rowtimes = self.window_columns.iter().filter(|(_, bound)| *bound == WindowBound::Time);
        self.rowtimes = rowtimes.map(|(column, _)| column.clone()).collect();
        self.shifted_times.clear();
        self
    }

    /// Returns the physical schema, which includes the weight if the stream is updating.
    pub fn columns(&self) -> Result<DFSchemaRef> {
        if !self.updating {
            return Ok(Arc::clone(&self.schema));
        }
        let mut fields = fields_of(&self.schema);
        fields.push((None, Arc::new(weight_field())));
        schema_of(fields)
    }

    /// Returns a projection expression that forwards the weight, if the stream has one.
    pub fn weight(&self) -> Option<ProjectionExpr> {
        let weight = || Arc::new(PhysicalColumn::new(WEIGHT, self.schema.fields().len()));
        self.updating.then(|| ProjectionExpr { expr: weight(), alias: WEIGHT.to_owned() })
    }

    /// Returns whether the column is an event time attribute.
    pub fn is_rowtime(&self, column: &Column) -> bool {
        let index = self.schema.maybe_index_of_column(column);
        index.is_some() && self.rowtimes.iter().any(|time| self.schema.maybe_index_of_column(time) == index)
    }

    /// Returns how far the column is ahead of event time, if it is one of the `shifted_times`.
    pub fn shift_ms(&self, column: &Column) -> Option<i64> {
        let index = Some(self.schema.maybe_index_of_column(column)?);
        let found =
            self.shifted_times.iter().find(|(time, _)| self.schema.maybe_index_of_column(time) == index);
        found.map(|(_, shift_ms)| *shift_ms)
    }

    /// Makes `time` the only event time attribute, after an operator whose watermarks apply to no other.
    pub fn with_rowtime(self, time: &Column) -> Self {
        Self { rowtimes: vec![time.clone()], shifted_times: Vec::new(), ..self }
    }

    /// Returns which assigned window column `expr` is, if it is a plain reference to one.
    pub fn window_column(&self, expr: &Expr) -> Option<WindowBound> {
        let Expr::Column(column) = unaliased(expr) else { return None };
        let index = self.schema.maybe_index_of_column(column)?;
        let is_match =
            |window_column: &Column| self.schema.maybe_index_of_column(window_column) == Some(index);
        self.window_columns.iter().find(|(window_column, _)| is_match(window_column)).map(|(_, bound)| *bound)
    }

    /// Returns whether the stream is append-only and `exprs` include both `window_start` and `window_end`.
    pub fn is_keyed_by_window<'e>(&self, exprs: impl IntoIterator<Item = &'e Expr>) -> bool {
        if self.updating {
            return false;
        }
        let bounds: Vec<WindowBound> =
            exprs.into_iter().filter_map(|expr| self.window_column(expr)).collect();
        bounds.contains(&WindowBound::Start) && bounds.contains(&WindowBound::End)
    }

    /// Returns the window columns that a projection forwards, under their output names.
    pub fn project_window_columns(&self, exprs: &[(Expr, QualifiedField)]) -> Vec<(Column, WindowBound)> {
        exprs.iter().filter_map(|(expr, field)| Some((column_of(field), self.window_column(expr)?))).collect()
    }

    /// Returns the event time attributes that a projection forwards, under their output names.
    pub fn project_rowtimes(&self, exprs: &[(Expr, QualifiedField)]) -> Vec<Column> {
        let is_rowtime = |(expr, field): &&(Expr, QualifiedField)| {
            time_column(expr, field).is_some_and(|column| self.is_rowtime(column))
        };
        exprs.iter().filter(is_rowtime).map(|(_, field)| column_of(field)).collect()
    }

    /// Returns whether the column is a processing time attribute.
    pub fn is_proctime(&self, column: &Column) -> bool {
        let index = self.schema.maybe_index_of_column(column);
        index.is_some()
            && self.proctimes.iter().any(|clock| self.schema.maybe_index_of_column(clock) == index)
    }

    /// Returns whether the expression is a processing time attribute or a call of `PROCTIME()`.
    pub fn reads_clock(&self, expr: &Expr) -> bool {
        let expr = unaliased(expr);
        is_proctime_call(expr) || expr.try_as_col().is_some_and(|column| self.is_proctime(column))
    }

    /// Returns the projection that changes nothing, and leaves pending windows pending.
    pub fn forwarded(&self) -> Vec<(Expr, QualifiedField)> {
        let pending =
            self.pending.iter().flat_map(|pending| &pending.columns).map(|(field, _)| field.clone());
        let fields = fields_of(&self.schema).into_iter().chain(pending);
        fields.map(|field| (Expr::Column(column_of(&field)), field)).collect()
    }

    /// Returns the processing time attributes that a projection creates or forwards, under their output
    /// names.
    pub fn project_proctimes(&self, exprs: &[(Expr, QualifiedField)]) -> Vec<Column> {
        let is_proctime = |(expr, field): &&(Expr, QualifiedField)| {
            is_proctime_call(strip_local_time(expr, field))
                || time_column(expr, field).is_some_and(|column| self.is_proctime(column))
        };
        exprs.iter().filter(is_proctime).map(|(_, field)| column_of(field)).collect()
    }

    /// Returns whether the column is one of the `joined_proctimes`.
    pub fn is_joined_proctime(&self, column: &Column) -> bool {
        let index = self.schema.maybe_index_of_column(column);
        index.is_some()
            && self.joined_proctimes.iter().any(|clock| self.schema.maybe_index_of_column(clock) == index)
    }

    /// Returns the `joined_proctimes` that a projection forwards, under their output names.
    pub fn project_joined_proctimes(&self, exprs: &[(Expr, QualifiedField)]) -> Vec<Column> {
        let is_joined = |(expr, field): &&(Expr, QualifiedField)| {
            time_column(expr, field).is_some_and(|column| self.is_joined_proctime(column))
        };
        exprs.iter().filter(is_joined).map(|(_, field)| column_of(field)).collect()
    }

    /// Qualifies all columns with a table alias.
    pub fn aliased(mut self, alias: &TableReference) -> Result<Self> {
        let fields = self.schema.iter().map(|(_, field)| (Some(alias.clone()), Arc::clone(field)));
        let aliased = schema_of(fields.collect())?;
        let rename = |column: &Column| -> Column {
            let index = self.schema.maybe_index_of_column(column).unwrap_or_default();
            aliased.qualified_field(index).into()
        };
        self.rowtimes = self.rowtimes.iter().map(rename).collect();
        self.window_columns.iter_mut().for_each(|(column, _)| *column = rename(column));
        self.shifted_times.iter_mut().for_each(|(column, _)| *column = rename(column));
        self.proctimes
            .iter_mut()
            .chain(&mut self.joined_proctimes)
            .for_each(|column| *column = rename(column));
        if let Some(pending) = self.pending.take() {
            let mut pending = pending.renamed(|column| Ok::<_, DataFusionError>(rename(column)))?;
            for ((qualifier, _), _) in &mut pending.columns {
                *qualifier = Some(alias.clone());
            }
            self.pending = Some(pending);
        }
        self.schema = aliased;
        Ok(self)
    }
}

/// Formats a state TTL for `EXPLAIN`.
pub(super) fn format_ttl(ttl_ms: Option<u64>) -> String {
    ttl_ms.map_or_else(|| "-".to_owned(), |ms| format!("{ms} ms"))
}

pub(super) fn schema_of(fields: Vec<QualifiedField>) -> Result<DFSchemaRef> {
    Ok(Arc::new(DFSchema::new_with_metadata(fields, Default::default())?))
}

pub(super) fn fields_of(schema: &DFSchema) -> Vec<QualifiedField> {
    schema.iter().map(|(qualifier, field)| (qualifier.cloned(), Arc::clone(field))).collect()
}

pub(super) fn column_of((qualifier, field): &QualifiedField) -> Column {
    Column::new(qualifier.clone(), field.name())
}

fn is_column(field: &QualifiedField, column: &Column) -> bool {
    field.1.name() == &column.name && (column.relation.is_none() || column.relation == field.0)
}

/// Strips aliases and the conversion to local time that precedes a window over TIMESTAMP_LTZ. The converted
/// column remains a time attribute.
fn strip_local_time<'e>(expr: &'e Expr, field: &QualifiedField) -> &'e Expr {
    match unaliased(expr) {
        Expr::ScalarFunction(call) if field.1.name() == LOCAL_TIME && !call.args.is_empty() => {
            unaliased(&call.args[0])
        }
        expr => expr,
    }
}

fn time_column<'e>(expr: &'e Expr, field: &QualifiedField) -> Option<&'e Column> {
    match strip_local_time(expr, field) {
        Expr::Column(column) => Some(column),
        _ => None,
    }
}

fn is_proctime_call(expr: &Expr) -> bool {
    matches!(expr, Expr::ScalarFunction(call) if call.name() == PROCTIME)
}
