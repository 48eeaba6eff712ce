//! Chooses among the signatures of a user function, by Flink's implicit casts.

use arrow::datatypes::DataType;
use datafusion::common::{Result, plan_datafusion_err, plan_err};
use thalweg_graph::function::{ANY, Description, Kind};

use crate::sql_type::{Element, SqlType};

/// Any cast is preferred to an `ANY` parameter, and an `ANY` parameter to a variable number of arguments.
const ANY_COST: usize = 100;
const VARIADIC_COST: usize = 100_000;

/// The parsed signatures of a function.
#[derive(Debug, Clone)]
pub struct Overloads {
    name: String,
    all: Vec<Overload>,
}

#[derive(Debug, Clone)]
struct Overload {
    /// `None` is `ANY`.
    parameters: Vec<Option<SqlType>>,
    is_variadic: bool,
    result: SqlType,
    usage: String,
}

/// The signature that fits a call best.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Choice {
    /// The position in [`Description::signatures`].
    pub index: usize,
    /// The type to which each argument is cast.
    pub arguments: Vec<SqlType>,
    /// A table function returns an array of rows.
    pub result: SqlType,
}

impl Overloads {
    /// Parses the signatures of the function `name`.
    pub fn of(name: &str, description: &Description) -> Result<Self> {
        let parse = |text: &str| {
            let invalid = |error| plan_datafusion_err!("function `{name}` has the type `{text}`: {error}");
            text.parse::<SqlType>().map_err(invalid)
        };
        let mut all = Vec::new();
        for signature in &description.signatures {
            let parameters = signature.parameters.iter();
            let parameters = parameters.map(|text| (text != ANY).then(|| parse(text)).transpose());
            let result = match (description.kind, parse(&signature.result)?) {
                (Kind::Table, row @ SqlType::Row(_)) => {
                    SqlType::Array(Box::new(Element { sql_type: row, nullable: true }))
                }
                (Kind::Table, other) => {
                    return plan_err!("table function `{name}` must return a ROW, not {other}");
                }
                (_, result) => result,
            };
            let (is_variadic, usage) = (signature.is_variadic, signature.usage(name));
            all.push(Overload { parameters: parameters.collect::<Result<_>>()?, is_variadic, result, usage });
        }
        Ok(Self { name: name.to_owned(), all })
    }

    /// Returns the signature that needs the least casts.
    pub fn choose(&self, arguments: &[DataType]) -> Result<Choice> {
        let name = &self.name;
        let given = arguments.iter().map(SqlType::from_arrow).collect::<Result<Vec<_>, _>>();
        let given = given.map_err(|error| plan_datafusion_err!("in a call of `{name}`: {error}"))?;
        let fitting = self.all.iter().enumerate().filter_map(|(index, it)| Some((it.cost(&given)?, index)));
        let Some((_, index)) = fitting.min() else {
            let given: Vec<String> = given.iter().map(SqlType::to_string).collect();
            let usages: Vec<&str> = self.all.iter().map(|overload| overload.usage.as_str()).collect();
            let (given, usages) = (given.join(", "), usages.join("` or `"));
            return plan_err!(
                "function `{name}` was given ({given}), but is called as `{usages}`: change the arguments, \
                 or add a CAST"
            );
        };
        let chosen = &self.all[index];
        let typed = given.into_iter().enumerate();
        let arguments = typed.map(|(at, given)| chosen.parameter(at).cloned().unwrap_or(given)).collect();
        Ok(Choice { index, arguments, result: chosen.result.clone() })
    }

    /// Returns the argument types of a call that has this result type.
    pub(super) fn arguments_for(&self, result: &DataType) -> Vec<DataType> {
        let overload = self.all.iter().find(|overload| overload.result.to_arrow() == *result);
        let parameters = overload.into_iter().flat_map(|overload| &overload.parameters);
        parameters.map(|parameter| parameter.as_ref().map_or(DataType::Null, SqlType::to_arrow)).collect()
    }

    /// Returns the columns of a table function, if all signatures agree on their names.
    pub fn column_names(&self) -> Option<Vec<&str>> {
        let mut names = self.all.iter().map(|overload| match overload.result.child(0)? {
            SqlType::Row(fields) => Some(fields.iter().map(|field| field.name.as_str()).collect()),
            _ => None,
        });
        let first = names.next()?;
        if names.all(|other| other == first) { first } else { None }
    }
}

impl Overload {
    fn parameter(&self, position: usize) -> Option<&SqlType> {
        self.parameters.get(position).or(self.parameters.last())?.as_ref()
    }

    fn cost(&self, given: &[SqlType]) -> Option<usize> {
        let count = self.parameters.len();
        if given.len() != count && !(self.is_variadic && given.len() + 1 >= count) {
            return None;
        }
        let cost = |(at, given)| self.parameter(at).map_or(Some(ANY_COST), |target| cast_cost(given, target));
        let casts: usize = given.iter().enumerate().map(cost).sum::<Option<_>>()?;
        Some(casts + if self.is_variadic { VARIADIC_COST } else { 0 })
    }
}

/// Returns `None` if there is no implicit cast.
fn cast_cost(from: &SqlType, to: &SqlType) -> Option<usize> {
    use SqlType::*;
    match (from, to) {
        _ if from.to_arrow() == to.to_arrow() => Some(0),
        (Null, _) | (Time(_), Time(_)) | (Timestamp(_), Timestamp(_)) => Some(1),
        (TimestampLtz(_), TimestampLtz(_)) => Some(1),
        (Date | Timestamp(_) | TimestampLtz(_), Timestamp(_) | TimestampLtz(_)) => Some(2),
        (Array(_), Array(_)) | (Map(..), Map(..)) | (Row(_), Row(_)) => {
            let (from, to) = (from.children(), to.children());
            let costs = from.iter().zip(&to).map(|(from, to)| cast_cost(&from.sql_type, &to.sql_type));
            costs.sum::<Option<usize>>().filter(|_| from.len() == to.len()).map(|cost| cost + 1)
        }
        _ => Some(width(to)?.checked_sub(width(from)?)? + 1),
    }
}

/// Ranks the numbers. Each is cast to any wider one.
fn width(number: &SqlType) -> Option<usize> {
    use SqlType::*;
    match number {
        Decimal(..) => Some(4),
        Float => Some(5),
        Double => Some(6),
        _ => [TinyInt, SmallInt, Int, BigInt].iter().position(|integer| integer == number),
    }
}

#[cfg(test)]
mod tests {
    use thalweg_graph::function::Signature;

    use super::*;

    #[test]
    fn the_signature_with_the_narrowest_casts_is_chosen() {
        let signature = |parameters: &[&str], is_variadic| Signature {
            parameters: parameters.iter().map(ToString::to_string).collect(),
            is_variadic,
            result: "INT".to_owned(),
        };
        let signatures = vec![
            signature(&["STRING"], true),
            signature(&[ANY], false),
            signature(&["DOUBLE"], false),
            signature(&["BIGINT"], false),
            signature(&["INT", "ARRAY<BIGINT>"], false),
        ];
        let (kind, is_deterministic) = (Kind::Scalar, true);
        let description =
            Description { kind, signatures, is_deterministic, can_merge: false, can_retract: false };
        let overloads = Overloads::of("f", &description).unwrap();
        let choose = |types: &[&str]| {
            let types: Vec<_> =
                types.iter().map(|text| text.parse::<SqlType>().unwrap().to_arrow()).collect();
            overloads.choose(&types).ok().map(|choice| choice.index)
        };
        assert_eq!(choose(&["INT"]), Some(3));
        assert_eq!(choose(&["DECIMAL(5, 2)"]), Some(2));
        assert_eq!(choose(&["STRING"]), Some(1));
        assert_eq!(choose(&[]), Some(0));
        assert_eq!(choose(&["STRING", "STRING"]), Some(0));
        assert_eq!(choose(&["TINYINT", "ARRAY<INT NOT NULL>"]), Some(4));
        assert_eq!(choose(&["BIGINT", "ARRAY<INT>"]), None);
    }
}
