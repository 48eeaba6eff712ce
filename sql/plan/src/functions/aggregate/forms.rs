//! The lowered form of each aggregate function: a scalar expression over primitive aggregates. For example,
//! `AVG(x)` becomes `average(sum(x), count(x))`.

use std::sync::{Arc, LazyLock};

use arrow::datatypes::DataType;
use datafusion::{
    common::{DFSchema, Result, ScalarValue, internal_err, plan_err},
    functions::core as df_core,
    functions_aggregate::{approx_distinct, array_agg, count, first_last, string_agg},
    logical_expr::{
        AggregateUDF, Expr, ExprSchemable, ScalarUDF, WindowFunctionDefinition, cast,
        expr::{
            AggregateFunction, AggregateFunctionParams, NullTreatment, WindowFunction, WindowFunctionParams,
        },
        lit,
    },
};

use super::{declared::Declared, distinct::distinct_values, finish, functions, min_max, tuple::PACKED_TUPLE};
use crate::{
    canonical_floats::Canonical,
    functions::{
        builtin::Builtin,
        canonical::canonical,
        collection,
        conversion::{cast_expr, guarded_cast},
        math, window,
    },
};

/// An aggregate call, either in a group aggregation or with an `OVER` clause.
pub enum Call<'a> {
    Group(&'a AggregateFunction),
    Window(&'a WindowFunction),
}

impl Call<'_> {
    fn name(&self) -> &str {
        match self {
            Call::Group(call) => call.func.name(),
            Call::Window(call) => call.fun.name(),
        }
    }

    fn arguments(&self) -> &[Expr] {
        match self {
            Call::Group(call) => &call.params.args,
            Call::Window(call) => &call.params.args,
        }
    }

    fn null_treatment(&self) -> Option<NullTreatment> {
        match self {
            Call::Group(call) => call.params.null_treatment,
            Call::Window(call) => call.params.null_treatment,
        }
    }

    /// Returns a call of `function` on `args` that keeps this call's `DISTINCT`, `FILTER`, ordering and
    /// window.
    fn with_function(
        &self,
        function: Arc<AggregateUDF>,
        args: Vec<Expr>,
        null_treatment: Option<NullTreatment>,
    ) -> Expr {
        match self {
            Call::Group(call) => Expr::AggregateFunction(AggregateFunction {
                func: function,
                params: AggregateFunctionParams { args, null_treatment, ..call.params.clone() },
            }),
            Call::Window(call) => Expr::from(WindowFunction {
                fun: WindowFunctionDefinition::AggregateUDF(function),
                params: WindowFunctionParams { args, null_treatment, ..call.params.clone() },
            }),
        }
    }

    /// Returns a variant of this call that skips NULL arguments. Returns `None` if the call must see NULLs or
    /// already skips them.
    fn skipping_nulls(&self) -> Option<Expr> {
        let skips_by_itself = ["first_value", "last_value"].contains(&self.name());
        match (self, self.null_treatment()) {
            (Call::Group(call), None) => {
                let skip = Some(NullTreatment::IgnoreNulls);
                Some(self.with_function(Arc::clone(&call.func), call.params.args.clone(), skip))
            }
            (Call::Window(call), None) if !skips_by_itself => None,
            (Call::Window(call), None | Some(NullTreatment::IgnoreNulls)) => {
                let params = WindowFunctionParams { null_treatment: None, ..call.params.clone() };
                let fun = WindowFunctionDefinition::WindowUDF(window::skipping_nulls(self.name())?);
                Some(Expr::from(WindowFunction { fun, params }))
            }
            _ => None,
        }
    }

    /// Returns whether the call has `DISTINCT` and no `ORDER BY` of its own.
    fn is_distinct_by_arrival(&self) -> bool {
        match self {
            Call::Group(call) => call.params.distinct && call.params.order_by.is_empty(),
            Call::Window(call) => call.params.distinct,
        }
    }

    fn distinct_values(&self, args: Vec<Expr>, null_treatment: Option<NullTreatment>) -> Expr {
        let mut values = self.with_function(distinct_values(), args, null_treatment);
        if let Expr::AggregateFunction(call) = &mut values {
            // The optimizer would turn `DISTINCT` into a `GROUP BY`, which loses the order.
            call.params.distinct = false;
        }
        values
    }

    fn collected(&self, value: Expr, null_treatment: NullTreatment) -> Expr {
        if self.is_distinct_by_arrival() {
            return self.distinct_values(vec![value], Some(null_treatment));
        }
        self.with_function(array_agg::array_agg_udaf(), vec![value], Some(null_treatment))
    }
}

/// Returns the lowered form of a call, or `None` if the call can run unchanged.
pub fn lowered(call: &Call, schema: &DFSchema) -> Result<Option<Expr>> {
    let Some(argument) = call.arguments().first().cloned() else { return Ok(None) };
    let input_type = argument.get_type(schema)?;
    Ok(Some(match call.name() {
        "sum" if sum_type(&input_type) != input_type => {
            let sum = total(call, argument, &input_type)?;
            cast_expr(sum, &sum_type(&input_type), &input_type)?
        }
        "avg" => average(call, argument, &input_type)?,
        // DataFusion has `DISTINCT` only for variances.
        name @ ("stddev_pop" | "stddev_samp") if call.is_distinct_by_arrival() => {
            let variance = declared(&name.replace("stddev", "var"))?;
            let variance = call.with_function(variance, vec![cast(argument, DataType::Float64)], None);
            let deviation = function(math::functions(), "sqrt")?.call(vec![variance]);
            cast_expr(deviation, &DataType::Float64, &finish::average_type(&input_type))?
        }
        "var_pop" | "var_samp" | "stddev_pop" | "stddev_samp" if input_type != DataType::Float64 => {
            let function = declared(call.name())?;
            let deviation = call.with_function(function, vec![cast(argument, DataType::Float64)], None);
            cast_expr(deviation, &DataType::Float64, &finish::average_type(&input_type))?
        }
        "count" if call.is_distinct_by_arrival() && call.arguments().len() > 1 => {
            let tuple = finishing_call(PACKED_TUPLE, call.arguments().to_vec())?;
            call.with_function(count::count_udaf(), vec![tuple], None)
        }
        "array_agg" if call.is_distinct_by_arrival() => {
            call.distinct_values(vec![argument], call.null_treatment())
        }
        "lag" | "lead" => return shift(call, &input_type, schema),
        "nth_value" if matches!(call, Call::Group(_)) => {
            return plan_err!("NTH_VALUE needs a window: add `OVER (ORDER BY ...)`");
        }
        "first_value" | "last_value" | "nth_value" => match call.skipping_nulls() {
            Some(skipping) => skipping,
            None => return Ok(None),
        },
        "approx_count_distinct" => {
            let argument = match input_type.is_floating() {
                true => cast(canonical(Canonical::Key, argument), DataType::Utf8View),
                false => argument,
            };
            cast(
                call.with_function(approx_distinct::approx_distinct_udaf(), vec![argument], None),
                DataType::Int64,
            )
        }
        "percentile" => percentile(call, call.arguments())?,
        "percentile_cont" => match call.arguments() {
            [_, fraction, descends] if *descends == lit(true) => {
                lit(0.0_f64) - percentile(call, &[-argument, fraction.clone()])?
            }
            arguments => percentile(call, &arguments[..2])?,
        },
        "any_value" if input_type.is_nested() => any_nested_value(call, argument)?,
        // The smallest value is the same in every run, and can be retracted.
        "bool_and" | "any_value" => call.with_function(min_max::min(), vec![argument], None),
        "bool_or" => call.with_function(min_max::max(), vec![argument], None),
        "listagg" => listagg(call, argument)?,
        "collect" => finishing_call("multiset", vec![call.collected(argument, NullTreatment::IgnoreNulls)])?,
        "json_arrayagg" => json_array(call)?,
        "json_objectagg" => json_object(call)?,
        "single_value" => {
            let element = function(collection::functions(), "element")?;
            element.call(vec![call.collected(argument, NullTreatment::RespectNulls)])
        }
        _ => return Ok(None),
    }))
}

/// Lowers `LAG` or `LEAD`, whose result type is wider than `value_type` if the default needs that.
fn shift(call: &Call, value_type: &DataType, schema: &DFSchema) -> Result<Option<Expr>> {
    let Call::Window(original) = call else { return Ok(None) };
    let mut function = WindowFunction::clone(original);
    if let [value, _, default] = &original.params.args[..]
        && (value_type.is_decimal() || value_type.is_integer() && varies(default))
        && default.get_type(schema)?.is_string()
        && window::knows_default(&original.fun)
    {
        // The call shifts strings, so that only the defaults which it returns are converted and checked.
        function.params.args[0] = cast_expr(value.clone(), value_type, &DataType::Utf8View)?;
        let text = shift(&Call::Window(&function), &DataType::Utf8View, schema)?;
        let arguments =
            vec![text.unwrap_or_else(|| Expr::from(function)), lit(ScalarValue::try_from(value_type)?)];
        return finishing_call("shifted_number", arguments).map(Some);
    }
    let result = Expr::from(function.clone()).get_type(schema)?;
    let is_widened = function.params.args.len() == 3 && !value_type.is_null() && result != *value_type;
    if is_widened {
        let value = &function.params.args[0];
        function.params.args[0] = match guarded_cast(value, value_type, &result) {
            Some(guarded) => guarded,
            None => cast_expr(value.clone(), value_type, &result)?,
        };
    }
    let call = Call::Window(&function);
    if call.arguments()[1..].iter().any(varies) {
        return shift_by_row(&call, schema).map(Some);
    }
    let skipping = call.skipping_nulls();
    Ok(skipping.or_else(|| is_widened.then(|| Expr::from(function))))
}

fn varies(argument: &Expr) -> bool {
    argument.any_column_refs() || argument.is_volatile()
}

fn shift_by_row(call: &Call, schema: &DFSchema) -> Result<Expr> {
    let (Call::Window(function), None | Some(NullTreatment::RespectNulls)) = (call, call.null_treatment())
    else {
        return plan_err!("with IGNORE NULLS, the offset and default of LAG and LEAD must be constants");
    };
    let args = shift_arguments(call.arguments(), schema)?;
    Ok(Expr::from(WindowFunction {
        fun: WindowFunctionDefinition::WindowUDF(window::shift_by_row(call.name() == "lag")),
        params: WindowFunctionParams { args, ..function.params.clone() },
    }))
}

/// Completes the arguments of `LAG` or `LEAD` to a value, a `BIGINT` offset and a default of the same type as
/// the value.
pub fn shift_arguments(given: &[Expr], schema: &DFSchema) -> Result<Vec<Expr>> {
    let or = |at: usize, absent: Expr| given.get(at).cloned().unwrap_or(absent);
    let (value, offset, default) =
        (or(0, lit(ScalarValue::Null)), or(1, lit(1_i64)), or(2, lit(ScalarValue::Null)));
    if !offset.get_type(schema)?.is_integer() {
        return plan_err!("the offset of LAG and LEAD must be an integer, which `{offset}` is not");
    }
    let result = match value.get_type(schema)? {
        DataType::Null => default.get_type(schema)?,
        known => known,
    };
    Ok(vec![
        value.cast_to(&result, schema)?,
        offset.cast_to(&DataType::Int64, schema)?,
        default.cast_to(&result, schema)?,
    ])
}

/// Returns the wider type in which values of the type `number` are summed.
fn sum_type(number: &DataType) -> DataType {
    match number {
        DataType::Int8 | DataType::Int16 | DataType::Int32 => DataType::Int64,
        DataType::Float16 | DataType::Float32 => DataType::Float64,
        number => number.clone(),
    }
}

fn widened(argument: Expr, input_type: &DataType) -> Expr {
    if sum_type(input_type) == *input_type { argument } else { cast(argument, sum_type(input_type)) }
}

fn total(call: &Call, argument: Expr, input_type: &DataType) -> Result<Expr> {
    Ok(call.with_function(declared("sum")?, vec![widened(argument, input_type)], None))
}

fn average(call: &Call, argument: Expr, input_type: &DataType) -> Result<Expr> {
    let counted = call.with_function(count::count_udaf(), vec![widened(argument.clone(), input_type)], None);
    let average = finishing_call("average", vec![total(call, argument, input_type)?, counted])?;
    let target = finish::average_type(input_type);
    let wide_average = finish::average_type(&sum_type(input_type));
    Ok(if wide_average == target { average } else { cast(average, target) })
}

/// Lowers `LISTAGG`. An `OVER` window must retract rows, which is impossible once the strings are joined, so
/// it collects an array and joins that at the end.
fn listagg(call: &Call, strings: Expr) -> Result<Expr> {
    let separator = call.arguments().get(1).cloned().unwrap_or_else(|| text(","));
    if !matches!(separator, Expr::Literal(..)) {
        return plan_err!("the separator of LISTAGG must be a literal");
    }
    match call {
        Call::Group(_) if call.is_distinct_by_arrival() => {
            // The separator keeps calls apart that have separate state in savepoints.
            let values = call.distinct_values(vec![strings, separator.clone()], None);
            finishing_call("listed_text", vec![values, separator])
        }
        Call::Group(_) => {
            let joined = call.with_function(string_agg::string_agg_udaf(), vec![strings, separator], None);
            Ok(cast(joined, DataType::Utf8View))
        }
        Call::Window(_) => finishing_call(
            "listed_text",
            vec![call.collected(strings, NullTreatment::IgnoreNulls), separator],
        ),
    }
}

/// Removes an `ORDER BY` that cannot change the result. DataFusion would take the sort keys for further
/// arguments of `COUNT`, and for state of `MIN` and `MAX`.
pub fn without_order(call: &AggregateFunction) -> Option<AggregateFunction> {
    let ignores_order = matches!(call.func.name(), "count" | "avg" | "min" | "max" | "bool_and" | "bool_or");
    (ignores_order && !call.params.order_by.is_empty()).then(|| {
        let mut unordered = call.clone();
        unordered.params.order_by.clear();
        unordered
    })
}

/// Lowers a call whose `ORDER BY` DataFusion cannot combine with those of the `others` in its aggregation.
pub fn with_own_order(call: &AggregateFunction, others: &[&AggregateFunction]) -> Result<Option<Expr>> {
    let AggregateFunctionParams { args, order_by, distinct, .. } = &call.params;
    let Some(first_key) = order_by.first() else { return Ok(None) };
    let is_same =
        |other: &AggregateFunction| order_by.iter().zip(&other.params.order_by).all(|(a, b)| a == b);
    let is_reverse = |other: &AggregateFunction| {
        order_by.iter().zip(&other.params.order_by).all(|(a, b)| *a == b.reverse())
    };
    // DataFusion reverses a call to share a sort, and does not turn its distinct values back.
    let may_be_reversed = *distinct && others.iter().any(|other| !is_same(other) && is_reverse(other));
    let conflicts =
        others.iter().any(|other| other.func.name() == "listagg" && !is_same(other) && !is_reverse(other));
    let sorted = |values: Expr| -> Result<Expr> {
        let arguments = vec![values, lit(first_key.asc), lit(first_key.nulls_first)];
        Ok(function(collection::functions(), "array_sort")?.call(arguments))
    };
    let separator = args.get(1).cloned().unwrap_or_else(|| text(","));
    match call.func.name() {
        "array_agg" if may_be_reversed => sorted(Expr::AggregateFunction(call.clone())).map(Some),
        "listagg" if (conflicts || may_be_reversed) && separator.as_literal().is_some() => {
            let values = Call::Group(call).collected(args[0].clone(), NullTreatment::IgnoreNulls);
            let values = if *distinct { sorted(values)? } else { values };
            finishing_call("listed_text", vec![values, separator]).map(Some)
        }
        _ => Ok(None),
    }
}

/// Lowers `ANY_VALUE` for the types that `MIN` may not take.
fn any_nested_value(call: &Call, value: Expr) -> Result<Expr> {
    Ok(match call {
        Call::Group(_) => {
            call.with_function(first_last::first_value_udaf(), vec![value], Some(NullTreatment::IgnoreNulls))
        }
        Call::Window(_) => {
            call.with_function(declared("percentile_disc")?, vec![value, lit(0.0_f64), lit(false)], None)
        }
    })
}

fn percentile(call: &Call, arguments: &[Expr]) -> Result<Expr> {
    let (number, fraction, frequency) = match arguments {
        [number, fraction] => (number, fraction, &Expr::Literal(ScalarValue::Int64(Some(1)), None)),
        [number, fraction, frequency] => (number, fraction, frequency),
        _ => return plan_err!("PERCENTILE takes a number, a fraction and a frequency"),
    };
    if fraction.any_column_refs() {
        return plan_err!("the fraction of PERCENTILE must be a constant");
    }
    let entry = finishing_call("percentile_entry", vec![number.clone(), frequency.clone()])?;
    finishing_call("percentile_of", vec![call.collected(entry, NullTreatment::IgnoreNulls), fraction.clone()])
}

fn json_array(call: &Call) -> Result<Expr> {
    let [value, on_null] = call.arguments() else { return plan_err!("JSON_ARRAYAGG takes a value") };
    let items = vec![json_value(value, on_null), text(",")];
    let items = cast(call.with_function(string_agg::string_agg_udaf(), items, None), DataType::Utf8View);
    finishing_call("json_array_of", vec![items])
}

fn json_object(call: &Call) -> Result<Expr> {
    let [key, value, on_null] = call.arguments() else {
        return plan_err!("JSON_OBJECTAGG takes a key and a value");
    };
    let member = finishing_call("json_member", vec![key.clone(), json_value(value, on_null)])?;
    finishing_call("json_object_of", vec![call.collected(member, NullTreatment::IgnoreNulls)])
}

/// Applies the `ON NULL` clause: replaces a SQL NULL with the JSON text `null`, unless the clause is
/// `ABSENT`.
fn json_value(value: &Expr, on_null: &Expr) -> Expr {
    let absent = matches!(on_null, Expr::Literal(word, _) if word.try_as_str() == Some(Some("ABSENT")));
    match absent {
        true => value.clone(),
        false => df_core::coalesce().call(vec![value.clone(), text("null")]),
    }
}

fn text(value: &str) -> Expr {
    Expr::Literal(ScalarValue::Utf8View(Some(value.to_owned())), None)
}

pub fn declared(name: &str) -> Result<Arc<AggregateUDF>> {
    static DECLARED: LazyLock<Vec<Declared>> = LazyLock::new(functions);
    match DECLARED.iter().find(|function| function.names().any(|known| known == name)) {
        Some(function) => Ok(function.clone().into_udaf()),
        None => internal_err!("there is no aggregate {name}"),
    }
}

fn finishing_call(name: &str, arguments: Vec<Expr>) -> Result<Expr> {
    Ok(function(finish::functions(), name)?.call(arguments))
}

fn function(functions: Vec<Builtin>, name: &str) -> Result<Arc<ScalarUDF>> {
    match functions.into_iter().find(|function| function.name == name) {
        Some(function) => Ok(function.into_udf()),
        None => internal_err!("there is no function {name}"),
    }
}
