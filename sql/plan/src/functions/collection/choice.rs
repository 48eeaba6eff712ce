//! Lets `COALESCE`, `IFNULL` and `IF` choose between rows whose fields have different names, and between
//! strings and times.

use std::sync::Arc;

use arrow::datatypes::{DataType, FieldRef};
use datafusion::{
    common::Result,
    logical_expr::{
        ColumnarValue, Expr, ReturnFieldArgs, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature,
        simplify::{ExprSimplifyResult, SimplifyContext},
    },
};

use super::common_type::common_type;

/// Makes a function that returns one of its arguments pair their fields by position. Returns any other
/// function unchanged.
pub fn by_position(function: Arc<ScalarUDF>) -> Arc<ScalarUDF> {
    match first_choice(function.name()) {
        Some(first) => Arc::new(ScalarUDF::new_from_impl(ByPosition { function, first })),
        None => function,
    }
}

/// Returns the position of the first argument that the function can return.
pub fn first_choice(function: &str) -> Option<usize> {
    match function {
        "coalesce" | "ifnull" => Some(0),
        "if" => Some(1),
        _ => None,
    }
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct ByPosition {
    function: Arc<ScalarUDF>,
    first: usize,
}

impl ScalarUDFImpl for ByPosition {
    fn name(&self) -> &str {
        self.function.name()
    }

    fn signature(&self) -> &Signature {
        self.function.signature()
    }

    fn coerce_types(&self, given: &[DataType]) -> Result<Vec<DataType>> {
        let mut given = given.to_vec();
        if let Some(choices) = given.get_mut(self.first..)
            && let Some(common) = common_type(choices).filter(DataType::is_nested)
        {
            choices.fill(common);
        }
        self.function.coerce_types(&given).or_else(|error| {
            // Existing scripts use an `IFNULL` of dates as a string.
            if !given.iter().any(DataType::is_string) {
                return Err(error);
            }
            given.iter_mut().filter(|found| found.is_temporal()).for_each(|time| *time = DataType::Utf8View);
            self.function.coerce_types(&given).or(Err(error))
        })
    }

    fn return_type(&self, arguments: &[DataType]) -> Result<DataType> {
        self.function.return_type(arguments)
    }

    fn return_field_from_args(&self, args: ReturnFieldArgs) -> Result<FieldRef> {
        self.function.return_field_from_args(args)
    }

    fn short_circuits(&self) -> bool {
        self.function.short_circuits()
    }

    fn simplify(&self, args: Vec<Expr>, info: &SimplifyContext) -> Result<ExprSimplifyResult> {
        self.function.simplify(args, info)
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        self.function.invoke_with_args(args)
    }
}
