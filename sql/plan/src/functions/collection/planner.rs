//! Plans the syntax of nested values: `ARRAY[...]`, `MAP[...]`, subscripts and field access.

use arrow::datatypes::{DataType, Field, Fields};
use datafusion::{
    common::{Column, DFSchema, Result, ScalarValue, TableReference, plan_err},
    logical_expr::{
        Expr, ExprSchemable as _, GetFieldAccess, lit,
        planner::{ExprPlanner, PlannerResult, RawFieldAccessExpr},
    },
};

use super::{
    elements::array_of,
    map::from_arrays,
    row::field_of,
    subscript::{array_item, map_value},
};
use crate::functions::{argument::type_name, date_time::common_time};

/// The expression planner for arrays, maps and rows.
#[derive(Debug)]
pub struct NestedSyntax;

impl ExprPlanner for NestedSyntax {
    fn plan_array_literal(&self, items: Vec<Expr>, schema: &DFSchema) -> Result<PlannerResult<Vec<Expr>>> {
        // DataFusion finds another common type for these.
        let types: Vec<DataType> = items.iter().filter_map(|item| item.get_type(schema).ok()).collect();
        let differs = types.iter().any(|item| item.is_nested() || item.is_floating());
        Ok(match differs || common_time(&types).is_some() {
            true => PlannerResult::Planned(array_of().into_udf().call(items)),
            false => PlannerResult::Original(items),
        })
    }

    fn plan_make_map(&self, entries: Vec<Expr>) -> Result<PlannerResult<Vec<Expr>>> {
        if entries.is_empty() {
            return Ok(PlannerResult::Original(entries));
        }
        if !entries.len().is_multiple_of(2) {
            return plan_err!("`MAP[...]` needs a value after each key");
        }
        let array =
            |first| array_of().into_udf().call(entries.iter().skip(first).step_by(2).cloned().collect());
        Ok(PlannerResult::Planned(from_arrays().into_udf().call(vec![array(0), array(1)])))
    }

    fn plan_field_access(
        &self,
        raw: RawFieldAccessExpr,
        schema: &DFSchema,
    ) -> Result<PlannerResult<RawFieldAccessExpr>> {
        let key = match &raw.field_access {
            GetFieldAccess::NamedStructField { name } => lit(name.clone()),
            GetFieldAccess::ListIndex { key } => key.as_ref().clone(),
            GetFieldAccess::ListRange { .. } => return Ok(PlannerResult::Original(raw)),
        };
        match raw.expr.get_type(schema) {
            // DataFusion reports an unknown column with its position.
            Err(_) | Ok(DataType::Null) => Ok(PlannerResult::Original(raw)),
            // A negative literal, which Flink rejects, counts from the end.
            Ok(DataType::List(_)) if integer(&key).is_some_and(i64::is_negative) => {
                Ok(PlannerResult::Original(raw))
            }
            Ok(data_type) => access(raw.expr, &data_type, key).map(PlannerResult::Planned),
        }
    }

    fn plan_compound_identifier(
        &self,
        field: &Field,
        qualifier: Option<&TableReference>,
        names: &[String],
    ) -> Result<PlannerResult<Vec<Expr>>> {
        let schema = DFSchema::new_with_metadata(
            vec![(qualifier.cloned(), field.clone().into())],
            Default::default(),
        )?;
        let mut value = Expr::Column(Column::from((qualifier, field)));
        for name in names {
            let data_type = value.get_type(&schema)?;
            value = access(value, &data_type, lit(name))?;
        }
        Ok(PlannerResult::Planned(value))
    }
}

/// Builds `value[key]`. The field access `value.name` is the same as `value['name']`.
fn access(value: Expr, data_type: &DataType, key: Expr) -> Result<Expr> {
    use DataType::{FixedSizeList, LargeList, List, Map, Struct};
    match (data_type, text(&key)) {
        (Struct(fields), _) => Ok(field_of(value, find_field(fields, &key)?)),
        (Map(..), _) => Ok(map_value().into_udf().call(vec![value, key])),
        (List(_) | LargeList(_) | FixedSizeList(..), None) => {
            Ok(array_item().into_udf().call(vec![value, key]))
        }
        (_, Some(name)) => plan_err!("a value of type {} has no field `{name}`", type_name(data_type)),
        (_, None) => plan_err!("a subscript needs an array, a map or a row, not {}", type_name(data_type)),
    }
}

/// Finds a field by its name or its 1-based position.
fn find_field<'a>(fields: &'a Fields, key: &Expr) -> Result<&'a Field> {
    let (found, written) = match (text(key), integer(key)) {
        (Some(name), _) => {
            // Existing scripts call the fields of `(a, b)` `c0` and `c1`.
            let unnamed = || fields.find(&format!("EXPR${}", name.strip_prefix('c')?));
            (fields.find(name).or_else(unnamed).map(|(_, field)| field), format!("`{name}`"))
        }
        (_, Some(position)) => {
            let index = usize::try_from(position).ok().and_then(|position| position.checked_sub(1));
            (index.and_then(|index| fields.get(index)), position.to_string())
        }
        _ => return plan_err!("the subscript of a row must be a literal: a field's name or position"),
    };
    match found {
        Some(field) => Ok(field),
        None => plan_err!("there is no field {written} in {}", type_name(&DataType::Struct(fields.clone()))),
    }
}

fn text(expr: &Expr) -> Option<&str> {
    expr.as_literal()?.try_as_str()?
}

fn integer(expr: &Expr) -> Option<i64> {
    match expr {
        Expr::Literal(ScalarValue::Int64(value), _) => *value,
        Expr::Cast(cast) => integer(&cast.expr),
        Expr::Negative(inner) => integer(inner)?.checked_neg(),
        _ => None,
    }
}
