//! Methods for the common built-in functions, and for those that SQL writes with a syntax of their own.
//! [`call`] reaches all others.

use std::fmt;

use crate::{
    expr::{Expr, Form, call, list},
    sql::Sql,
};

/// A field or a length of time. As an expression, it is the first argument of `TIMESTAMPADD` or
/// `TIMESTAMPDIFF`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TimeUnit {
    Year,
    Quarter,
    Month,
    Week,
    Day,
    Hour,
    Minute,
    Second,
    Millisecond,
}

impl fmt::Display for TimeUnit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&format!("{self:?}").to_uppercase())
    }
}

impl From<TimeUnit> for Expr {
    fn from(unit: TimeUnit) -> Expr {
        Expr::new(unit.to_string(), Form::Atom)
    }
}

/// SQL's `COUNT(*)`.
pub fn count_all() -> Expr {
    Expr::new(Sql::from("COUNT(") + "*)", Form::Call)
}

/// SQL's `CASE` with one condition.
pub fn if_then_else(condition: Expr, then: impl Into<Expr>, otherwise: impl Into<Expr>) -> Expr {
    let sql = Sql::from("CASE WHEN ") + condition.sql + " THEN " + then.into().sql;
    Expr::new(sql + " ELSE " + otherwise.into().sql + " END", Form::Signed)
}

/// Builds an array.
pub fn array(elements: impl IntoIterator<Item = impl Into<Expr>>) -> Expr {
    Expr::new(Sql::from("ARRAY[") + list(elements.into_iter().map(Into::into)) + "]", Form::Atom)
}

/// Builds a map.
pub fn map(entries: impl IntoIterator<Item = (impl Into<Expr>, impl Into<Expr>)>) -> Expr {
    let entries = entries.into_iter().flat_map(|(key, value)| [key.into(), value.into()]);
    Expr::new(Sql::from("MAP[") + list(entries) + "]", Form::Atom)
}

/// Builds a row.
pub fn row(fields: impl IntoIterator<Item = Expr>) -> Expr {
    call("ROW", fields)
}

macro_rules! functions {
    ($($method:ident($($argument:ident),*) => $function:literal,)*) => {$(
        #[doc = concat!("SQL's `", $function, "`, with this expression as the first argument.")]
        pub fn $method(&self $(, $argument: impl Into<Expr>)*) -> Expr {
            call($function, [self.clone() $(, $argument.into())*])
        }
    )*};
}

impl Expr {
    functions! {
        count() => "COUNT",
        sum() => "SUM",
        avg() => "AVG",
        min() => "MIN",
        max() => "MAX",
        first_value() => "FIRST_VALUE",
        last_value() => "LAST_VALUE",
        array_agg() => "ARRAY_AGG",
        list_agg(separator) => "LISTAGG",
        stddev_pop() => "STDDEV_POP",
        stddev_samp() => "STDDEV_SAMP",
        var_pop() => "VAR_POP",
        var_samp() => "VAR_SAMP",
        abs() => "ABS",
        floor() => "FLOOR",
        ceil() => "CEIL",
        round(digits) => "ROUND",
        power(exponent) => "POWER",
        sqrt() => "SQRT",
        upper_case() => "UPPER",
        lower_case() => "LOWER",
        char_length() => "CHAR_LENGTH",
        trim() => "TRIM",
        concat(other) => "CONCAT",
        substring(start, length) => "SUBSTRING",
        replace(search, replacement) => "REPLACE",
        split(delimiter) => "SPLIT",
        regexp(pattern) => "REGEXP",
        if_null(replacement) => "IFNULL",
        cardinality() => "CARDINALITY",
    }

    /// Returns a field of a date, time or interval.
    pub fn extract(&self, unit: TimeUnit) -> Expr {
        Expr::new(Sql::from(format!("EXTRACT({unit} FROM ")) + self.sql.clone() + ")", Form::Atom)
    }

    /// Rounds a date or time down to the start of a unit.
    pub fn floor_to(&self, unit: TimeUnit) -> Expr {
        Expr::new(Sql::from("FLOOR(") + self.sql.clone() + format!(" TO {unit})"), Form::Atom)
    }
}
