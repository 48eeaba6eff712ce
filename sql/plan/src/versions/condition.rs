//! The marker condition of a temporal join: `__version_at(left_time, version_time)`.
//!
//! It reads a column of each side, so the optimizer neither prunes those columns nor pushes it below the
//! join.

use std::sync::{Arc, LazyLock};

use datafusion::{
    arrow::datatypes::DataType,
    common::{Column, Result, internal_err},
    logical_expr::{
        ColumnarValue, Expr, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility,
        expr::ScalarFunction,
    },
};

const NAME: &str = "__version_at";

/// The marker function. Planning replaces it, so it is never evaluated.
#[derive(Debug, PartialEq, Eq, Hash)]
struct VersionAt {
    signature: Signature,
}

impl ScalarUDFImpl for VersionAt {
    fn name(&self) -> &str {
        NAME
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        Ok(DataType::Boolean)
    }

    fn invoke_with_args(&self, _: ScalarFunctionArgs) -> Result<ColumnarValue> {
        internal_err!("the marker condition of a temporal join must not be evaluated")
    }
}

static FUNCTION: LazyLock<Arc<ScalarUDF>> = LazyLock::new(|| {
    let signature = Signature::any(2, Volatility::Immutable);
    Arc::new(ScalarUDF::from(VersionAt { signature }))
});

/// Returns the condition that the right row is the version valid at `time`. `version` is the column with each
/// version's start time.
pub fn at(time: Column, version: Column) -> Expr {
    let args = vec![Expr::Column(time), Expr::Column(version)];
    Expr::ScalarFunction(ScalarFunction::new_udf(Arc::clone(&FUNCTION), args))
}

/// Returns the two arguments if `expr` was built by [`at`].
pub fn times_of(expr: &Expr) -> Option<(&Column, &Column)> {
    match expr {
        Expr::ScalarFunction(call) if call.name() == NAME => match &call.args[..] {
            [Expr::Column(time), Expr::Column(version)] => Some((time, version)),
            _ => None,
        },
        _ => None,
    }
}
