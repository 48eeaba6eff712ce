//! The values of Oozie's expressions, and the operators on them. What only a run can know becomes SQL.

use super::{
    super::sql::literal,
    frequency::{Frequency, Step, Time},
};

/// The result of an expression, or why it has none.
pub type Evaluated<T> = Result<T, String>;

#[derive(Debug, Clone)]
pub enum Value {
    /// It may have the variables of a schedule.
    Text(String),
    Number(i64),
    Boolean(bool),
    Frequency(Frequency),
    /// A time for each sampled run.
    Times(Vec<Time>),
    /// A number for each sampled run.
    Numbers(Vec<i64>),
    /// SQL that gives a boolean.
    Condition(String),
    /// SQL that gives a number of bytes.
    Size(String),
}

impl Value {
    /// Returns the value as a boolean, if that is the same in every run.
    pub fn truth(&self) -> Option<bool> {
        match self {
            Value::Boolean(truth) => Some(*truth),
            Value::Text(text) => Some(text.eq_ignore_ascii_case("true")),
            _ => None,
        }
    }

    /// Returns the SQL for the value as a boolean.
    pub fn condition(&self) -> Evaluated<String> {
        match (self, self.truth()) {
            (Value::Condition(sql), _) => Ok(sql.clone()),
            (_, Some(truth)) => Ok(truth.to_string().to_uppercase()),
            _ => Err("a number or a time is no condition".to_owned()),
        }
    }

    /// Returns the value as a number in one of the sampled runs.
    pub fn number_in(&self, run: usize) -> Evaluated<i64> {
        match self {
            Value::Numbers(numbers) => Ok(numbers[run]),
            other => to_number(other),
        }
    }

    fn number_sql(&self) -> Evaluated<String> {
        match self {
            Value::Size(sql) => Ok(sql.clone()),
            Value::Text(text) if text.contains("${") => Ok(format!("CAST({} AS BIGINT)", literal(text))),
            other => Ok(to_number(other)?.to_string()),
        }
    }
}

/// Converts a value to a number. Oozie's properties are all text.
pub fn to_number(value: &Value) -> Evaluated<i64> {
    match value {
        Value::Number(number) => Ok(*number),
        Value::Text(text) => text.trim().parse().map_err(|_| format!("`{text}` is no whole number")),
        Value::Frequency(frequency) => Ok(frequency.step.minutes()),
        Value::Numbers(all)
            if let Some(first) = all.first()
                && all.iter().all(|other| other == first) =>
        {
            Ok(*first)
        }
        _ => Err("expected a number that is the same in every run".to_owned()),
    }
}

/// Compares as booleans or numbers if one side is such, and else as text.
pub fn compare(operator: &str, left: &Value, right: &Value) -> Evaluated<Value> {
    use Value::{Boolean, Condition, Text};
    let sql = |left: String, right: String| {
        Ok(Condition(format!("({left} {} {right})", operator.replace("==", "=").replace("!=", "<>"))))
    };
    let order = match (left, right) {
        (Condition(_), _) | (_, Condition(_)) => return sql(left.condition()?, right.condition()?),
        (Boolean(_), _) | (_, Boolean(_)) => left.condition()?.cmp(&right.condition()?),
        (Text(left), Text(right)) if left.contains("${") || right.contains("${") => {
            return sql(literal(left), literal(right));
        }
        (Text(left), Text(right)) => left.cmp(right),
        _ => match (to_number(left), to_number(right)) {
            (Ok(left), Ok(right)) => left.cmp(&right),
            _ => return sql(left.number_sql()?, right.number_sql()?),
        },
    };
    Ok(Boolean(match operator {
        "==" => order.is_eq(),
        "!=" => order.is_ne(),
        "<" => order.is_lt(),
        "<=" => order.is_le(),
        ">" => order.is_gt(),
        _ => order.is_ge(),
    }))
}

/// Applies `+`, `-`, `*`, `/` or `%` to whole numbers.
pub fn arithmetic(operator: &str, left: &Value, right: &Value) -> Evaluated<Value> {
    let in_run = |run| {
        let left = left.number_in(run)?;
        let right = right.number_in(run)?;
        let result = match operator {
            "+" => left.checked_add(right),
            "-" => left.checked_sub(right),
            "*" => left.checked_mul(right),
            "%" => left.checked_rem(right),
            _ => left.checked_div(right).filter(|quotient| quotient * right == left),
        };
        result.ok_or_else(|| format!("`{left} {operator} {right}` is no whole number"))
    };
    match (left, right) {
        (Value::Numbers(runs), _) | (_, Value::Numbers(runs)) => {
            (0..runs.len()).map(in_run).collect::<Evaluated<_>>().map(Value::Numbers)
        }
        _ => in_run(0).map(Value::Number),
    }
}

/// Reads the value of a `frequency` that is no cron expression. A number is minutes.
pub fn to_frequency(value: &Value) -> Evaluated<Frequency> {
    let frequency = match value {
        Value::Frequency(frequency) => *frequency,
        other => Frequency { step: Step::Minutes(to_number(other)?), is_at_end: false },
    };
    (frequency.step.minutes() > 0)
        .then_some(frequency)
        .ok_or_else(|| "a frequency must be positive".to_owned())
}
