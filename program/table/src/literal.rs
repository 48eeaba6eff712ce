//! Literals. A Rust value keeps its type: an `i64` is a `BIGINT` and an `f64` a `DOUBLE`, whatever the value.

use std::time::Duration;

use crate::{
    expr::{Expr, Form},
    sql,
};

/// Makes a literal of a number, a string, a `bool`, bytes, a `Duration`, or an `Option` of those.
pub fn lit(value: impl Into<Expr>) -> Expr {
    value.into()
}

/// Makes a NULL of a type, which is given as SQL.
pub fn null_of(sql_type: &str) -> Expr {
    lit(None::<Expr>).cast(sql_type)
}

/// Makes a `DATE` literal of `yyyy-MM-dd`.
pub fn date(text: &str) -> Expr {
    Expr::new(format!("DATE {}", sql::string(text)), Form::Signed)
}

/// Makes a `TIMESTAMP` literal of `yyyy-MM-dd HH:mm:ss[.fraction]`.
pub fn timestamp(text: &str) -> Expr {
    Expr::new(format!("TIMESTAMP {}", sql::string(text)), Form::Signed)
}

fn number(text: String) -> Expr {
    let form = if text.starts_with('-') { Form::Signed } else { Form::Atom };
    Expr::new(text, form)
}

fn interval(length: impl std::fmt::Display, unit: &str) -> Expr {
    Expr::new(format!("INTERVAL '{length}' {unit}"), Form::Signed)
}

impl From<bool> for Expr {
    fn from(value: bool) -> Expr {
        Expr::new(if value { "TRUE" } else { "FALSE" }, Form::Atom)
    }
}

impl From<i32> for Expr {
    fn from(value: i32) -> Expr {
        number(value.to_string())
    }
}

impl From<i64> for Expr {
    fn from(value: i64) -> Expr {
        number(value.to_string()).cast("BIGINT")
    }
}

impl From<f64> for Expr {
    fn from(value: f64) -> Expr {
        match value {
            f64::INFINITY => lit("Infinity").cast("DOUBLE"),
            f64::NEG_INFINITY => lit("-Infinity").cast("DOUBLE"),
            _ if value.is_nan() => lit("NaN").cast("DOUBLE"),
            // Without an exponent, the literal would be a DECIMAL.
            _ => number(format!("{value:e}")),
        }
    }
}

impl From<&str> for Expr {
    fn from(value: &str) -> Expr {
        Expr::new(sql::string(value), Form::Atom)
    }
}

impl From<String> for Expr {
    fn from(value: String) -> Expr {
        value.as_str().into()
    }
}

impl From<&String> for Expr {
    fn from(value: &String) -> Expr {
        value.as_str().into()
    }
}

impl From<&[u8]> for Expr {
    fn from(value: &[u8]) -> Expr {
        let digits: String = value.iter().map(|byte| format!("{byte:02X}")).collect();
        Expr::new(format!("X'{digits}'"), Form::Atom)
    }
}

impl From<Duration> for Expr {
    fn from(value: Duration) -> Expr {
        match value.subsec_nanos() {
            0 => interval(value.as_secs(), "SECOND"),
            nanos => interval(format!("{}.{nanos:09}", value.as_secs()).trim_end_matches('0'), "SECOND"),
        }
    }
}

impl<T: Into<Expr>> From<Option<T>> for Expr {
    fn from(value: Option<T>) -> Expr {
        value.map_or_else(|| Expr::new("NULL", Form::Atom), Into::into)
    }
}

macro_rules! intervals {
    ($($method:ident => $unit:literal,)*) => {$(
        #[doc = concat!("Returns an interval of this many ", stringify!($method), ".")]
        pub fn $method(&self) -> Expr {
            self.as_integer().map_or_else(|| interval(1, $unit) * self, |length| interval(length, $unit))
        }
    )*};
}

impl Expr {
    intervals! {
        seconds => "SECOND",
        minutes => "MINUTE",
        hours => "HOUR",
        days => "DAY",
        months => "MONTH",
        years => "YEAR",
    }
}
