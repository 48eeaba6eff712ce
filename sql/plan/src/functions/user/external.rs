//! A function in Java, Python or Rust. The planner knows only its types, and a worker's [`Runner`] calls it.

use std::{
    fmt,
    hash::{Hash, Hasher},
    sync::Arc,
};

use arrow::{
    array::{ArrayRef, AsArray as _, UInt32Array, new_empty_array},
    compute::take,
    datatypes::{DataType, Field, FieldRef, Fields},
};
use datafusion::{
    common::{Result, ScalarValue, exec_datafusion_err, plan_datafusion_err, tree_node::TreeNodeRecursion},
    logical_expr::{
        Accumulator, AggregateUDF, AggregateUDFImpl, ColumnarValue, EmitTo, Expr, GroupsAccumulator,
        ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility,
        function::{AccumulatorArgs, StateFieldsArgs},
        lit,
        utils::format_state_name,
    },
    physical_expr::ScalarFunctionExpr,
    physical_plan::ExecutionPlan,
};
use thalweg_graph::function::{Code, Description, Kind, Language};

use super::{collected::Collected, overloads::Overloads};
use crate::{
    functions::{
        conversion::{Session, cast},
        zone::Zone,
    },
    tree::Tree as _,
};

/// Ends the name of an aggregate function's scalar form, which aggregates the arrays of each row. The measures of
/// `MATCH_RECOGNIZE` call it.
pub const OF_ARRAYS: &str = "[]";

/// Calls the code of users' functions for one task.
pub trait Runner: fmt::Debug + Send + Sync {
    /// Calls a scalar or table function for `rows` rows.
    fn call(&self, function: &ExternalFunction, arguments: &[ArrayRef], rows: usize) -> Result<ArrayRef>;

    /// Creates the accumulator of one group. A sliding accumulator must also retract rows.
    fn accumulator(
        &self,
        function: &ExternalFunction,
        arguments: &[DataType],
        is_sliding: bool,
    ) -> Result<Box<dyn Accumulator>>;

    /// Creates the accumulators of many groups.
    fn groups(
        &self,
        function: &ExternalFunction,
        arguments: &[DataType],
    ) -> Result<Box<dyn GroupsAccumulator>>;
}

/// The session extension through which the plans that a task decodes get their [`Runner`].
#[derive(Debug)]
pub struct TaskRunner(pub Arc<dyn Runner>);

/// A user's function whose code is not SQL.
#[derive(Clone)]
pub struct ExternalFunction {
    /// Unique among the user functions and built-in functions of the plan.
    pub name: String,
    pub code: Arc<Code>,
    pub description: Description,
    pub overloads: Overloads,
    signature: Signature,
    /// `None` while planning, so that the optimizer cannot call the function with constants.
    runner: Option<Arc<dyn Runner>>,
}

impl ExternalFunction {
    /// Creates the function for the planner.
    pub fn new(name: String, code: Code, description: Description) -> Result<Self> {
        // DataFusion counts on evaluating an immutable function while it plans, to prune partitions.
        let volatility = if description.is_deterministic { Volatility::Stable } else { Volatility::Volatile };
        let signature = Signature::user_defined(volatility);
        let mut overloads = Overloads::of(&name, &description)?;
        overloads.pairs_by_name = code.language == Language::Python;
        overloads.keeps_precision = code.language == Language::Java;
        Ok(Self { name, code: Arc::new(code), description, overloads, signature, runner: None })
    }

    /// Downcasts a scalar function of DataFusion.
    pub fn of_scalar(function: &ScalarUDF) -> Option<&Self> {
        function.inner().downcast_ref()
    }

    /// Downcasts an aggregate function of DataFusion.
    pub fn of_aggregate(function: &AggregateUDF) -> Option<&Self> {
        function.inner().downcast_ref()
    }

    /// Returns a scalar or table function for DataFusion.
    pub fn into_udf(self) -> Arc<ScalarUDF> {
        Arc::new(ScalarUDF::new_from_impl(self))
    }

    /// Returns an aggregate function for DataFusion.
    pub fn into_udaf(self) -> Arc<AggregateUDF> {
        Arc::new(AggregateUDF::new_from_impl(self))
    }

    /// Returns a scalar call that gives this aggregate function's result for no rows, which only a worker can
    /// compute.
    pub fn empty_result(&self, arguments: &[DataType]) -> Result<Expr> {
        let nulls = arguments.iter().map(|argument| ScalarValue::try_from(argument).map(lit));
        Ok(self.clone().into_udf().call(nulls.collect::<Result<_>>()?))
    }

    /// Returns the element of the lists that are the state of an aggregate function without `merge`: the
    /// arguments of one call.
    pub fn kept_row(arguments: impl IntoIterator<Item = DataType>) -> FieldRef {
        let field = |(at, data_type)| Field::new(format!("value{at}"), data_type, true);
        let fields: Fields = arguments.into_iter().enumerate().map(field).collect();
        Arc::new(Field::new_list_field(DataType::Struct(fields), true))
    }

    /// Returns the scalar form of this aggregate function: see [`OF_ARRAYS`].
    pub fn of_arrays(&self) -> Arc<ScalarUDF> {
        Self { name: format!("{}{OF_ARRAYS}", self.name), ..self.clone() }.into_udf()
    }

    pub(super) fn reads_arrays(&self) -> bool {
        self.description.kind == Kind::Aggregate && self.name.ends_with(OF_ARRAYS)
    }

    /// Each row is a group. The arrays of one row have the same length.
    fn aggregate_arrays(&self, call: &ScalarFunctionArgs) -> Result<ArrayRef> {
        if call.number_rows == 0 {
            return Ok(new_empty_array(call.return_type()));
        }
        let choice = self.overloads.choose(&element_types(&types(&call.arg_fields)))?;
        let parameters = Vec::from_iter(choice.arguments.iter().map(|parameter| parameter.to_arrow()));
        let session = Session { zone: Zone::of_session(&call.config_options), lenient: false };
        let mut groups = Vec::new();
        let mut columns = Vec::new();
        for (argument, parameter) in call.args.iter().zip(&parameters) {
            let lists = argument.to_array(call.number_rows)?;
            let lists = lists
                .as_list_opt::<i32>()
                .ok_or_else(|| exec_datafusion_err!("`{}` takes arrays", self.name))?;
            let mut positions = Vec::new();
            groups.clear();
            for (row, ends) in lists.value_offsets().windows(2).enumerate() {
                positions.extend(ends[0] as u32..ends[1] as u32);
                groups.resize(positions.len(), row);
            }
            columns.push(cast(
                &take(lists.values(), &UInt32Array::from(positions), None)?,
                parameter,
                &session,
            )?);
        }
        let mut accumulators = self.runner()?.groups(self, &parameters)?;
        accumulators.update_batch(&columns, &groups, None, call.number_rows)?;
        accumulators.evaluate(EmitTo::All)
    }

    pub(crate) fn encode(&self, bytes: &mut Vec<u8>) -> Result<()> {
        serde_json::to_writer(bytes, &(&self.name, &self.code, &self.description))
            .map_err(|error| plan_datafusion_err!("cannot encode function `{}`: {error}", self.name))
    }

    pub(crate) fn decode(bytes: &[u8], runner: Option<Arc<dyn Runner>>) -> Result<Self> {
        let (name, code, description) = serde_json::from_slice(bytes)
            .map_err(|error| plan_datafusion_err!("cannot decode a user's function: {error}"))?;
        Ok(Self { runner, ..Self::new(name, code, description)? })
    }

    fn accumulator_of(&self, call: &AccumulatorArgs<'_>, slides: bool) -> Result<Box<dyn Accumulator>> {
        let arguments = types(call.expr_fields);
        if !call.is_distinct && (!slides || self.description.can_retract) {
            return self.runner()?.accumulator(self, &arguments, slides);
        }
        let row = Self::kept_row(arguments.clone());
        let function = self.clone();
        let factory = Box::new(move || function.runner()?.accumulator(&function, &arguments, false));
        Ok(Box::new(Collected::new(row, call.is_distinct, slides, factory)?))
    }

    fn runner(&self) -> Result<&dyn Runner> {
        let name = &self.name;
        self.runner.as_deref().ok_or_else(|| {
            exec_datafusion_err!(
                "function `{name}` runs only on workers, and this value is needed for planning"
            )
        })
    }
}

impl ScalarUDFImpl for ExternalFunction {
    fn name(&self) -> &str {
        &self.name
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    /// [`UserCalls`](super::UserCalls) adds the casts, with Flink's semantics.
    fn coerce_types(&self, arguments: &[DataType]) -> Result<Vec<DataType>> {
        Ok(arguments.to_vec())
    }

    fn return_type(&self, arguments: &[DataType]) -> Result<DataType> {
        let arguments = if self.reads_arrays() { element_types(arguments) } else { arguments.to_vec() };
        Ok(self.overloads.choose(&arguments)?.result.to_arrow())
    }

    fn invoke_with_args(&self, call: ScalarFunctionArgs) -> Result<ColumnarValue> {
        if self.reads_arrays() {
            return self.aggregate_arrays(&call).map(ColumnarValue::Array);
        }
        let (runner, rows) = (self.runner()?, call.number_rows);
        // The call is that of `empty_result`.
        if self.description.kind == Kind::Aggregate {
            let result = call.return_type();
            let value = if rows == 0 { ScalarValue::try_from(result) } else { self.default_value(result) };
            return value.map(ColumnarValue::Scalar);
        }
        let arguments =
            call.args.into_iter().map(|value| value.into_array(rows)).collect::<Result<Vec<_>>>()?;
        runner.call(self, &arguments, rows).map(ColumnarValue::Array)
    }
}

impl AggregateUDFImpl for ExternalFunction {
    fn name(&self) -> &str {
        &self.name
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn coerce_types(&self, arguments: &[DataType]) -> Result<Vec<DataType>> {
        Ok(arguments.to_vec())
    }

    fn return_type(&self, arguments: &[DataType]) -> Result<DataType> {
        ScalarUDFImpl::return_type(self, arguments)
    }

    fn state_fields(&self, call: StateFieldsArgs<'_>) -> Result<Vec<FieldRef>> {
        let state = match self.description.can_merge && !call.is_distinct {
            true => DataType::Binary,
            false => DataType::List(Self::kept_row(types(call.input_fields))),
        };
        Ok(vec![Arc::new(Field::new(format_state_name(call.name, "state"), state, true))])
    }

    fn accumulator(&self, call: AccumulatorArgs<'_>) -> Result<Box<dyn Accumulator>> {
        self.accumulator_of(&call, false)
    }

    fn create_sliding_accumulator(&self, call: AccumulatorArgs<'_>) -> Result<Box<dyn Accumulator>> {
        self.accumulator_of(&call, true)
    }

    /// DataFusion takes this for an empty `OVER` frame or subquery, instead of asking an accumulator.
    fn default_value(&self, result: &DataType) -> Result<ScalarValue> {
        self.runner()?.accumulator(self, &self.overloads.arguments_for(result), false)?.evaluate()
    }

    fn groups_accumulator_supported(&self, call: AccumulatorArgs<'_>) -> bool {
        !call.is_distinct
    }

    fn create_groups_accumulator(&self, call: AccumulatorArgs<'_>) -> Result<Box<dyn GroupsAccumulator>> {
        self.runner()?.groups(self, &types(call.expr_fields))
    }
}

fn element_types(arrays: &[DataType]) -> Vec<DataType> {
    let element = |array: &DataType| match array {
        DataType::List(item) => item.data_type().clone(),
        other => other.clone(),
    };
    arrays.iter().map(element).collect()
}

fn types(fields: &[FieldRef]) -> Vec<DataType> {
    fields.iter().map(|field| field.data_type().clone()).collect()
}

/// Leaves out the code, which may be a long pickle.
impl fmt::Debug for ExternalFunction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.name)
    }
}

impl PartialEq for ExternalFunction {
    fn eq(&self, other: &Self) -> bool {
        self.name == other.name && self.code == other.code
    }
}

impl Eq for ExternalFunction {}

impl Hash for ExternalFunction {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.name.hash(state);
    }
}

/// Returns whether the expression calls a scalar function in Java, Python or Rust.
pub fn calls_user(expr: &Expr) -> bool {
    let found = expr.exists(|part| {
        Ok(matches!(part, Expr::ScalarFunction(call) if ExternalFunction::of_scalar(&call.func).is_some()))
    });
    found.unwrap_or(true)
}

/// Returns whether an expression of the node calls a user's scalar function.
pub fn calls_user_function(node: &Arc<dyn ExecutionPlan>) -> Result<bool> {
    let mut found = false;
    node.apply_expressions(&mut |expression| {
        found |= expression.exists(|part| {
            let call = part.downcast_ref::<ScalarFunctionExpr>();
            Ok(call.is_some_and(|call| ExternalFunction::of_scalar(call.fun()).is_some()))
        })?;
        Ok(TreeNodeRecursion::Continue)
    })?;
    Ok(found)
}
