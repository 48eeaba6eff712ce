//! The aggregates of `MATCH_RECOGNIZE` that the matcher does not compute itself. It collects their operands in
//! arrays, and a scalar function runs the ordinary aggregate over the arrays of each match.

use std::sync::Arc;

use arrow::{
    array::{ArrayRef, AsArray as _, RecordBatch, UInt32Array, new_empty_array},
    compute::{
        SortColumn, SortOptions, cast, filter_record_batch, lexsort_to_indices, take, take_record_batch,
    },
    datatypes::{DataType, Field, FieldRef, Schema, SchemaRef},
};
use datafusion::{
    common::{DFSchema, Result, ScalarValue, plan_datafusion_err, plan_err, tree_node::Transformed},
    functions_aggregate::{array_agg::array_agg_udaf, count::count_udaf, first_last},
    logical_expr::{
        AggregateUDF, ColumnarValue, Expr, ExprSchemable as _, ReturnFieldArgs,
        execution_props::ExecutionProps,
        expr::{AggregateFunction, NullTreatment, ScalarFunction},
        ident, lit,
        physical_planning_context::PhysicalPlanningContext,
        simplify::SimplifyContext,
        type_coercion::functions::fields_with_udf,
    },
    optimizer::simplify_expressions::ExprSimplifier,
    physical_expr::{
        aggregate::{AggregateFunctionExpr, LoweredAggregateBuilder},
        create_physical_expr,
    },
};
use serde::{Deserialize, Serialize};

use super::{forms, min_max};
use crate::{
    canonical_floats::Canonical,
    functions::{
        argument::{Call, Kind},
        builtin::Builtin,
    },
    tree::Tree as _,
};

/// The function's name. It takes a [`MatchAggregate`] as JSON, the number of rows, and the operands: the
/// aggregate's arguments, its sort keys, and its filter.
pub const MATCH_AGGREGATE: &str = "__match_aggregate";
const FIRST_OPERAND: usize = 2;
/// More rows than fit into the 1 GiB of a match.
const ROWS_MAX: usize = 1 << 26;

/// An aggregate call without its expressions.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct MatchAggregate {
    /// In lower case.
    pub name: String,
    pub is_distinct: bool,
    pub ignores_nulls: bool,
    /// For each sort key, whether it descends and whether NULL is first.
    pub order: Vec<(bool, bool)>,
    /// For each operand, whether it is an array of the rows' values. Any other is the same for all rows.
    pub collected: Vec<bool>,
}

/// Returns the function named [`MATCH_AGGREGATE`].
pub fn match_aggregate() -> Builtin {
    Builtin::internal(MATCH_AGGREGATE, aggregate)
        .takes_many(&[Kind::Text, Kind::Integer, Kind::Any])
        .returns_field(return_type)
}

/// Returns whether the call is a `SUM`, whose values are then its third argument.
pub fn is_match_sum(call: &ScalarFunction) -> bool {
    let json = call.args.first().and_then(|json| json.as_literal()?.try_as_str()?);
    call.name() == MATCH_AGGREGATE
        && MatchAggregate::parse(json, call.args.len()).is_ok_and(|aggregate| aggregate.name == "sum")
}

fn return_type(call: &ReturnFieldArgs) -> Result<DataType> {
    let json = call.scalar_arguments.first().copied().flatten().and_then(|json| json.try_as_str()?);
    let aggregate = MatchAggregate::parse(json, call.arg_fields.len())?;
    let operands =
        aggregate.schema(call.arg_fields.iter().map(|field| field.data_type().clone()).collect())?;
    Ok(aggregate.function()?.return_field(&aggregate.parameters(&operands)?)?.data_type().clone())
}

fn aggregate(call: &Call) -> Result<ArrayRef> {
    if call.rows == 0 {
        return Ok(new_empty_array(call.return_type));
    }
    let aggregate = MatchAggregate::parse(call.text(0)?.get(0), call.count())?;
    let operands = aggregate.schema(call.arguments.iter().map(ColumnarValue::data_type).collect())?;
    let matches = aggregate.matches(call, &operands)?;
    let schema = Arc::new(DFSchema::try_from(Arc::clone(&operands))?);
    let properties = ExecutionProps::new();
    let context = PhysicalPlanningContext::default();
    let mut results: Vec<(String, ArrayRef)> = Vec::new();
    let finish = aggregate.lowered(call, &schema)?.transform_down(|part| {
        if !matches!(part, Expr::AggregateFunction(_)) {
            return Ok(Transformed::no(part));
        }
        let primitive =
            LoweredAggregateBuilder::new(&part, &schema, &operands, &properties, &context).build()?;
        let values = matches.iter().map(|rows| accumulate(&primitive.aggregate, rows));
        let name = format!("result{}", results.len());
        results.push((name.clone(), ScalarValue::iter_to_array(values.collect::<Result<Vec<_>>>()?)?));
        Ok(Transformed::yes(ident(name)))
    })?;
    let results = RecordBatch::try_from_iter(results)?;
    let finish =
        create_physical_expr(&finish.data, &DFSchema::try_from(results.schema())?, &properties, &context)?;
    Ok(cast(&finish.evaluate(&results)?.into_array(call.rows)?, call.return_type)?)
}

fn accumulate(function: &AggregateFunctionExpr, rows: &RecordBatch) -> Result<ScalarValue> {
    let mut accumulator = function.create_accumulator()?;
    if rows.num_rows() > 0 {
        let mut arguments = Vec::new();
        for argument in function.expressions() {
            arguments.push(argument.evaluate(rows)?.into_array(rows.num_rows())?);
        }
        accumulator.update_batch(&arguments)?;
    }
    accumulator.evaluate()
}

impl MatchAggregate {
    fn parse(json: Option<&str>, arguments: usize) -> Result<Self> {
        json.and_then(|json| serde_json::from_str::<Self>(json).ok())
            .filter(|it| {
                it.collected.len() + FIRST_OPERAND == arguments && it.collected.len() > it.order.len()
            })
            .ok_or_else(|| plan_datafusion_err!("`{MATCH_AGGREGATE}` is reserved for `MATCH_RECOGNIZE`"))
    }

    fn function(&self) -> Result<Arc<AggregateUDF>> {
        match self.name.as_str() {
            "count" => Ok(count_udaf()),
            "min" => Ok(min_max::min()),
            "max" => Ok(min_max::max()),
            "array_agg" => Ok(array_agg_udaf()),
            "first_value" => Ok(first_last::first_value_udaf()),
            "last_value" => Ok(first_last::last_value_udaf()),
            name => {
                forms::declared(name).or_else(|_| plan_err!("`MATCH_RECOGNIZE` has no aggregate `{name}`"))
            }
        }
    }

    fn argument_count(&self) -> usize {
        self.collected.len() - self.order.len() - 1
    }

    /// Returns the columns of a match's rows, given the types of the scalar function's arguments.
    fn schema(&self, arguments: Vec<DataType>) -> Result<SchemaRef> {
        let mut fields = Vec::new();
        for (at, given) in arguments.into_iter().skip(FIRST_OPERAND).enumerate() {
            let data_type = match given {
                DataType::List(item) if self.collected[at] => item.data_type().clone(),
                other => other,
            };
            fields.push(Field::new(format!("operand{at}"), data_type, true));
        }
        if fields.last().is_some_and(|filter| Kind::Boolean.coerce(filter.data_type()).is_none()) {
            return plan_err!("`FILTER` needs a condition");
        }
        Ok(Arc::new(Schema::new(fields)))
    }

    /// Returns the types to which the aggregate's arguments are cast.
    fn parameters(&self, operands: &Schema) -> Result<Vec<FieldRef>> {
        fields_with_udf(&operands.fields()[..self.argument_count()], self.function()?.as_ref())
    }

    /// Returns the call as an expression over primitive aggregates.
    fn lowered(&self, call: &Call, operands: &Arc<DFSchema>) -> Result<Expr> {
        let mut arguments = Vec::new();
        for (at, parameter) in self.parameters(operands.as_arrow())?.iter().enumerate() {
            arguments.push(match &call.arguments[FIRST_OPERAND + at] {
                // Separators and fractions must be literals.
                ColumnarValue::Scalar(constant) if at > 0 && !self.collected[at] => {
                    lit(constant.cast_to(parameter.data_type())?)
                }
                _ => ident(operands.field(at).name()).cast_to(parameter.data_type(), operands.as_ref())?,
            });
        }
        let nulls = if self.ignores_nulls { NullTreatment::IgnoreNulls } else { NullTreatment::RespectNulls };
        let written = AggregateFunction::new_udf(
            self.function()?,
            arguments,
            self.is_distinct,
            None,
            Vec::new(),
            Some(nulls),
        );
        let form = forms::lowered(&forms::Call::Group(&written), operands)?;
        // `COALESCE` runs only in its simplified form.
        ExprSimplifier::new(SimplifyContext::builder().with_schema(Arc::clone(operands)).build())
            .simplify(form.unwrap_or(Expr::AggregateFunction(written)))
    }

    /// Returns the rows of each match, filtered and sorted.
    fn matches(&self, call: &Call, schema: &SchemaRef) -> Result<Vec<RecordBatch>> {
        let counts = call.integers(1)?;
        let operands = (FIRST_OPERAND..call.count()).map(|at| call.column(at)).collect::<Result<Vec<_>>>()?;
        let mut matches = Vec::with_capacity(call.rows);
        for row in 0..call.rows {
            let count = (counts.get(row).unwrap_or(0) as usize).min(ROWS_MAX);
            let mut columns = Vec::with_capacity(operands.len());
            for (operand, is_collected) in operands.iter().zip(&self.collected) {
                let values = match operand.as_list_opt::<i32>().filter(|_| *is_collected) {
                    Some(lists) => lists.value(row),
                    None => take(operand, &UInt32Array::from_value(row as u32, count), None)?,
                };
                let is_compared = self.is_distinct || columns.len() >= self.argument_count();
                columns.push(if is_compared { Canonical::Key.column(&values)? } else { values });
            }
            let rows = RecordBatch::try_new(Arc::clone(schema), columns)?;
            let filter = cast(rows.column(operands.len() - 1), &DataType::Boolean)?;
            matches.push(self.sorted(filter_record_batch(&rows, filter.as_boolean())?)?);
        }
        Ok(matches)
    }

    fn sorted(&self, rows: RecordBatch) -> Result<RecordBatch> {
        if self.order.is_empty() {
            return Ok(rows);
        }
        let mut keys = Vec::new();
        for (values, &(descending, nulls_first)) in
            rows.columns()[self.argument_count()..].iter().zip(&self.order)
        {
            keys.push(SortColumn {
                values: Arc::clone(values),
                options: Some(SortOptions { descending, nulls_first }),
            });
        }
        // Ties keep the order of the match.
        let positions = UInt32Array::from_iter_values(0..rows.num_rows() as u32);
        keys.push(SortColumn { values: Arc::new(positions), options: None });
        Ok(take_record_batch(&rows, &lexsort_to_indices(&keys, None)?)?)
    }
}
