//! Builds the operators of joins.

use std::sync::Arc;

use arrow::datatypes::{Schema, SchemaRef};
use bytes::Bytes;
use datafusion::error::{DataFusionError, Result};
use thalweg_graph::table::Column;
use thalweg_plan::{
    exec::codec,
    sql_type,
    stream::{
        IntervalJoinSpec, JoinSpec, KeyColumn, LookupByKey, LookupJoinSpec, OperatorSpec, TemporalJoinSpec,
        TimedRows, TwoInputKind,
        changelog::{is_updating, without_weight},
    },
};

use super::{BuildContext, PairSpec};
use crate::{
    operator::{
        broadcast::PassBoth,
        calc::Calc,
        interval_join::{IntervalCondition, IntervalJoin, TimeBounds},
        join::{Join, JoinPlan},
        lookup_join::{FoundRows, LookupClient, LookupJoin, LookupJoinByKey, LookupPlan},
        temporal_join::{TemporalJoin, TemporalPlan, Versions},
        traits::{Operator, PairOperator},
        two_sides::{self, BatchJoin, TwoSides},
        window_join::WindowJoin,
    },
    state::sorted_runs::Order,
};

impl BuildContext<'_> {
    pub(super) fn pair(&self, pair: &PairSpec<'_>) -> Result<(Box<dyn PairOperator>, SchemaRef)> {
        match pair.kind {
            TwoInputKind::Join(join) => self.join(pair, join),
            TwoInputKind::Broadcast => Ok((Box::new(PassBoth), Arc::clone(&pair.inputs[0]))),
            TwoInputKind::TemporalJoin(join) => self.temporal_join(pair, join),
            TwoInputKind::WindowJoin(join) => {
                let (plan, schema) = self.sub_plan(&join.plan, &join.columns)?;
                let sides = self.two_sides(&join.left, &join.right, pair)?;
                let mut operator = WindowJoin::new(BatchJoin::new(plan)?, sides, self.memory(pair.name));
                self.disk()?.iter().for_each(|disk| operator.keep_on_disk(disk));
                Ok((Box::new(operator), schema))
            }
            TwoInputKind::IntervalJoin(join) => self.interval_join(pair, join),
        }
    }

    pub(super) fn lookup_join(
        &self,
        spec: &OperatorSpec,
        join: &LookupJoinSpec,
        input: &SchemaRef,
    ) -> Result<(Box<dyn Operator>, SchemaRef)> {
        let schema = codec::decode(&join.columns, self.context)?.schema();
        let filter = join.filter.as_ref().map(|filter| codec::decode_expr(filter, &schema, self.context));
        let plan = LookupPlan {
            keeps_all: join.keeps_all,
            keys: self.expressions(&join.left_keys, input)?,
            filter: filter.transpose()?,
            schema: Arc::clone(&schema),
        };
        if let Some(by_key) = &join.by_key {
            let operator = self.lookup_join_by_key(spec, join, by_key, plan, input)?;
            return Ok((operator, schema));
        }
        let table = self.lookups.whole.get(&spec.uid).cloned().ok_or_else(|| not_opened(spec))?;
        Ok((Box::new(LookupJoin::new(plan, table, self.memory(&spec.name))), schema))
    }

    fn interval_join(
        &self,
        pair: &PairSpec<'_>,
        join: &IntervalJoinSpec,
    ) -> Result<(Box<dyn PairOperator>, SchemaRef)> {
        let schema = codec::decode(&join.columns, self.context)?.schema();
        let order = |rows: &TimedRows, input: &SchemaRef| -> Result<Order> {
            Ok(Order { time: rows.time as usize, keys: self.expressions(&rows.keys, input)? })
        };
        let orders = [order(&join.left, &pair.inputs[0])?, order(&join.right, &pair.inputs[1])?];
        let bounds = TimeBounds { lower_ms: join.lower_ms, upper_ms: join.upper_ms };
        let condition = IntervalCondition::of(&codec::decode(&join.plan, self.context)?, orders, bounds)?;
        let memory = self.memory(pair.name);
        let mut operator =
            IntervalJoin::new(condition, pair.inputs.clone(), Arc::clone(&schema), self.key_groups, memory)?;
        self.enable_spilling(pair.name, |disk| Ok(operator.keep_on_disk(disk)))?;
        Ok((Box::new(operator), schema))
    }

    fn two_sides(&self, left: &TimedRows, right: &TimedRows, pair: &PairSpec<'_>) -> Result<TwoSides> {
        let [left_columns, right_columns] = &pair.inputs;
        Ok(TwoSides {
            left: self.event_time_buffer(left, left_columns, two_sides::LEFT)?,
            right: self.event_time_buffer(right, right_columns, two_sides::RIGHT)?,
            inputs: pair.inputs.clone(),
        })
    }

    fn join(&self, pair: &PairSpec<'_>, join: &JoinSpec) -> Result<(Box<dyn PairOperator>, SchemaRef)> {
        let [left, right] = &pair.inputs;
        let schema = codec::decode(&join.columns, self.context)?.schema();
        let both = |columns: &SchemaRef| without_weight(columns).fields().to_vec();
        let both = Schema::new([both(left), both(right)].concat());
        let filter = join.filter.as_ref().map(|filter| codec::decode_expr(filter, &both, self.context));
        let plan = JoinPlan {
            kind: join.kind,
            keys: [self.expressions(&join.left_keys, left)?, self.expressions(&join.right_keys, right)?],
            nulls_equal: join.nulls_equal,
            filter: filter.transpose()?,
            schema: Arc::clone(&schema),
        };
        let mut operator = Join::new(plan, &pair.inputs, self.key_groups, self.memory(pair.name))?;
        operator.forget_after(join.state_ttl_ms.map(|hint_ms| self.expiry(hint_ms)));
        self.enable_spilling(pair.name, |disk| operator.keep_on_disk(disk))?;
        Ok((Box::new(operator), schema))
    }

    fn temporal_join(
        &self,
        pair: &PairSpec<'_>,
        join: &TemporalJoinSpec,
    ) -> Result<(Box<dyn PairOperator>, SchemaRef)> {
        let [left, right] = &pair.inputs;
        let schema = codec::decode(&join.columns, self.context)?.schema();
        let decode = |expression: &Option<Bytes>, columns: &SchemaRef| {
            let decoded = expression.as_ref().map(|bytes| codec::decode_expr(bytes, columns, self.context));
            decoded.transpose()
        };
        let plan = TemporalPlan {
            keeps_all: join.keeps_all,
            keys: self.expressions(&join.left.keys, left)?,
            time: join.left.time as usize,
            predicate: decode(&join.predicate, right)?,
            picks: join.picks.iter().map(|pick| *pick as usize).collect(),
            filter: decode(&join.filter, &schema)?,
            input: Arc::clone(left),
            schema: Arc::clone(&schema),
        };
        let held = self.event_time_buffer(&join.left, left, two_sides::LEFT)?;
        let keys = self.expressions(&join.right.keys, right)?;
        let time = join.right.time as usize;
        let versions = Versions::new(keys, time, right, two_sides::RIGHT, self.key_groups)?;
        let mut operator = TemporalJoin::new(plan, held, versions, self.memory(pair.name));
        self.enable_spilling(pair.name, |disk| operator.keep_on_disk(disk))?;
        Ok((Box::new(operator), schema))
    }

    fn lookup_join_by_key(
        &self,
        spec: &OperatorSpec,
        join: &LookupJoinSpec,
        by_key: &LookupByKey,
        plan: LookupPlan,
        input: &SchemaRef,
    ) -> Result<Box<dyn Operator>> {
        let (channels, cache) =
            self.lookups.by_key.borrow_mut().remove(&spec.uid).ok_or_else(|| not_opened(spec))?;
        let rows = codec::decode(&join.rows, self.context)?;
        let schema = rows.schema();
        let found =
            FoundRows { calc: Calc::of(&rows)?, keys: self.expressions(&join.right_keys, &schema)?, schema };
        let readable: Vec<Column> = join.table.readable_columns().cloned().collect();
        let readable =
            sql_type::schema(&readable).map_err(|error| DataFusionError::External(Box::new(error)))?;
        let column = |column: &KeyColumn| {
            (column.equal_to as usize, readable.field(column.column as usize).data_type().clone())
        };
        let key = by_key.key.iter().map(column).collect();
        let client = LookupClient { key, async_lookup: by_key.async_lookup, cache, channels };
        let (memory, counters) = (self.memory(&spec.name), Arc::clone(self.counters));
        let mut operator =
            LookupJoinByKey::new(plan, found, client, input, self.own_key_group, memory, counters)?;
        if is_updating(input) {
            operator.checkpoint_by_key(self.key_groups);
        }
        Ok(Box::new(operator))
    }
}

fn not_opened(spec: &OperatorSpec) -> DataFusionError {
    DataFusionError::Internal(format!("the table of `{}` was not opened", spec.uid))
}
