//! A `MATCH_RECOGNIZE` clause without its expressions, which read the match only through references.

use arrow::datatypes::DataType;
use serde::{Deserialize, Serialize};
use thalweg_library::{Error, Result};

use super::{flink, value::Kind};
use crate::pattern::{Pattern, Variable};

/// The least scale of the average of decimals, as in Flink.
const AVERAGE_SCALE_MIN: i8 = 6;

/// What to match, and what to return.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Serialize, Deserialize)]
pub struct Definition {
    pub pattern: Pattern,
    /// The name of each variable.
    pub variables: Vec<String>,
    pub rows_per_match: RowsPerMatch,
    pub skip: Skip,
    /// Whether quantifiers have Flink's meaning instead of the standard's. Needs [`Self::has_flink_pattern`].
    pub follows_flink: bool,
    /// What the conditions read.
    pub operands: Vec<Reference>,
    /// The output columns after the keys.
    pub outputs: Vec<Reference>,
}

/// Which rows a match returns.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Serialize, Deserialize)]
pub enum RowsPerMatch {
    One,
    AllShowEmpty,
    AllOmitEmpty,
    AllWithUnmatched,
}

/// Where the search goes on after a match.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Serialize, Deserialize)]
pub enum Skip {
    PastLastRow,
    ToNextRow,
    /// To the first or the last row of the variable or subset `name`.
    To {
        is_first: bool,
        name: String,
        variables: Variables,
    },
}

/// A set of variables, as a bit mask.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Serialize, Deserialize)]
pub struct Variables(pub u64);

impl Variables {
    /// The set of a reference that names no variable.
    pub const ALL: Self = Self(u64::MAX);

    /// Returns whether the set has the variable.
    #[inline]
    pub fn contains(self, variable: Variable) -> bool {
        self.0 >> variable & 1 == 1
    }
}

/// Selects one row: `FIRST` or `LAST`, within `PREV` or `NEXT`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Serialize, Deserialize)]
pub struct Navigation {
    pub variables: Variables,
    pub is_first: bool,
    /// Counts the rows of `variables`.
    pub offset: u32,
    /// Whether it sees the whole match, and not only the rows up to the current one.
    pub is_final: bool,
    /// Counts all rows of the partition. Negative for `PREV`.
    pub shift: i32,
}

/// A value that depends on the match. `column` is an index among the matcher's input columns.
///
/// Stored plans encode variants and fields by position, so the only compatible change is a new last variant.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Serialize, Deserialize)]
pub enum Reference {
    /// Of the row that is being tested or returned, or of one `shift` rows away.
    Current {
        column: usize,
        shift: i32,
    },
    Column {
        column: usize,
        row: Navigation,
    },
    /// The name of a row's variable. Only in outputs can it have a shift.
    Classifier(Navigation),
    Aggregate {
        function: Aggregate,
        column: usize,
        variables: Variables,
        is_final: bool,
    },
    MatchNumber,
    /// The time at which the match was certain.
    MatchTime,
    /// False for a row that `WITH UNMATCHED ROWS` adds.
    IsMatched,
    /// An aggregate whose argument reads `CLASSIFIER()`. It has a column for each variable, from `column` on.
    AggregateByVariable {
        function: Aggregate,
        column: usize,
        variables: Variables,
        is_final: bool,
    },
}

/// The aggregates over a match. All but `Collect` leave out NULL.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Serialize, Deserialize)]
pub enum Aggregate {
    Count,
    Sum,
    Average,
    Min,
    Max,
    /// An array of the values. Not in conditions.
    Collect,
}

impl Definition {
    /// Returns the variables that leave no row that they can take to a later one.
    pub fn possessive(&self) -> Variables {
        Variables(if self.follows_flink { flink::prepare(&self.pattern).1 } else { 0 })
    }

    /// Returns whether Flink accepts the pattern. Groups leave no trace in the pattern.
    pub fn has_flink_pattern(&self) -> bool {
        flink::accepts(&self.pattern)
    }

    /// Returns whether a partition has state that no deadline ends.
    pub fn remembers_partitions(&self) -> bool {
        let has_anchor = self.pattern.contains(&|part| matches!(part, Pattern::Start | Pattern::End));
        has_anchor || self.counts_matches() || self.shifts().any(|shift| shift != 0)
    }

    pub(super) fn counts_matches(&self) -> bool {
        self.operands.iter().chain(&self.outputs).any(|reference| *reference == Reference::MatchNumber)
    }

    pub(super) fn has_start(&self) -> bool {
        self.pattern.contains(&|part| *part == Pattern::Start)
    }

    /// Returns the distances of all `PREV` and `NEXT`.
    pub(super) fn shifts(&self) -> impl Iterator<Item = i32> {
        self.operands.iter().chain(&self.outputs).map(Reference::shift)
    }
}

impl Reference {
    /// Returns whether Flink has this kind of reference.
    pub fn is_in_flink(&self) -> bool {
        self.shift() == 0
            && !matches!(self, Self::Classifier(_) | Self::MatchNumber | Self::AggregateByVariable { .. })
    }

    fn shift(&self) -> i32 {
        match self {
            Self::Current { shift, .. } | Self::Column { row: Navigation { shift, .. }, .. } => *shift,
            _ => 0,
        }
    }

    /// Returns the type, given those of the input columns and of the time.
    pub fn data_type(&self, columns: &[DataType], time: &DataType) -> Result<DataType> {
        Ok(match self {
            Self::Current { column, .. } | Self::Column { column, .. } => columns[*column].clone(),
            Self::Classifier(_) => DataType::Utf8,
            Self::Aggregate { function, column, .. } | Self::AggregateByVariable { function, column, .. } => {
                function.data_type(&columns[*column])?
            }
            Self::MatchNumber => DataType::Int64,
            Self::MatchTime => time.clone(),
            Self::IsMatched => DataType::Boolean,
        })
    }
}

impl Aggregate {
    pub(super) fn data_type(self, argument: &DataType) -> Result<DataType> {
        Ok(match (self, argument) {
            (Self::Count, _) => DataType::Int64,
            (Self::Collect, _) => DataType::new_list(argument.clone(), true),
            (Self::Sum, DataType::Decimal128(_, scale)) => DataType::Decimal128(38, *scale),
            (Self::Average, DataType::Decimal128(_, scale)) => {
                DataType::Decimal128(38, AVERAGE_SCALE_MIN.max(*scale))
            }
            (Self::Sum | Self::Average, _) if !argument.is_numeric() || Kind::of(argument) == Kind::Other => {
                return Err(Error::Invalid("`SUM` and `AVG` need a number: cast their argument".to_owned()));
            }
            (Self::Min | Self::Max, _) if Kind::of(argument) == Kind::Other => {
                return Err(Error::Invalid(
                    "`MIN` and `MAX` of a match need a number, a time or a string".to_owned(),
                ));
            }
            _ => argument.clone(),
        })
    }
}
