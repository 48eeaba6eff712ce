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
    subqueries::has_subquery,
};
use crate::{error::PlanError, parser::dialect::call};

type Result<T> = std::result::Result<T, PlanError>;

impl References<'_> {
    /// Returns the scalar call that replaces `expr`, which is the call `function`.
    pub fn collected_aggregate(&mut self, expr: &Expr, function: &Function, is_final: bool) -> Result<Expr> {
        let (mut aggregate, written) = parts_of(expr, function)?;
        // The resolved name of a user's function is quoted.
        let user_name = function.name.0[0].as_ident().filter(|name| name.quote_style.is_some());
        if user_name.is_some() && aggregate.is_distinct && written.len() > 2 {
            return Err(unsupported("`DISTINCT` with several arguments of a user's function", expr));
        }
        let mut sets = Vec::new();
        let mut operands = Vec::new();
        for operand in &written {
            let (set, value) = if aggregate.name == "count" {
                self.counted_operand(operand)?
            } else {
                self.operand(operand)?
            };
            let reads_row = set.is_some() || placeholders::has(&value, CLASSIFIER) || has_subquery(&value);
            aggregate.collected.push(user_name.is_some() || reads_row);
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
        let count =
            self.add_aggregate(Aggregate::Count, Expr::value(Value::Boolean(true)), variables, is_final);
        let Some(name) = user_name else { return Ok(builtin_call(&aggregate, count, arguments)) };
        let filter = arguments.pop().expect("the last operand is the filter");
        if aggregate.is_distinct || function.filter.is_some() {
            // `ARRAY_AGG` applies the clauses, because the user's function takes whole arrays.
            let selection = MatchAggregate {
                name: "array_agg".to_owned(),
                is_distinct: aggregate.is_distinct,
                collected: vec![true; 2],
                ..MatchAggregate::default()
            };
            for values in &mut arguments {
                *values = builtin_call(&selection, count.clone(), vec![values.clone(), filter.clone()]);
            }
        }
        Ok(user_call(name, arguments))
    }
}

fn builtin_call(aggregate: &MatchAggregate, count: Expr, operands: Vec<Expr>) -> Expr {
    let json = serde_json::to_string(aggregate).expect("an aggregate is plain data");
    call(MATCH_AGGREGATE, [text(&json), count].into_iter().chain(operands).collect())
}

/// Splits a call into its clauses and its operands: the arguments, the sort keys, and the filter.
fn parts_of(expr: &Expr, function: &Function) -> Result<(MatchAggregate, Vec<Expr>)> {
    let name = function.name.to_string().to_lowercase();
    let ignores_nulls = match &function.null_treatment {
        Some(nulls) => *nulls == NullTreatment::IgnoreNulls,
        None => matches!(name.as_str(), "first_value" | "last_value"),
    };
    let mut aggregate = MatchAggregate { name, ignores_nulls, ..MatchAggregate::default() };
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
