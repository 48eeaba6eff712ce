//! Expressions: columns, calls and operators. An operand gets parentheses only where it needs them, because
//! each pair counts towards the parser's limit on depth.

use std::{fmt, ops};

use crate::sql::{self, Sql};

/// An expression. Wherever an operand is expected, a number, a string or a `bool` is a literal.
#[derive(Debug, Clone)]
pub struct Expr {
    pub(crate) sql: Sql,
    pub(crate) form: Form,
    pub(crate) alias: Option<String>,
}

/// The outermost syntax of an expression, from the one that binds loosest.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Form {
    Or,
    And,
    Not,
    Comparison,
    Sum,
    Product,
    Signed,
    Atom,
    /// The first piece of the text is the function's name with the opening parenthesis.
    Call,
    Column(String),
}

/// Refers to a column. The name is taken as it is, with its case and any dots.
pub fn col(name: impl AsRef<str>) -> Expr {
    Expr::new(sql::identifier(name.as_ref()), Form::Column(name.as_ref().to_owned()))
}

/// Calls a built-in or user function by its name or path.
pub fn call(function: &str, arguments: impl IntoIterator<Item = Expr>) -> Expr {
    // Some built-in functions are recognized only without quotes.
    let is_word = function.starts_with(|first: char| first.is_ascii_alphabetic())
        && function.chars().all(|character| character.is_ascii_alphanumeric() || character == '_');
    let name = if is_word { function.to_owned() } else { sql::path(function) };
    Expr::new(Sql::from(name + "(") + list(arguments) + ")", Form::Call)
}

/// Takes an expression as SQL. Never build the text from untrusted input.
pub fn call_sql(expression: &str) -> Expr {
    Expr::new(format!("({})", sql::closed(expression)), Form::Atom)
}

/// Joins expressions with commas, without their aliases.
pub(crate) fn list(expressions: impl IntoIterator<Item = Expr>) -> Sql {
    Sql::join(expressions.into_iter().map(|expr| expr.sql), ", ")
}

/// Like [`list`], for `GROUP BY` and `ORDER BY`, where a bare integer would be the position of a column.
pub(crate) fn keys(expressions: impl IntoIterator<Item = Expr>) -> Sql {
    list(expressions.into_iter().map(|key| key.as_key()))
}

macro_rules! comparisons {
    ($($method:ident => $operator:literal,)*) => {$(
        #[doc = concat!("SQL's `", $operator, "`.")]
        pub fn $method(&self, other: impl Into<Expr>) -> Expr {
            self.test(Sql::from(concat!(" ", $operator, " ")) + other.into().operand(&Form::Sum))
        }
    )*};
}

macro_rules! tests {
    ($($method:ident => $test:literal,)*) => {$(
        #[doc = concat!("SQL's `", $test, "`.")]
        pub fn $method(&self) -> Expr {
            self.test(concat!(" ", $test).into())
        }
    )*};
}

impl Expr {
    /// Names the column that this expression gives. Flink calls this `as`.
    pub fn alias(&self, name: impl Into<String>) -> Expr {
        Expr { alias: Some(name.into()), ..self.clone() }
    }

    comparisons! {
        is_equal => "=",
        is_not_equal => "<>",
        is_less => "<",
        is_less_or_equal => "<=",
        is_greater => ">",
        is_greater_or_equal => ">=",
        is_distinct_from => "IS DISTINCT FROM",
        like => "LIKE",
        similar => "SIMILAR TO",
    }

    tests! {
        is_null => "IS NULL",
        is_not_null => "IS NOT NULL",
        is_true => "IS TRUE",
        is_not_true => "IS NOT TRUE",
        is_false => "IS FALSE",
        is_not_false => "IS NOT FALSE",
    }

    /// SQL's `AND`, also written `&`.
    pub fn and(&self, other: impl Into<Expr>) -> Expr {
        self & other
    }

    /// SQL's `OR`, also written `|`.
    pub fn or(&self, other: impl Into<Expr>) -> Expr {
        self | other
    }

    /// Tests for a range that includes both ends.
    pub fn between(&self, low: impl Into<Expr>, high: impl Into<Expr>) -> Expr {
        let (low, high) = (low.into().operand(&Form::Sum), high.into().operand(&Form::Sum));
        self.test(Sql::from(" BETWEEN ") + low + " AND " + high)
    }

    /// SQL's `IN` with a list. It is false for an empty list.
    pub fn is_in(&self, values: impl IntoIterator<Item = impl Into<Expr>>) -> Expr {
        let values: Vec<Expr> = values.into_iter().map(Into::into).collect();
        if values.is_empty() {
            return Expr::new("FALSE", Form::Atom);
        }
        self.test(Sql::from(" IN (") + list(values) + ")")
    }

    /// Casts to a type, which is given as SQL, such as `DECIMAL(10, 2)`.
    pub fn cast(&self, sql_type: &str) -> Expr {
        Expr::new(Sql::from("CAST(") + self.sql.clone() + format!(" AS {sql_type})"), Form::Atom)
    }

    /// Like [`cast`](Self::cast), but gives NULL for a value that cannot be converted.
    pub fn try_cast(&self, sql_type: &str) -> Expr {
        Expr::new(Sql::from("TRY_CAST(") + self.sql.clone() + format!(" AS {sql_type})"), Form::Atom)
    }

    /// Returns a field of a row, or a column of a [named](crate::Table::named) table: `col("o").get("id")`.
    pub fn get(&self, field: &str) -> Expr {
        Expr::new(self.operand(&Form::Atom) + "." + sql::identifier(field), Form::Atom)
    }

    /// Returns the element of an array at a position from 1, or the value of a map's key.
    pub fn at(&self, index: impl Into<Expr>) -> Expr {
        Expr::new(self.operand(&Form::Atom) + "[" + index.into().sql + "]", Form::Atom)
    }

    /// Makes an aggregate ignore repeated values: `col("user").count().distinct()`.
    pub fn distinct(&self) -> Expr {
        match self.form {
            Form::Call => Expr::new(self.sql.clone().after_first("DISTINCT "), Form::Call),
            _ => Expr::new(Sql::from("DISTINCT ") + self.sql.clone(), Form::Or),
        }
    }

    /// Makes an aggregate ignore the rows for which the condition does not hold.
    pub fn filter(&self, condition: Expr) -> Expr {
        Expr::new(self.sql.clone() + " FILTER (WHERE " + condition.sql + ")", self.form.clone())
    }

    /// Sorts in ascending order, which is the default.
    pub fn asc(&self) -> Expr {
        Expr::new(self.as_key().sql + " ASC", Form::Or)
    }

    /// Sorts in descending order.
    pub fn desc(&self) -> Expr {
        Expr::new(self.as_key().sql + " DESC", Form::Or)
    }

    pub(crate) fn new(sql: impl Into<Sql>, form: Form) -> Expr {
        Expr { sql: sql.into(), form, alias: None }
    }

    /// Returns the text for a select list.
    pub(crate) fn into_item(self) -> Sql {
        match self.alias {
            Some(alias) => self.sql + " AS " + sql::identifier(&alias),
            None => self.sql,
        }
    }

    /// Returns the text, in parentheses if it binds looser than `needed`.
    pub(crate) fn operand(&self, needed: &Form) -> Sql {
        if self.form < *needed { Sql::from("(") + self.sql.clone() + ")" } else { self.sql.clone() }
    }

    pub(crate) fn test(&self, rest: Sql) -> Expr {
        Expr::new(self.operand(&Form::Sum) + rest, Form::Comparison)
    }

    /// Returns the value if this is an `INT` literal.
    pub(crate) fn as_integer(&self) -> Option<i32> {
        self.sql.to_string().parse().ok()
    }

    fn as_key(&self) -> Expr {
        if self.as_integer().is_some() { self.cast("INT") } else { self.clone() }
    }
}

impl From<&Expr> for Expr {
    fn from(expr: &Expr) -> Expr {
        expr.clone()
    }
}

impl fmt::Display for Expr {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.clone().into_item().fmt(f)
    }
}

macro_rules! binary_operators {
    ($($trait:ident::$method:ident => $operator:literal, $form:ident, $right:ident;)*) => {$(
        impl<T: Into<Expr>> ops::$trait<T> for &Expr {
            type Output = Expr;

            fn $method(self, right: T) -> Expr {
                let operands = [self.operand(&Form::$form), right.into().operand(&Form::$right)];
                Expr::new(Sql::join(operands, $operator), Form::$form)
            }
        }

        impl<T: Into<Expr>> ops::$trait<T> for Expr {
            type Output = Expr;

            fn $method(self, right: T) -> Expr {
                ops::$trait::$method(&self, right)
            }
        }
    )*};
}

binary_operators! {
    BitOr::bitor => " OR ", Or, And;
    BitAnd::bitand => " AND ", And, Not;
    Add::add => " + ", Sum, Product;
    Sub::sub => " - ", Sum, Product;
    Mul::mul => " * ", Product, Signed;
    Div::div => " / ", Product, Signed;
    Rem::rem => " % ", Product, Signed;
}

impl ops::Not for Expr {
    type Output = Expr;

    fn not(self) -> Expr {
        Expr::new(Sql::from("NOT ") + self.operand(&Form::Comparison), Form::Not)
    }
}

impl ops::Neg for Expr {
    type Output = Expr;

    fn neg(self) -> Expr {
        Expr::new(Sql::from("-") + self.operand(&Form::Atom), Form::Signed)
    }
}
