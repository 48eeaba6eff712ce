//! The common definition of our scalar functions: a name, typing rules, and a kernel that works on whole
//! columns.
//!
//! Each function family is a `Vec<Builtin>`, and [`Builtin::into_udf`] converts an entry into a DataFusion
//! function. If all arguments are constants and the function is not volatile, the kernel runs on a single
//! row.

use std::{
    hash::{Hash, Hasher},
    sync::Arc,
};

use arrow::{
    array::ArrayRef,
    datatypes::{DataType, Field, FieldRef},
};
use datafusion::{
    common::{Result, ScalarValue, plan_err},
    logical_expr::{
        ColumnarValue, ReturnFieldArgs, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility,
        interval_arithmetic::Interval,
    },
};

use super::argument::{Call, Kind};

/// The section of `docs/sql/functions.md` that lists a function.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Family {
    String,
    Math,
    Temporal,
    Conditional,
    Conversion,
    Json,
    Hash,
    Collection,
    Aggregate,
    /// Functions that require an `OVER` clause.
    Window,
}

impl Family {
    /// Returns the section heading used in the docs.
    pub fn title(self) -> &'static str {
        match self {
            Family::String => "String",
            Family::Math => "Math",
            Family::Temporal => "Temporal",
            Family::Conditional => "Conditional",
            Family::Conversion => "Type conversion",
            Family::Json => "JSON",
            Family::Hash => "Hash",
            Family::Collection => "Collection",
            Family::Aggregate => "Aggregate",
            Family::Window => "Window",
        }
    }
}

/// Computes the result column of a function from its arguments.
pub type Kernel = fn(&Call) -> Result<ArrayRef>;

/// Derives the coerced argument types, or the return type, from the argument types.
pub type Typing<T> = fn(&[DataType]) -> Result<T>;

/// Derives the return type from the argument types and the values of constant arguments.
pub type FieldTyping = fn(&ReturnFieldArgs) -> Result<DataType>;

#[derive(Debug, Clone)]
enum ArgumentRule {
    Kinds { kinds: Vec<Kind>, required: usize, last_repeats: bool },
    Checked(Typing<Vec<DataType>>),
}

#[derive(Debug, Clone)]
enum ReturnRule {
    Always(DataType),
    Depends(Typing<DataType>),
    Field(FieldTyping),
}

/// A scalar function that Thalweg implements itself.
#[derive(Debug, Clone)]
pub struct Builtin {
    /// The name in lower case.
    pub name: &'static str,
    /// The call syntax, shown in the docs and in error messages. Empty for an internal function.
    pub usage: &'static str,
    /// The description shown in `docs/sql/functions.md`.
    pub doc: &'static str,
    aliases: Vec<String>,
    takes: ArgumentRule,
    formats_times: bool,
    adds_nulls: bool,
    returns: ReturnRule,
    signature: Signature,
    kernel: Kernel,
}

impl Builtin {
    /// Defines a function that, by default, takes no arguments and returns a string.
    pub fn new(name: &'static str, usage: &'static str, doc: &'static str, kernel: Kernel) -> Self {
        Self {
            name,
            usage,
            doc,
            aliases: vec![],
            takes: ArgumentRule::Kinds { kinds: vec![], required: 0, last_repeats: false },
            formats_times: false,
            adds_nulls: true,
            returns: ReturnRule::Always(DataType::Utf8View),
            signature: Signature::user_defined(Volatility::Immutable),
            kernel,
        }
    }

    /// Defines a function for our own rewrites to call. It is not listed in the docs or by `SHOW FUNCTIONS`.
    pub fn internal(name: &'static str, kernel: Kernel) -> Self {
        Self::new(name, "", "", kernel)
    }

    /// Sets the aliases of the function.
    pub fn also(mut self, aliases: &[&str]) -> Self {
        self.aliases = aliases.iter().map(ToString::to_string).collect();
        self
    }

    /// Requires exactly one argument for each entry of `kinds`.
    pub fn takes(self, kinds: &[Kind]) -> Self {
        self.takes_at_least(kinds.len(), kinds)
    }

    /// Accepts the arguments in `kinds`, of which all but the first `required` are optional.
    pub fn takes_at_least(mut self, required: usize, kinds: &[Kind]) -> Self {
        self.takes = ArgumentRule::Kinds { kinds: kinds.to_vec(), required, last_repeats: false };
        self
    }

    /// Requires the arguments in `kinds`, and allows the last one to repeat.
    pub fn takes_many(mut self, kinds: &[Kind]) -> Self {
        self.takes = ArgumentRule::Kinds { kinds: kinds.to_vec(), required: kinds.len(), last_repeats: true };
        self
    }

    /// Like [`takes_many`](Self::takes_many), but the last argument may also be absent.
    pub(crate) fn takes_any_number(mut self, kinds: &[Kind]) -> Self {
        self.takes =
            ArgumentRule::Kinds { kinds: kinds.to_vec(), required: kinds.len() - 1, last_repeats: true };
        self
    }

    /// Sets a custom rule that validates the argument types and returns the types to coerce them to. If the
    /// rule fails, the user sees the function's usage instead of the rule's error.
    pub fn takes_checked(mut self, check: Typing<Vec<DataType>>) -> Self {
        self.takes = ArgumentRule::Checked(check);
        self
    }

    /// Accepts a date or time for a string argument. Existing scripts use an `IFNULL` of dates as a string.
    pub(crate) fn formats_times(mut self) -> Self {
        self.formats_times = true;
        self
    }

    /// Declares that the result is NULL only if an argument is.
    pub(crate) fn adds_no_nulls(mut self) -> Self {
        self.adds_nulls = false;
        self
    }

    /// Sets a fixed return type.
    pub fn returns(mut self, data_type: DataType) -> Self {
        self.returns = ReturnRule::Always(data_type);
        self
    }

    /// Derives the return type from the coerced argument types.
    pub fn returns_by(mut self, typing: Typing<DataType>) -> Self {
        self.returns = ReturnRule::Depends(typing);
        self
    }

    /// Derives the return type from constant arguments too, such as the digits in `ROUND(x, 2)`.
    pub fn returns_field(mut self, typing: FieldTyping) -> Self {
        self.returns = ReturnRule::Field(typing);
        self
    }

    /// Marks the function as non-deterministic, which prevents constant folding.
    pub fn volatile(mut self) -> Self {
        self.signature = Signature::user_defined(Volatility::Volatile);
        self
    }

    /// Returns whether the function is listed for users, as opposed to internal.
    pub fn is_public(&self) -> bool {
        !self.usage.is_empty()
    }

    /// Returns the name followed by the aliases.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        std::iter::once(self.name).chain(self.aliases.iter().map(String::as_str))
    }

    /// Converts the definition into a DataFusion scalar function.
    pub fn into_udf(self) -> Arc<ScalarUDF> {
        Arc::new(ScalarUDF::new_from_impl(self))
    }

    fn wrong_arguments<T>(&self, given: &[DataType]) -> Result<T> {
        let usage = if self.usage.is_empty() { self.name } else { self.usage };
        let given: Vec<String> = given.iter().map(super::argument::type_name).collect();
        plan_err!("{} was given ({}); it is called as {usage}", self.name.to_uppercase(), given.join(", "))
    }
}

impl PartialEq for Builtin {
    fn eq(&self, other: &Self) -> bool {
        self.name == other.name
    }
}

impl Eq for Builtin {}

impl Hash for Builtin {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.name.hash(state);
    }
}

impl ScalarUDFImpl for Builtin {
    fn name(&self) -> &str {
        self.name
    }

    fn aliases(&self) -> &[String] {
        &self.aliases
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn coerce_types(&self, given: &[DataType]) -> Result<Vec<DataType>> {
        let (kinds, required, last_repeats) = match &self.takes {
            ArgumentRule::Checked(check) => return check(given).or_else(|_| self.wrong_arguments(given)),
            ArgumentRule::Kinds { kinds, required, last_repeats } => (kinds, *required, *last_repeats),
        };
        if given.len() < required || (given.len() > kinds.len() && !last_repeats) {
            return self.wrong_arguments(given);
        }
        let coerced = given.iter().enumerate().map(|(index, data_type)| {
            let kind = kinds.get(index).or(kinds.last())?;
            let can_format = self.formats_times && data_type.is_temporal();
            kind.coerce(data_type).or_else(|| kind.coerce(&DataType::Utf8View).filter(|_| can_format))
        });
        coerced.collect::<Option<Vec<_>>>().map_or_else(|| self.wrong_arguments(given), Ok)
    }

    fn return_type(&self, arguments: &[DataType]) -> Result<DataType> {
        match &self.returns {
            ReturnRule::Always(data_type) => Ok(data_type.clone()),
            ReturnRule::Depends(typing) => typing(arguments),
            ReturnRule::Field(_) => {
                plan_err!("the type of {} depends on the values of its arguments", self.name)
            }
        }
    }

    fn return_field_from_args(&self, args: ReturnFieldArgs) -> Result<FieldRef> {
        let data_type = match &self.returns {
            ReturnRule::Field(typing) => typing(&args)?,
            _ => {
                let types: Vec<DataType> =
                    args.arg_fields.iter().map(|field| field.data_type().clone()).collect();
                self.return_type(&types)?
            }
        };
        let is_nullable = self.adds_nulls || args.arg_fields.iter().any(|field| field.is_nullable());
        Ok(Arc::new(Field::new(self.name, data_type, is_nullable)))
    }

    /// DataFusion's default has no type. It then fails to see that rows are sorted by an expression such as
    /// `f(x) > 5`, and refuses a window with that key.
    fn evaluate_bounds(&self, inputs: &[&Interval]) -> Result<Interval> {
        let types: Vec<DataType> = inputs.iter().map(|input| input.data_type()).collect();
        let typed =
            self.coerce_types(&types).and_then(|types| Interval::make_unbounded(&self.return_type(&types)?));
        typed.or_else(|_| Interval::make_unbounded(&DataType::Null))
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let volatile = self.signature.volatility == Volatility::Volatile;
        let constant = !volatile && args.args.iter().all(|arg| matches!(arg, ColumnarValue::Scalar(_)));
        let call = Call {
            arguments: &args.args,
            rows: if constant { 1 } else { args.number_rows },
            return_type: args.return_field.data_type(),
            config: &args.config_options,
        };
        let column = (self.kernel)(&call)?;
        Ok(match constant {
            true => ColumnarValue::Scalar(ScalarValue::try_from_array(&column, 0)?),
            false => ColumnarValue::Array(column),
        })
    }
}
