//! Chooses among the signatures of a user function, by Flink's implicit casts.

use arrow::datatypes::DataType;
use datafusion::common::{Result, plan_datafusion_err, plan_err};
use thalweg_graph::function::{ANY, Description, Kind};

use crate::{
    functions::declared::narrowed,
    sql_type::{Element, RowField, SqlType},
};

/// Any cast is preferred to an `ANY` parameter, and an `ANY` parameter to a variable number of arguments.
const ANY_COST: usize = 100;
const VARIADIC_COST: usize = 100_000;
/// A BIGINT is narrowed only if no other signature fits.
const NARROWING_COST: usize = 10_000_000;

/// The parsed signatures of a function.
#[derive(Debug, Clone)]
pub struct Overloads {
    name: String,
    all: Vec<Overload>,
    /// Whether two rows that have the same names of fields are paired by those, and not by position.
    pub pairs_by_name: bool,
    /// Whether a parameter in nanoseconds takes a coarser timestamp as it is, and so in its whole range.
    pub keeps_precision: bool,
    /// Whether an INT parameter takes a BIGINT whose value fits.
    pub narrows_bigint: bool,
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
    /// The same types, with their fields in the order in which the function has declared them.
    pub parameters: Vec<SqlType>,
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
        Ok(Self {
            name: name.to_owned(),
            all,
            pairs_by_name: false,
            keeps_precision: false,
            narrows_bigint: false,
        })
    }

    /// Returns the name of the function.
    pub(super) fn name(&self) -> &str {
        &self.name
    }

    /// Returns the signature that needs the least casts.
    pub fn choose(&self, arguments: &[DataType]) -> Result<Choice> {
        let name = &self.name;
        let given = arguments.iter().map(SqlType::from_arrow).collect::<Result<Vec<_>, _>>();
        let given = given.map_err(|error| plan_datafusion_err!("in a call of `{name}`: {error}"))?;
        let fitting =
            self.all.iter().enumerate().filter_map(|(index, it)| Some((self.cost(it, &given)?, index)));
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
        let mut arguments = Vec::new();
        let mut parameters = Vec::new();
        for (at, given) in given.iter().enumerate() {
            let declared = chosen.parameter(at).unwrap_or(given);
            let parameter =
                if self.keeps_precision { with_precision_of(given, declared) } else { declared.clone() };
            arguments.push(self.paired(given, &parameter));
            parameters.push(parameter);
        }
        Ok(Choice { index, arguments, parameters, result: chosen.result.clone() })
    }

    fn cost(&self, overload: &Overload, given: &[SqlType]) -> Option<usize> {
        let count = overload.parameters.len();
        if given.len() != count && !(overload.is_variadic && given.len() + 1 >= count) {
            return None;
        }
        let cost = |(at, given): (usize, &SqlType)| {
            let Some(declared) = overload.parameter(at) else { return Some(ANY_COST) };
            let target = self.paired(given, declared);
            match cast_cost(given, &target) {
                None if self.narrows_bigint => {
                    Some(cast_cost(&narrowed(given, &target), &target)? + NARROWING_COST)
                }
                cost => cost,
            }
        };
        let casts: usize = given.iter().enumerate().map(cost).sum::<Option<_>>()?;
        Some(casts + if overload.is_variadic { VARIADIC_COST } else { 0 })
    }

    /// Returns the declared type with each field at the position of the given field that it gets.
    fn paired(&self, given: &SqlType, declared: &SqlType) -> SqlType {
        let mut ordered = declared.clone();
        if self.pairs_by_name
            && let (SqlType::Row(given), SqlType::Row(fields)) = (given, &mut ordered)
            && given.len() == fields.len()
        {
            let namesake = |of: &RowField| fields.iter().find(|field| field.name == of.name).cloned();
            if let Some(namesakes) = given.iter().map(namesake).collect::<Option<Vec<_>>>() {
                *fields = namesakes;
            }
        }
        ordered.map_children(|at, child| self.paired(given.child(at).unwrap_or(child), child))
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
}

/// Nanoseconds reach only from 1678 to 2261.
fn with_precision_of(given: &SqlType, declared: &SqlType) -> SqlType {
    use SqlType::*;
    match (given, declared) {
        (Timestamp(digits) | TimestampLtz(digits), Timestamp(9)) => Timestamp(*digits),
        (Timestamp(digits) | TimestampLtz(digits), TimestampLtz(9)) => TimestampLtz(*digits),
        (Date, Timestamp(9)) => Timestamp(3),
        (Date, TimestampLtz(9)) => TimestampLtz(3),
        _ => declared.map_children(|at, child| with_precision_of(given.child(at).unwrap_or(child), child)),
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
