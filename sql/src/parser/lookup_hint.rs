//! Parses the hint `/*+ LOOKUP('table'='t', ...) */`, which configures the concurrency, ordering, timeout and
//! retries of a lookup join.

use std::time::Duration;

use sqlparser::tokenizer::Location;
use thalweg_graph::{
    SqlError,
    options::{OutputMode, Value},
    sql_error::{Position, SqlErrorCode},
    table::nearest,
};
use thalweg_plan::versions::{AsyncLookupHint, LookupRetry};

const OPTIONS: &[&str] = &[
    "table",
    "async",
    "output-mode",
    "capacity",
    "timeout",
    "retry-predicate",
    "retry-strategy",
    "fixed-delay",
    "max-attempts",
    "shuffle",
];

/// The retry options. A hint must set all of them or none.
const RETRY_OPTIONS: [&str; 4] = ["retry-predicate", "retry-strategy", "fixed-delay", "max-attempts"];

/// A parsed and validated `LOOKUP` hint.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LookupHint {
    /// The source location of the hint.
    pub place: Location,
    /// The name or alias of the lookup table.
    pub table: String,
    /// The lookup settings that the hint overrides.
    pub async_lookup: AsyncLookupHint,
}

impl LookupHint {
    /// Validates the options of a hint. Errors point at `place`.
    pub fn of(options: &[(String, String)], place: Location) -> Result<Self, SqlError> {
        HintOptions(options).hint(place).map_err(|(code, message)| {
            let position = Position { line: place.line, column: place.column };
            SqlError::new(code, format!("the hint `LOOKUP`: {message}")).at(position)
        })
    }
}

type HintError = (SqlErrorCode, String);

struct HintOptions<'a>(&'a [(String, String)]);

impl HintOptions<'_> {
    fn hint(&self, place: Location) -> Result<LookupHint, HintError> {
        for (name, _) in self.0 {
            if !OPTIONS.contains(&name.as_str()) {
                let suggestion = nearest(name, OPTIONS.iter().copied());
                let suggestion = suggestion
                    .map(|suggestion| format!(": did you mean `{suggestion}`?"))
                    .unwrap_or_default();
                return Err(invalid(format!("option `{name}` is not known{suggestion}")));
            }
        }
        if self.value("shuffle")? == Some(true) {
            let message =
                "`shuffle` is not supported yet: each subtask looks up its own input rows".to_owned();
            return Err((SqlErrorCode::Unsupported, message));
        }
        let Some(table) = self.text("table") else {
            return Err(invalid(
                "`table` is missing: the name or alias of the table that is looked up".to_owned(),
            ));
        };
        let (order, capacity) = (self.value::<OutputMode>("output-mode")?, self.value::<u32>("capacity")?);
        let mut async_lookup = AsyncLookupHint {
            in_order: order.map(|order| order == OutputMode::Ordered),
            capacity: capacity.map(|capacity| capacity.max(1)),
            timeout: self.value("timeout")?,
            retry: self.retry()?,
        };
        if self.value("async")? == Some(false) {
            // A synchronous lookup has one request in flight and emits rows in input order.
            (async_lookup.in_order, async_lookup.capacity) = (Some(true), Some(1));
        }
        Ok(LookupHint { place, table: table.to_owned(), async_lookup })
    }

    fn retry(&self) -> Result<Option<LookupRetry>, HintError> {
        if RETRY_OPTIONS.iter().all(|name| self.text(name).is_none()) {
            return Ok(None);
        }
        self.expect_value("retry-predicate", "lookup_miss")?;
        self.expect_value("retry-strategy", "fixed_delay")?;
        let (delay, attempts) = (self.value::<Duration>("fixed-delay")?, self.value::<u64>("max-attempts")?);
        match (RETRY_OPTIONS.iter().find(|name| self.text(name).is_none()), delay, attempts) {
            (None, Some(delay), Some(attempts)) => {
                Ok(Some(LookupRetry { delay, attempts: u32::try_from(attempts).unwrap_or(u32::MAX) }))
            }
            (missing, ..) => Err(invalid(format!(
                "`{}` is missing: `{}` must be set together",
                missing.copied().unwrap_or_default(),
                RETRY_OPTIONS.join("`, `")
            ))),
        }
    }

    fn text(&self, name: &str) -> Option<&str> {
        self.0.iter().rfind(|(known, _)| known == name).map(|(_, value)| value.as_str())
    }

    fn value<T: Value>(&self, name: &str) -> Result<Option<T>, HintError> {
        let read = |text| {
            T::parse(text)
                .ok_or_else(|| invalid(format!("`{name}` cannot be `{text}`: expected {}", T::EXPECTED)))
        };
        self.text(name).map(read).transpose()
    }

    /// Fails if the option `name` is set to anything other than `word`.
    fn expect_value(&self, name: &str, word: &str) -> Result<(), HintError> {
        match self.text(name) {
            Some(text) if !text.eq_ignore_ascii_case(word) => {
                Err(invalid(format!("`{name}` cannot be `{text}`: expected `{word}`")))
            }
            _ => Ok(()),
        }
    }
}

fn invalid(message: String) -> HintError {
    (SqlErrorCode::Invalid, message)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hint(options: &[(&str, &str)]) -> Result<LookupHint, String> {
        let options: Vec<_> =
            options.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
        LookupHint::of(&options, Location::new(1, 8)).map_err(|error| error.message)
    }

    #[test]
    fn options_become_lookup_settings() {
        let async_lookup = hint(&[
            ("table", "n"),
            ("async", "true"),
            ("output-mode", "allow_unordered"),
            ("capacity", "7"),
            ("timeout", "5s"),
            ("retry-predicate", "lookup_miss"),
            ("retry-strategy", "fixed_delay"),
            ("fixed-delay", "10s"),
            ("max-attempts", "3"),
        ]);
        let retry = Some(LookupRetry { delay: Duration::from_secs(10), attempts: 3 });
        let timeout = Some(Duration::from_secs(5));
        let expected = AsyncLookupHint { in_order: Some(false), capacity: Some(7), timeout, retry };
        assert_eq!(async_lookup.unwrap().async_lookup, expected);
        assert_eq!(hint(&[("table", "n")]).unwrap().async_lookup, AsyncLookupHint::default());
        let one = hint(&[("table", "n"), ("async", "false"), ("output-mode", "allow_unordered")])
            .unwrap()
            .async_lookup;
        assert_eq!((one.capacity, one.in_order), (Some(1), Some(true)));
    }

    #[test]
    fn invalid_options_are_rejected() {
        assert!(hint(&[("async", "true")]).unwrap_err().contains("`table` is missing"));
        assert!(hint(&[("table", "n"), ("capcity", "1")]).unwrap_err().contains("did you mean `capacity`"));
        assert!(
            hint(&[("table", "n"), ("fixed-delay", "1s")])
                .unwrap_err()
                .contains("`retry-predicate` is missing")
        );
        assert!(hint(&[("table", "n"), ("output-mode", "any")]).unwrap_err().contains("`ALLOW_UNORDERED`"));
        assert!(hint(&[("table", "n"), ("shuffle", "true")]).unwrap_err().contains("not supported yet"));
    }
}
