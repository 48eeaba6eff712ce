//! A translated expression: its text in the default SQL, and its type.

use crate::{
    error::{Error, Result},
    types::{Type, quote_text},
};

/// Limits all copies of an operand together, so that nested repetitions cannot grow exponentially.
const REPEATED_BYTES_MAX: usize = 1 << 20;

/// Marks a call in the text, which is all that an enclosing expression keeps of its operands.
const RANDOM: &str = "/* not deterministic */";

/// An expression in the default SQL.
#[derive(Debug, Clone)]
pub struct Value {
    /// Text that is safe as an operand of any operator.
    pub sql: String,
    /// The type in the dialect, which the planner also gives to `sql`.
    pub data_type: Type,
    /// The value, if it is known without running the query.
    pub literal: Option<Constant>,
    /// Whether this is a TIMESTAMP that is known to have no time of day.
    pub is_midnight: bool,
    /// The DECIMAL of a column with this value, if Hive's optimizer computes it with more digits than that.
    pub column_type: Option<Type>,
    /// For a check of ANSI mode, the value without it and the condition under which that may be NULL.
    pub unchecked: Option<Box<(Value, Value)>>,
}

/// A group key equals the expression that it was made of, whatever else is known about either.
impl PartialEq for Value {
    fn eq(&self, other: &Value) -> bool {
        self.sql == other.sql && self.data_type == other.data_type && self.literal == other.literal
    }
}

/// The value of a literal.
#[derive(Debug, Clone, PartialEq)]
pub enum Constant {
    Null,
    Boolean(bool),
    Integer(i64),
    /// The digits of a DECIMAL, FLOAT or DOUBLE.
    Number(String),
    Text(String),
}

impl Value {
    /// Wraps text that is safe as an operand, such as a column or anything in parentheses.
    pub fn new(sql: impl Into<String>, data_type: Type) -> Value {
        Value {
            sql: sql.into(),
            data_type,
            literal: None,
            is_midnight: false,
            column_type: None,
            unchecked: None,
        }
    }

    /// Returns a call of a function of the default SQL, or of a kernel.
    pub fn call<'a>(
        function: &str,
        arguments: impl IntoIterator<Item = &'a Value>,
        data_type: Type,
    ) -> Value {
        Value::new(format!("{function}({})", list(arguments)), data_type)
    }

    /// Returns `left operator right` with the default SQL's meaning.
    pub fn infix(left: &Value, operator: &str, right: &Value, data_type: Type) -> Value {
        Value::new(format!("({} {operator} {})", left.sql, right.sql), data_type)
    }

    /// Returns the NULL of a type.
    pub fn null(data_type: Type) -> Value {
        Value::new("NULL", Type::Null).plain_cast(&data_type).known(Constant::Null)
    }

    /// Returns a BOOLEAN literal.
    pub fn boolean(value: bool) -> Value {
        Value::new(if value { "TRUE" } else { "FALSE" }, Type::Boolean).known(Constant::Boolean(value))
    }

    /// Returns an INT literal, or a BIGINT if the number needs it.
    pub fn integer(value: i64) -> Value {
        let sql = if value < 0 { format!("({value})") } else { value.to_string() };
        let data_type = if i32::try_from(value).is_ok() { Type::Int } else { Type::BigInt };
        Value::new(sql, data_type).known(Constant::Integer(value))
    }

    /// Returns a literal of an integer type, or `None` if the type is another or too small.
    pub fn integer_of(value: i64, data_type: &Type) -> Option<Value> {
        let fits = matches!(value >> (data_type.integer_bits()? - 1), 0 | -1);
        fits.then(|| Value::integer(value).plain_cast(data_type).known(Constant::Integer(value)))
    }

    /// Returns a DOUBLE literal. The number must be finite.
    pub fn double(value: f64) -> Value {
        let digits = format!("{value:e}");
        let sql = if value.is_sign_negative() { format!("({digits})") } else { digits.clone() };
        Value::new(sql, Type::Double).known(Constant::Number(digits))
    }

    /// Joins conditions with `AND` or `OR`. A long list becomes a tree, because the planner limits chains.
    pub fn connect(conditions: &[Value], operator: &str) -> Value {
        const CHAIN_MAX: usize = 64;
        match conditions {
            [] => Value::boolean(operator == "AND"),
            [only] => only.clone(),
            _ => {
                let parts = conditions.chunks(conditions.len().div_ceil(CHAIN_MAX));
                let parts: Vec<String> = parts.map(|part| Value::connect(part, operator).sql).collect();
                Value::new(format!("({})", parts.join(&format!(" {operator} "))), Type::Boolean)
            }
        }
    }

    /// Returns `NOT self` if `is_negated`, and else the value itself.
    pub fn negated(self, is_negated: bool) -> Value {
        if is_negated { Value::new(format!("(NOT {})", self.sql), Type::Boolean) } else { self }
    }

    /// Returns a test such as `self IS NOT NULL`.
    pub fn is(&self, test: &str) -> Value {
        Value::new(format!("({} IS {test})", self.sql), Type::Boolean)
    }

    /// Returns a STRING literal.
    pub fn text(value: &str) -> Value {
        Value::new(quote_text(value), Type::String).known(Constant::Text(value.to_owned()))
    }

    /// Records the value of a literal.
    pub fn known(self, constant: Constant) -> Value {
        Value { literal: Some(constant), ..self }
    }

    /// Applies the default SQL's `CAST`, unless the value has the type. `coercion::cast` is the dialect's.
    pub fn plain_cast(self, target: &Type) -> Value {
        if self.data_type == *target { self } else { self.forced_cast(target) }
    }

    /// Applies the default SQL's `CAST`, whatever the type of the value.
    pub fn forced_cast(self, target: &Type) -> Value {
        Value::new(format!("CAST({} AS {})", self.sql, target.to_sql()), target.clone())
    }

    /// Returns whether this is a literal NULL of any type.
    pub fn is_null(&self) -> bool {
        self.literal == Some(Constant::Null)
    }

    /// Returns the value of a BOOLEAN literal.
    pub fn as_boolean(&self) -> Option<bool> {
        if let Some(Constant::Boolean(value)) = self.literal { Some(value) } else { None }
    }

    /// Returns the value of an integer literal.
    pub fn as_integer(&self) -> Option<i64> {
        if let Some(Constant::Integer(value)) = self.literal { Some(value) } else { None }
    }

    /// Returns the nearest DOUBLE to a numeric literal of any type.
    pub fn as_double(&self) -> Option<f64> {
        match self.literal.as_ref()? {
            Constant::Integer(value) => Some(*value as f64),
            Constant::Number(digits) => digits.parse().ok(),
            _ => None,
        }
    }

    /// Returns the value of a string literal.
    pub fn as_text(&self) -> Option<&str> {
        if let Some(Constant::Text(value)) = &self.literal { Some(value) } else { None }
    }

    /// Marks a call of a user's function that is not deterministic.
    pub fn marked_random(self) -> Value {
        Value::new(format!("({RANDOM} {})", self.sql), self.data_type)
    }

    /// Returns the value as an entry of a select list has it.
    pub fn rounded_to_column(mut self) -> Value {
        match (self.column_type.take(), &self.data_type) {
            (Some(Type::Decimal(precision, scale)), Type::Decimal(_, computed)) if scale < *computed => {
                self.forced_cast(&Type::Decimal(precision, scale))
            }
            _ => self,
        }
    }

    /// Returns whether two evaluations may give different results.
    pub fn is_random(&self) -> bool {
        self.literal.is_none() && ["RAND(", "UUID(", RANDOM].iter().any(|call| self.sql.contains(call))
    }

    /// Returns whether this depends on no row. The name of a column is always quoted.
    pub fn is_constant(&self) -> bool {
        let reads_rows = ["`", "COUNT(", "SUM(", "AVG(", " OVER "].iter().any(|mark| self.sql.contains(mark));
        self.literal.is_some() || !reads_rows && !self.is_random()
    }

    /// Refuses a value whose text must not appear `times` times in a translation.
    pub fn check_repeats(&self, times: usize) -> Result<()> {
        let problem = match times {
            ..=1 => return Ok(()),
            _ if self.sql.len().saturating_mul(times) > REPEATED_BYTES_MAX => "its copies exceed 1 MiB",
            _ if self.is_random() => "it is random",
            _ => return Ok(()),
        };
        let message =
            format!("this operand is needed {times} times, but {problem}: compute it in a subquery");
        Err(Error::unsupported("repeated operand", message))
    }

    /// Returns whether this is a column or a literal, whose text a translation may repeat.
    pub fn is_repeatable(&self) -> bool {
        self.literal.is_some() || !self.sql.contains(['(', '['])
    }
}

/// Applies `function`, and gives the result the [`Value::column_type`] that follows from those of the arguments.
pub fn with_column_type(
    arguments: Vec<Value>,
    function: impl Fn(Vec<Value>) -> Result<Value>,
) -> Result<Value> {
    if arguments.iter().all(|argument| argument.column_type.is_none()) {
        return function(arguments);
    }
    let narrowed = arguments.iter().cloned().map(|mut argument| {
        argument.data_type = argument.column_type.take().unwrap_or(argument.data_type);
        argument
    });
    let narrow = function(narrowed.collect())?.data_type;
    let is_rounded = arguments.iter().any(|argument| argument.clone().rounded_to_column() != *argument);
    let value = function(arguments)?;
    if is_rounded && narrow.is_nested() && narrow != value.data_type {
        let message =
            "a quotient of decimal constants is not supported in a collection: cast it to a DECIMAL";
        return Err(Error::unsupported("quotient in a collection", message));
    }
    let differs = matches!(narrow, Type::Decimal(..)) && narrow != value.data_type;
    Ok(Value { column_type: differs.then_some(narrow), ..value })
}

/// Joins the text of values with commas.
pub fn list<'a>(values: impl IntoIterator<Item = &'a Value>) -> String {
    values.into_iter().map(|value| value.sql.as_str()).collect::<Vec<_>>().join(", ")
}
