//! Rewrites an aggregate that the matcher lacks, such as `STDDEV_POP(A.x)` or `COUNT(DISTINCT x)`, to a scalar
//! function of arrays that the matcher collects.

use sqlparser::ast::{
    DuplicateTreatment, Expr, Function, FunctionArgumentClause, FunctionArguments, Ident, NullTreatment,
    ObjectName, Value,
};
use thalweg_cep::recognize::{Aggregate, Variables};
use thalweg_plan::functions::{
    aggregate::{MATCH_AGGREGATE, MatchAggregate},
    user::OF_ARRAYS,
};

use super::{
    placeholders::{self, CLASSIFIER, MATCH_NUMBER},
    references::{References, invalid, positional_arguments, several_rows, text, unsupported, when},
};
use crate::{error::PlanError, parser::dialect::call};

type Result<T> = std::result::Result<T, PlanError>;

impl References<'_> {
    /// Returns the scalar call that replaces `expr`, which is the call `function`.
    pub fn collected_aggregate(&mut self, expr: &Expr, function: &Function, is_final: bool) -> Result<Expr> {
        let (mut aggregate, written) = parts_of(expr, function)?;
        // The resolved name of a user's function is quoted.
        let user_name = function.name.0[0].as_ident().filter(|name| name.quote_style.is_some());
        if user_name.is_some() && function.filter.is_some() {
            return Err(unsupported("`FILTER` after a user's function", expr));
        }
        let mut sets = Vec::new();
        let mut operands = Vec::new();
        for operand in &written {
            let (set, value) = if aggregate.name == "count" {
                self.counted_operand(operand)?
            } else {
                self.operand(operand)?
            };
            aggregate
                .collected
                .push(user_name.is_some() || set.is_some() || placeholders::has(&value, CLASSIFIER));
            sets.extend(set);
            operands.push(value);
        }
        let variables = sets.pop().unwrap_or(Variables::ALL);
        if sets.iter().any(|set| *set != variables) {
            return Err(several_rows(expr));
        }
        if self.defined.is_some() && aggregate.collected.contains(&true) {
            let message = format!(
                "`{expr}` can be in `MEASURES`, but `DEFINE` has only plain `COUNT`, `SUM`, `AVG`, `MIN` and `MAX`"
            );
            return Err(invalid(message, expr));
        }
        // A row that the filter excludes must not cause an error.
        let guard = operands
            .last()
            .filter(|filter| function.filter.is_some() && !placeholders::has(filter, MATCH_NUMBER))
            .cloned();
        let mut arguments = Vec::new();
        for (value, is_collected) in operands.into_iter().zip(&aggregate.collected) {
            arguments.push(match &guard {
                _ if !*is_collected => self.with_match_number(value),
                _ if placeholders::has(&value, MATCH_NUMBER) => {
                    return Err(unsupported(
                        "an aggregate's argument with both a column and `MATCH_NUMBER`",
                        expr,
                    ));
                }
                Some(guard) => {
                    self.add_aggregate(Aggregate::Collect, when(guard.clone(), value), variables, is_final)
                }
                None => self.add_aggregate(Aggregate::Collect, value, variables, is_final),
            });
        }
        if let Some(name) = user_name {
            // The last operand is the filter.
            arguments.pop();
            return Ok(user_call(name, arguments));
        }
        let count =
            self.add_aggregate(Aggregate::Count, Expr::value(Value::Boolean(true)), variables, is_final);
        let json = serde_json::to_string(&aggregate).expect("an aggregate is plain data");
        Ok(call(MATCH_AGGREGATE, [text(&json), count].into_iter().chain(arguments).collect()))
    }
}

/// Splits a call into its clauses and its operands: the arguments, the sort keys, and the filter.
fn parts_of(expr: &Expr, function: &Function) -> Result<(MatchAggregate, Vec<Expr>)> {
    let mut aggregate = MatchAggregate {
        name: function.name.to_string().to_lowercase(),
        ignores_nulls: function.null_treatment == Some(NullTreatment::IgnoreNulls),
        ..MatchAggregate::default()
    };
    let mut operands = positional_arguments(expr, function)?;
    let (FunctionArguments::List(list), false) = (&function.args, operands.is_empty()) else {
        return Err(invalid(format!("`{}` needs an argument", function.name), expr));
    };
    aggregate.is_distinct = list.duplicate_treatment == Some(DuplicateTreatment::Distinct);
    for clause in &list.clauses {
        match clause {
            FunctionArgumentClause::IgnoreOrRespectNulls(nulls) => {
                aggregate.ignores_nulls = *nulls == NullTreatment::IgnoreNulls
            }
            FunctionArgumentClause::OrderBy(keys) => {
                for key in keys {
                    let descends = key.options.asc == Some(false);
                    aggregate.order.push((descends, key.options.nulls_first.unwrap_or(!descends)));
                    operands.push(key.expr.clone());
                }
            }
            other => return Err(unsupported(&format!("`{other}`"), expr)),
        }
    }
    operands.push(function.filter.as_deref().cloned().unwrap_or_else(|| Expr::value(Value::Boolean(true))));
    Ok((aggregate, operands))
}

fn user_call(name: &Ident, arrays: Vec<Expr>) -> Expr {
    let mut scalar = call("", arrays);
    if let Expr::Function(function) = &mut scalar {
        function.name = ObjectName::from(vec![Ident::with_quote('`', format!("{}{OF_ARRAYS}", name.value))]);
    }
    scalar
}
