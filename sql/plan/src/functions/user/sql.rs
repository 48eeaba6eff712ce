//! A function whose body is a SQL expression. It stands for its calls until the analyzer has inlined them.

use std::{
    fmt,
    hash::{Hash, Hasher},
    sync::Arc,
};

use arrow::datatypes::DataType;
use datafusion::{
    common::{Result, internal_err},
    logical_expr::{
        ColumnarValue, Expr, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility,
    },
};

use super::overloads::Overloads;

/// A user's SQL function.
pub struct SqlFunction {
    name: String,
    pub(super) overloads: Overloads,
    pub(super) parameters: Vec<String>,
    pub(super) body: Expr,
    signature: Signature,
}

impl SqlFunction {
    /// Creates the function. `body` reads the parameters as columns, and has passed all analyzer rules but
    /// [`UserCalls`](super::UserCalls).
    pub fn udf(name: String, overloads: Overloads, parameters: Vec<String>, body: Expr) -> Arc<ScalarUDF> {
        let volatility = if body.is_volatile() { Volatility::Volatile } else { Volatility::Stable };
        let signature = Signature::user_defined(volatility);
        Arc::new(ScalarUDF::new_from_impl(Self { name, overloads, parameters, body, signature }))
    }
}

impl ScalarUDFImpl for SqlFunction {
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
        Ok(self.overloads.choose(arguments)?.result.to_arrow())
    }

    fn invoke_with_args(&self, _: ScalarFunctionArgs) -> Result<ColumnarValue> {
        internal_err!("function `{}` was not inlined", self.name)
    }
}

/// Like the comparison and the hash, leaves out the body, whose calls may unfold to any size.
impl fmt::Debug for SqlFunction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.name)
    }
}

impl PartialEq for SqlFunction {
    fn eq(&self, other: &Self) -> bool {
        self.name == other.name
    }
}

impl Eq for SqlFunction {}

impl Hash for SqlFunction {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.name.hash(state);
    }
}
