//! What a worker needs to run `MATCH_RECOGNIZE`.

use std::fmt;

use bytes::Bytes;
use datafusion::arrow::datatypes::{DataType, TimeUnit};
use serde::{Deserialize, Serialize};
use thalweg_cep::recognize::Definition;

/// The name of the input's first column.
pub const KEY: &str = "$key";
/// With its index, the name of a `PARTITION BY` value in the output.
pub const PARTITION: &str = "$partition";
/// With its index, the name of an operand in the conditions.
pub const OPERAND: &str = "$operand";

/// The parts of the clause that are no expressions.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Serialize, Deserialize)]
pub struct Clause {
    pub definition: Definition,
    /// The number of `PARTITION BY` values.
    pub keys: usize,
    /// For each `ORDER BY` value, whether it ascends and whether NULL is first.
    pub order: Vec<(bool, bool)>,
    pub within_ms: Option<i64>,
    /// The clause from `MEASURES` on, in normal spelling. It gives the operator's state its meaning.
    pub text: String,
}

impl fmt::Display for Clause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{}, quantifiers={}",
            self.text,
            if self.definition.follows_flink { "Flink" } else { "standard" }
        )
    }
}

/// The operator in a planned job.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MatchRecognizeSpec {
    pub clause: Clause,
    /// The matcher's input columns, as expressions over the operator's input.
    pub columns: Vec<Bytes>,
    /// The condition of each variable, as an expression over the operands.
    pub conditions: Vec<Option<Bytes>>,
    /// Whether a row's time is that of its arrival.
    pub uses_clock: bool,
}

/// Returns the type of the times in which `WITHIN` is measured, if the first `ORDER BY` value has a time.
pub fn time_type(order: &DataType) -> Option<DataType> {
    match order {
        DataType::Timestamp(unit, zone) => {
            Some(DataType::Timestamp(TimeUnit::Millisecond.max(*unit), zone.clone()))
        }
        DataType::Date32 | DataType::Date64 => Some(DataType::Timestamp(TimeUnit::Millisecond, None)),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use thalweg_cep::recognize::{Aggregate, Reference, Variables};

    #[test]
    fn the_references_of_a_stored_plan_keep_their_encoding() {
        let stored: [u8; 7] = [3, 1, 5, 2, 0, 4, 6];
        let sum = Reference::Aggregate {
            function: Aggregate::Sum,
            column: 5,
            variables: Variables(2),
            is_final: false,
        };
        let references = [sum, Reference::MatchNumber, Reference::IsMatched];
        assert_eq!(postcard::from_bytes::<[Reference; 3]>(&stored).unwrap(), references);
        assert_eq!(postcard::to_vec(&references).unwrap(), stored);
    }
}
