//! The SQL-level declaration of an aggregate function: its name, argument types and return type.

use std::{
    hash::{Hash, Hasher},
    sync::Arc,
};

use arrow::datatypes::{DataType, FieldRef};
use datafusion::{
    common::{Result, ScalarValue, internal_err, plan_err},
    logical_expr::{
        Accumulator, AggregateUDF, AggregateUDFImpl, GroupsAccumulator, ReversedUDAF, Signature, Volatility,
        expr::{AggregateFunctionParams, WindowFunctionParams},
        function::{AccumulatorArgs, StateFieldsArgs},
        udaf_default_display_name, udaf_default_window_function_display_name,
        utils::AggregateOrderSensitivity,
    },
};

use super::{float_frame, sliding_distinct::SlidingDistinct};
use crate::functions::{argument::type_name, builtin::Typing};

/// An aggregate function with Flink's typing rules. It either delegates to another aggregate (see `run_by`)
/// or is rewritten by `LowerAggregates`.
#[derive(Debug, Clone)]
pub struct Declared {
    /// The name in lower case.
    pub name: &'static str,
    /// The call syntax, shown in the docs and in error messages.
    pub usage: &'static str,
    /// The description shown in `docs/sql/functions.md`.
    pub doc: &'static str,
    aliases: Vec<String>,
    takes: Typing<Vec<DataType>>,
    returns: Typing<DataType>,
    delegate: Option<Arc<AggregateUDF>>,
    signature: Signature,
}

impl Declared {
    /// Declares a function that, by default, accepts any arguments and returns a string.
    pub fn new(name: &'static str, usage: &'static str, doc: &'static str) -> Self {
        Self {
            name,
            usage,
            doc,
            aliases: vec![],
            takes: |given| Ok(given.to_vec()),
            returns: |_| Ok(DataType::Utf8View),
            delegate: None,
            signature: Signature::user_defined(Volatility::Immutable),
        }
    }

    /// Sets the aliases of the function.
    pub fn also(mut self, aliases: &[&str]) -> Self {
        self.aliases = aliases.iter().map(ToString::to_string).collect();
        self
    }

    /// Sets the rule that validates the argument types and returns the types to coerce them to.
    pub fn takes(mut self, check: Typing<Vec<DataType>>) -> Self {
        self.takes = check;
        self
    }

    /// Sets the rule that derives the return type from the coerced argument types.
    pub fn returns(mut self, typing: Typing<DataType>) -> Self {
        self.returns = typing;
        self
    }

    /// Sets the aggregate that provides the accumulators. Without one, every call must be lowered.
    pub fn run_by(mut self, delegate: Arc<AggregateUDF>) -> Self {
        self.delegate = Some(delegate);
        self
    }

    /// Returns the name followed by the aliases.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        std::iter::once(self.name).chain(self.aliases.iter().map(String::as_str))
    }

    /// Converts the declaration into a DataFusion aggregate function.
    pub fn into_udaf(self) -> Arc<AggregateUDF> {
        Arc::new(AggregateUDF::new_from_impl(self))
    }

    fn delegate(&self) -> Result<&dyn AggregateUDFImpl> {
        match &self.delegate {
            Some(delegate) => Ok(delegate.inner().as_ref()),
            None => internal_err!("{} was not lowered", self.name),
        }
    }
}

impl PartialEq for Declared {
    fn eq(&self, other: &Self) -> bool {
        self.name == other.name
    }
}

impl Eq for Declared {}

impl Hash for Declared {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.name.hash(state);
    }
}

impl AggregateUDFImpl for Declared {
    fn name(&self) -> &str {
        self.name
    }

    fn aliases(&self) -> &[String] {
        &self.aliases
    }

    /// DataFusion's default name omits casts, so `SUM(x)` and `SUM(CAST(x AS BIGINT))` would collide.
    fn schema_name(&self, params: &AggregateFunctionParams) -> Result<String> {
        udaf_default_display_name(self, params)
    }

    fn window_function_schema_name(&self, params: &WindowFunctionParams) -> Result<String> {
        udaf_default_window_function_display_name(self, params)
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn coerce_types(&self, given: &[DataType]) -> Result<Vec<DataType>> {
        (self.takes)(given).or_else(|_| {
            let given: Vec<String> = match (self.name, given) {
                // The binder has made arguments of the sort key and its direction.
                ("percentile_cont" | "percentile_disc", [key, fraction, _]) => {
                    vec![type_name(fraction), type_name(key)]
                }
                _ => given.iter().map(type_name).collect(),
            };
            let name = self.name.to_uppercase();
            plan_err!("{name} was given ({}); it is called as {}", given.join(", "), self.usage)
        })
    }

    fn return_type(&self, arguments: &[DataType]) -> Result<DataType> {
        (self.returns)(arguments)
    }

    fn accumulator(&self, args: AccumulatorArgs) -> Result<Box<dyn Accumulator>> {
        self.delegate()?.accumulator(args)
    }

    fn state_fields(&self, args: StateFieldsArgs) -> Result<Vec<FieldRef>> {
        self.delegate()?.state_fields(args)
    }

    fn groups_accumulator_supported(&self, args: AccumulatorArgs) -> bool {
        self.delegate().is_ok_and(|delegate| delegate.groups_accumulator_supported(args))
    }

    fn create_groups_accumulator(&self, args: AccumulatorArgs) -> Result<Box<dyn GroupsAccumulator>> {
        self.delegate()?.create_groups_accumulator(args)
    }

    fn create_sliding_accumulator(&self, args: AccumulatorArgs) -> Result<Box<dyn Accumulator>> {
        let is_distinct = args.is_distinct;
        let takes_floats = args.expr_fields.first().is_some_and(|it| *it.data_type() == DataType::Float64);
        let all = match float_frame::accumulator(self.name) {
            Some(of_floats) if takes_floats => of_floats,
            _ => {
                self.delegate()?.create_sliding_accumulator(AccumulatorArgs { is_distinct: false, ..args })?
            }
        };
        Ok(if is_distinct { Box::new(SlidingDistinct::new(all)) } else { all })
    }

    fn order_sensitivity(&self) -> AggregateOrderSensitivity {
        AggregateOrderSensitivity::Insensitive
    }

    fn reverse_expr(&self) -> ReversedUDAF {
        match self.delegate {
            Some(_) => ReversedUDAF::Identical,
            None => ReversedUDAF::NotSupported,
        }
    }

    fn default_value(&self, data_type: &DataType) -> Result<ScalarValue> {
        ScalarValue::try_from(data_type)
    }
}
