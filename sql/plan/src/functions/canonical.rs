//! The internal functions that convert floats to a [`Canonical`] form.

use std::sync::Arc;

use arrow::datatypes::{DataType, FieldRef};
use datafusion::{
    common::{Result, ScalarValue},
    logical_expr::{
        ColumnarValue, Expr, ReturnFieldArgs, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature,
        Volatility,
    },
};

use crate::canonical_floats::Canonical;

/// Returns the function of each form.
pub fn functions() -> [Arc<ScalarUDF>; 3] {
    [Canonical::Key, Canonical::NanLast, Canonical::NanFirst].map(function)
}

/// Returns the call that converts `value` to `form`.
pub fn canonical(form: Canonical, value: Expr) -> Expr {
    function(form).call(vec![value])
}

/// Returns the argument of a call that [`canonical`] made.
pub fn canonical_argument(expr: &Expr) -> Option<&Expr> {
    let Expr::ScalarFunction(call) = expr else { return None };
    call.func.inner().downcast_ref::<Convert>().and(call.args.first())
}

fn function(form: Canonical) -> Arc<ScalarUDF> {
    Arc::new(ScalarUDF::new_from_impl(Convert { form, signature: Signature::any(1, Volatility::Immutable) }))
}

/// Not a `Builtin`, because the result must be nullable only if the argument is.
#[derive(Debug, PartialEq, Eq, Hash)]
struct Convert {
    form: Canonical,
    signature: Signature,
}

impl ScalarUDFImpl for Convert {
    fn name(&self) -> &str {
        match self.form {
            Canonical::Key => "float_key",
            Canonical::NanLast => "nan_last",
            Canonical::NanFirst => "nan_first",
        }
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, arguments: &[DataType]) -> Result<DataType> {
        Ok(arguments[0].clone())
    }

    fn return_field_from_args(&self, args: ReturnFieldArgs) -> Result<FieldRef> {
        Ok(Arc::clone(&args.arg_fields[0]))
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> Result<ColumnarValue> {
        let converted = self.form.column(&args.args[0].to_array(1)?)?;
        Ok(match args.args[0] {
            ColumnarValue::Array(_) => ColumnarValue::Array(converted),
            ColumnarValue::Scalar(_) => ColumnarValue::Scalar(ScalarValue::try_from_array(&converted, 0)?),
        })
    }
}
