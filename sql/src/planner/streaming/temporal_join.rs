//! Plans temporal joins (`FOR SYSTEM_TIME AS OF` event time), which join each row with the version that was
//! valid at its time.

use std::sync::Arc;

use datafusion::{
    arrow::datatypes::{Schema, SchemaRef},
    common::{Column, JoinType},
    logical_expr::{
        Expr, Join, Operator, binary_expr,
        utils::{conjunction, split_conjunction},
    },
    physical_expr::PhysicalExpr,
};
use thalweg_graph::sql_error::SqlErrorCode;
use thalweg_plan::{
    bare_expr::uncast,
    exec::codec,
    stream::{TemporalJoinSpec, TwoInputKind, changelog::with_weight},
    versions::{self, AsOfTime},
};

use super::{
    stream::Stream,
    timed_join::JoinInputs,
    translate::{Translator, internal},
    version_side::VersionSide,
    vertex::encode_columns,
    volatile::Consumer,
};
use crate::error::PlanError;

/// The parts of a temporal join's condition.
struct Condition<'a> {
    /// The event time column of the left side.
    time: &'a Column,
    /// One equality for each primary key column.
    on: Vec<(Expr, Expr)>,
    /// The remaining conditions, which apply to the chosen version.
    rest: Option<Expr>,
}

impl<'a> Condition<'a> {
    /// Splits the join's condition. Only the primary key selects a version, so other equalities go into
    /// `rest`.
    fn of(join: &'a Join, side: &VersionSide<'_>, keys: &[Column]) -> Result<Self, PlanError> {
        let conditions: Vec<&Expr> = join.filter.iter().flat_map(split_conjunction).collect();
        let time = conditions.iter().find_map(|condition| versions::times_of(condition));
        let (time, _) = time.ok_or_else(|| internal("a temporal join has no time column"))?;
        let (table, seen) = (side.as_of.input.schema(), join.right.schema());
        let is_key = |expr: &Expr, key: &Column| match uncast(expr) {
            Expr::Column(column) => {
                let at = seen.maybe_index_of_column(column).map(|at| side.projection[at]);
                at.is_some() && at == table.maybe_index_of_column(key)
            }
            _ => false,
        };
        let mut on = Vec::with_capacity(keys.len());
        for key in keys {
            let Some(pair) = join.on.iter().find(|(_, right)| is_key(right, key)) else {
                let message = format!(
                    "a temporal join looks a version up by the key of `{}`: its condition must say `{} = \
                     ...` with the key's own type",
                    side.as_of.dimension.name, key.name
                );
                return Err(PlanError::new(SqlErrorCode::Invalid, message).at(side.as_of.dimension.position));
            };
            on.push(pair.clone());
        }
        let others = join.on.iter().filter(|pair| !on.contains(pair));
        let others: Vec<Expr> =
            others.map(|(left, right)| binary_expr(left.clone(), Operator::Eq, right.clone())).collect();
        let is_rest = |condition: &&Expr| versions::times_of(condition).is_none();
        let rest = conjunction(others.into_iter().chain(conditions.into_iter().filter(is_rest).cloned()));
        Ok(Self { time, on, rest })
    }
}

impl Translator<'_> {
    /// Partitions both sides by the primary key and adds the join, which buffers each left row until the
    /// watermark passes it. `begin` is the column with the time at which a version becomes valid.
    pub(super) async fn temporal_join(
        &mut self,
        join: &Join,
        left: Stream,
        side: &VersionSide<'_>,
        (begin, keys): (&Column, &[Column]),
    ) -> Result<Stream, PlanError> {
        let name = &side.as_of.dimension.name;

        let right = self.translate_for(Consumer::ByKey, &side.as_of.input).await?;
        let Condition { time, on, rest } = Condition::of(join, side, keys)?;
        let left = self.adopt_shifted_time(left, time);
        for (column, stream, owner) in [(time, &left, "the left side"), (begin, &right, name.as_str())] {
            if !stream.is_rowtime(column) {
                let message = format!(
                    "a temporal join on a stream needs event time, but `{}` of {owner} has no watermark: \
                     declare `WATERMARK FOR {} AS ...` on its table",
                    column.name, column.name
                );
                return Err(PlanError::new(SqlErrorCode::Invalid, message).at(side.as_of.dimension.position));
            }
        }
        let (left_on, right_on): (Vec<_>, Vec<_>) = on.iter().cloned().unzip();
        let left_keys = self.physical_all(&left_on, &left)?;
        let right_on = right_on.iter().map(|key| side.to_table_columns(key, &join.right));
        let right_keys = self.physical_all(&right_on.collect::<Result<Vec<_>, _>>()?, &right)?;
        let predicate = side.predicate();
        let predicate = predicate.map(|predicate| self.physical(&predicate, &right.schema)).transpose()?;
        let filter = rest.map(|rest| self.physical(&rest, &join.schema)).transpose()?;
        let encoded = |expr: Option<&Arc<dyn PhysicalExpr>>| {
            expr.map(codec::encode_expr).transpose().map_err(PlanError::from)
        };
        let spec = TemporalJoinSpec {
            keeps_all: join.join_type == JoinType::Left,
            left: self.timed_rows(&left, time, &left_keys)?,
            right: self.timed_rows(&right, begin, &right_keys)?,
            predicate: encoded(predicate.as_ref())?,
            picks: side.projection.iter().map(|pick| *pick as u32).collect(),
            filter: encoded(filter.as_ref())?,
            columns: encode_columns(&joined_columns(join, &left))?,
        };
        let on: Vec<String> = on.iter().map(|(left, right)| format!("{left} = {right}")).collect();
        let condition = filter.map_or(String::new(), |filter| format!(", filter=[{filter}]"));
        let display = format!(
            "TemporalJoin: type=[{}], table=[{name}], on=[{}], time=[{time}]{condition}",
            join.join_type,
            on.join(", ")
        );
        let (left_to, parallelism) = self.key_partitioning(&left_keys)?;
        let (right_to, _) = self.key_partitioning(&right_keys)?;
        let (rowtimes, window_columns) = (vec![time.clone()], left.window_columns.clone());
        let inputs = JoinInputs { left, right, partitionings: [left_to, right_to], parallelism };
        let kind = TwoInputKind::TemporalJoin(Box::new(spec));
        let vertex = self.graph.add_two_input_vertex(&inputs, "TemporalJoin", display, kind)?;
        let (updating, proctimes) = (inputs.left.updating, inputs.left.proctimes.clone());
        let joined = Stream {
            updating,
            rowtimes,
            window_columns,
            proctimes,
            ..Stream::new(vertex, Arc::clone(&join.schema))
        };
        if updating {
            // By the time of a retraction, its version may be forgotten, replaced or deleted.
            self.match_retractions(&joined, &left_keys, &self.row_identity(&inputs.left)?)?;
        }
        Ok(joined)
    }

    /// Plans a lookup or temporal join. Returns `None` if the join has no `FOR SYSTEM_TIME AS OF`.
    pub(super) async fn as_of_join(&mut self, join: &Join) -> Result<Option<Stream>, PlanError> {
        let Some(side) = VersionSide::of(&join.right)? else { return Ok(None) };
        let left = self.translate(&join.left).await?;
        match &side.as_of.time {
            AsOfTime::Processing => self.lookup_join(join, left, &side).await.map(Some),
            AsOfTime::Event { begin, keys } => {
                self.temporal_join(join, left, &side, (begin, keys)).await.map(Some)
            }
            AsOfTime::Named(_) => Err(internal("the time column of `FOR SYSTEM_TIME AS OF` is unresolved")),
        }
    }
}

/// Returns the join's output schema. Even an inner join pads a retraction that finds no version with NULLs.
fn joined_columns(join: &Join, left: &Stream) -> SchemaRef {
    if !left.updating {
        return Arc::clone(join.schema.inner());
    }
    let fields = join.schema.fields().iter().map(|field| field.as_ref().clone().with_nullable(true));
    with_weight(&Schema::new(fields.collect::<Vec<_>>()))
}
