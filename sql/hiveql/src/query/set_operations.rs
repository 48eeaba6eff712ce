//! Translates `UNION`, `INTERSECT`, `EXCEPT` and `VALUES`, whose columns get a common type.

use super::{
    environment::{Environment, Translator},
    relation::{Field, Relation},
    rows::{Output, Rows},
    scope::RowScope,
    select,
};
use crate::{
    ast::{Expr, QueryBody, SetOp, SetOperation},
    coercion,
    dialect::Dialect,
    error::{Error, Result},
    expression::repeated_hour,
    types::{Type, quote_name},
    value::list,
};

/// Translates a query without the clauses that apply to its whole result.
pub fn body(body: &QueryBody, environment: Environment) -> Result<Rows> {
    match body {
        QueryBody::Select(select) => select::translate(select, None, environment),
        QueryBody::Values(rows) => values(rows, &[], environment),
        QueryBody::Nested(query) => super::rows_of(query, environment),
        QueryBody::SetOperations { first, rest } => chain(first, rest, environment),
    }
}

/// Translates `VALUES`. Each value is assigned to its column's type in `targets`, if that has one.
pub fn values(rows: &[Vec<Expr>], targets: &[Type], environment: Environment) -> Result<Rows> {
    let dialect = environment.dialect();
    let width = rows.first().map_or(0, Vec::len);
    if let Some(row) = rows.iter().find(|row| row.len() != width) {
        let message =
            format!("the rows of `VALUES` must have one length, but have {width} and {}", row.len());
        return Err(Error::invalid(message).at(row.first().map(|expr| expr.position).unwrap_or_default()));
    }
    let alias = environment.translator.alias("values");
    let mut columns = Vec::new();
    let mut fields = Vec::new();
    for index in 0..width {
        let cell = |row: &Vec<Expr>| {
            let value = RowScope::constant(&row[index], environment)?;
            let Some(target) = targets.get(index) else { return Ok(value) };
            coercion::assign(value, target, environment.translator.settings)
                .map_err(|error| error.at(row[index].position))
        };
        let (column, data_type) = coercion::unify(rows.iter().map(cell).collect::<Result<_>>()?, dialect)?;
        columns.push(column);
        fields.push(Field::of_table(&alias, &format!("col{}", index + 1), data_type));
    }
    let rows = (0..rows.len()).map(|row| format!("({})", list(columns.iter().map(|column| &column[row]))));
    let names = Vec::from_iter(fields.iter().map(|field| quote_name(&field.name))).join(", ");
    let sql = format!("(VALUES {}) AS {alias} ({names})", Vec::from_iter(rows).join(", "));
    Ok(Rows::of(Relation { sql, fields, ..Relation::default() }))
}

/// Applies operators from left to right. A run of one operator stays flat, because scripts have long unions.
fn chain(first: &QueryBody, rest: &[SetOperation], environment: Environment) -> Result<Rows> {
    let translator = environment.translator;
    let mut operands = vec![body(first, environment)?.unordered()];
    let mut current = "";
    for operation in rest {
        let at = |error: Error| error.at(operation.position);
        let operator = operator(operation);
        let right = body(&operation.right, environment)?.unordered();
        let types = common_types(&operands[0], &right, operator, environment.dialect()).map_err(at)?;
        let widens = !operands[0].outputs.iter().map(|output| &output.value.data_type).eq(&types);
        // The earlier operators must compare rows in their own types.
        if operands.len() > 1 && (operator != current || widens && operator != "UNION ALL") {
            operands = vec![combined(operands, current, translator)];
        }
        if widens {
            operands = operands
                .into_iter()
                .map(|rows| cast(rows, &types, translator))
                .collect::<Result<_>>()
                .map_err(at)?;
        }
        let mut right = cast(right, &types, translator).map_err(at)?;
        if operation.op != SetOp::Union && right.has_ambiguous_times(translator) {
            right = unambiguous(right, translator)?;
            // `DISTINCT` has the check for the rows that remain.
            if operator == "EXCEPT" && operands.len() == 1 {
                let left = operands.remove(0).nested(translator).unordered();
                operands.push(Rows { distinct: true, ..left });
            }
        }
        operands.push(right);
        current = operator;
    }
    Ok(combined(operands, current, translator))
}

fn operator(operation: &SetOperation) -> &'static str {
    match (operation.op, operation.all) {
        (SetOp::Union, true) => "UNION ALL",
        (SetOp::Union, false) => "UNION",
        (SetOp::Intersect, true) => "INTERSECT ALL",
        (SetOp::Intersect, false) => "INTERSECT",
        (SetOp::Except, true) => "EXCEPT ALL",
        (SetOp::Except, false) => "EXCEPT",
    }
}

fn common_types(left: &Rows, right: &Rows, operator: &str, dialect: Dialect) -> Result<Vec<Type>> {
    if left.outputs.len() != right.outputs.len() {
        return Err(Error::invalid(format!(
            "the sides of `{operator}` must have the same number of columns, but have {} and {}",
            left.outputs.len(),
            right.outputs.len()
        )));
    }
    let common = |(left, right): (&Output, &Output)| {
        let one = &left.value.data_type;
        let other = &right.value.data_type;
        coercion::common_type(one, other, dialect).ok_or_else(|| {
            Error::invalid(format!(
                "column `{}` of `{operator}` has the types `{one}` and `{other}`; cast one side",
                left.name
            ))
        })
    };
    left.outputs.iter().zip(&right.outputs).map(common).collect()
}

fn cast(rows: Rows, types: &[Type], translator: &Translator) -> Result<Rows> {
    let cast = |(output, target): (&Output, &Type)| {
        let value = coercion::cast(output.value.clone(), target, translator.settings.dialect)?;
        Ok(Output { value, ..output.clone() })
    };
    rows.project(translator, |outputs| outputs.iter().zip(types).map(cast).collect()).map(Rows::unordered)
}

/// Makes the rows that `INTERSECT` or `EXCEPT` looks for fail in the repeated hour.
fn unambiguous(rows: Rows, translator: &Translator) -> Result<Rows> {
    let checked = |output: &Output| Output {
        value: repeated_hour::unambiguous(output.value.clone(), translator.settings),
        ..output.clone()
    };
    let rows = rows.nested(translator).unordered();
    rows.project(translator, |outputs| Ok(outputs.iter().map(checked).collect()))
}

fn combined(operands: Vec<Rows>, operator: &str, translator: &Translator) -> Rows {
    let shape = operands[0].shape();
    // `DISTINCT` has the check for the repeated hour.
    let distinct = operator == "UNION" && operands.iter().any(|rows| rows.has_ambiguous_times(translator));
    let operator = if distinct { "UNION ALL" } else { operator };
    let texts = operands.into_iter().map(|rows| match rows.with.is_empty() && rows.limit.is_empty() {
        true => rows.into_sql(translator),
        false => format!("({})", rows.into_sql(translator)),
    });
    let sql = Vec::from_iter(texts).join(&format!(" {operator} "));
    Rows { distinct, ..Rows::of(shape.read(&format!("({sql})"), &translator.alias("q"))) }
}
