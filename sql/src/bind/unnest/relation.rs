//! Plans `UNNEST(collection) [WITH ORDINALITY]` as a table: the collection becomes an array, an `Unnest` node
//! emits its items, and a projection spreads each item over Flink's columns.

use arrow::datatypes::{DataType, Fields};
use datafusion::{
    common::{Column, DFSchema, DataFusionError, Result, UnnestOptions},
    functions_nested::expr_fn::map_entries,
    logical_expr::{
        Expr, ExprSchemable as _, LogicalPlan, LogicalPlanBuilder,
        planner::{PlannedRelation, RelationPlanner, RelationPlannerContext, RelationPlanning},
    },
};
use sqlparser::ast::{TableAlias, TableFactor};
use thalweg_graph::sql_error::SqlErrorCode;
use thalweg_plan::functions::{
    argument::type_name,
    collection::{elements, entry_of, field_of},
};

use super::syntax::ANONYMOUS;
use crate::error::PlanError;

/// The DataFusion relation planner for `UNNEST`.
#[derive(Debug)]
pub struct UnnestPlanner;

impl RelationPlanner for UnnestPlanner {
    fn plan_relation(
        &self,
        relation: TableFactor,
        context: &mut dyn RelationPlannerContext,
    ) -> Result<RelationPlanning> {
        let TableFactor::UNNEST {
            alias: Some(alias), array_exprs, with_offset: false, with_ordinality, ..
        } = relation
        else {
            return Ok(RelationPlanning::Original(Box::new(relation)));
        };
        let collections = array_exprs.into_iter().map(|expr| context.sql_to_expr(expr, &DFSchema::empty()));
        let collections = collections.collect::<Result<Vec<_>>>()?;
        let expansion = match <[Expr; 1]>::try_from(collections) {
            Ok([collection]) => Expansion::of(collection, with_ordinality, alias.columns.len())?,
            Err(_) if with_ordinality => {
                return Err(invalid("`UNNEST` `WITH ORDINALITY` takes one collection"));
            }
            Err(arrays) => Expansion::zipped(arrays)?,
        };
        let plan = expansion.plan(&alias)?;
        let alias = TableAlias { columns: Vec::new(), ..alias };
        Ok(RelationPlanning::Planned(Box::new(PlannedRelation::new(plan, Some(alias)))))
    }
}

/// The arrays to unnest, and the output columns over their items, with their default names.
struct Expansion {
    arrays: Vec<Expr>,
    columns: Vec<(String, Expr)>,
}

impl Expansion {
    /// Expands one collection. `aliases` is the number of column names that the query gives.
    fn of(collection: Expr, with_ordinality: bool, aliases: usize) -> Result<Self> {
        let width = aliases.saturating_sub(with_ordinality.into());
        let (mut array, is_map) = match collection.get_type(&DFSchema::empty())? {
            map @ DataType::Map(..) if is_multiset(&map, width)? => {
                (elements::multiset_elements().into_udf().call(vec![collection]), false)
            }
            DataType::Map(..) => (map_entries(collection), true),
            _ => (collection, false),
        };
        let element_type = element_type(&array)?;
        let (mut element, mut ordinality) = (Expr::Column(item(0)), None);
        if with_ordinality {
            array = elements::with_ordinality().into_udf().call(vec![array]);
            let fields = elements::numbered_fields(element_type.clone());
            ordinality = spread(&element, &fields).pop();
            element = field_of(element, &fields[0]);
        }
        let mut columns = match &element_type {
            DataType::Struct(fields) if is_map => spread(&element, fields)
                .into_iter()
                .map(|(name, value)| (name.to_uppercase(), value))
                .collect(),
            // A single alias for several fields names the whole row.
            DataType::Struct(fields) if width != 1 || fields.len() == 1 => {
                // Flink skips NULL rows, though not other NULL elements.
                array = elements::without_nulls().into_udf().call(vec![array]);
                spread(&element, fields)
            }
            _ => vec![("EXPR$0".to_owned(), element)],
        };
        columns.extend(ordinality);
        Ok(Self { arrays: vec![array], columns })
    }

    /// Expands several arrays side by side. The shorter ones are padded with NULL.
    fn zipped(arrays: Vec<Expr>) -> Result<Self> {
        arrays.iter().try_for_each(|array| element_type(array).map(drop))?;
        let columns = (0..arrays.len()).map(|index| (format!("EXPR${index}"), Expr::Column(item(index))));
        Ok(Self { columns: columns.collect(), arrays })
    }

    fn plan(self, alias: &TableAlias) -> Result<LogicalPlan> {
        let (defaults, values): (Vec<String>, Vec<Expr>) = self.columns.into_iter().unzip();
        let names = column_names(defaults, alias)?;
        let items: Vec<Column> = (0..self.arrays.len()).map(item).collect();
        LogicalPlanBuilder::empty(true)
            .project(self.arrays.into_iter().zip(&items).map(|(array, item)| array.alias(&item.name)))?
            .unnest_columns_with_options(items, UnnestOptions::new().with_preserve_nulls(false))?
            .project(values.into_iter().zip(names).map(|(value, name)| value.alias(name)))?
            .build()
    }
}

/// A multiset is stored as `MAP<element, INT NOT NULL>`. Two aliases read it as that map, unless its elements
/// have two fields.
fn is_multiset(map: &DataType, aliases: usize) -> Result<bool> {
    let (key, value) = entry_of(map)?;
    let holds_pairs = matches!(key.data_type(), DataType::Struct(fields) if fields.len() == 2);
    Ok(*value.data_type() == DataType::Int32 && !value.is_nullable() && (aliases != 2 || holds_pairs))
}

fn element_type(array: &Expr) -> Result<DataType> {
    match array.get_type(&DFSchema::empty())? {
        DataType::List(item) | DataType::LargeList(item) | DataType::FixedSizeList(item, _) => {
            Ok(item.data_type().clone())
        }
        other => {
            Err(invalid(&format!("`UNNEST` takes arrays, or one map or multiset, not {}", type_name(&other))))
        }
    }
}

fn spread(row: &Expr, fields: &Fields) -> Vec<(String, Expr)> {
    fields.iter().map(|field| (field.name().clone(), field_of(row.clone(), field))).collect()
}

fn column_names(defaults: Vec<String>, alias: &TableAlias) -> Result<Vec<String>> {
    let table = &alias.name.value;
    match alias.columns.len() {
        0 if defaults.len() == 1 && !table.starts_with(ANONYMOUS) => Ok(vec![table.clone()]),
        0 => Ok(defaults),
        given if given == defaults.len() => {
            Ok(alias.columns.iter().map(|column| column.name.value.clone()).collect())
        }
        given => Err(invalid(&format!(
            "`UNNEST` returns (`{}`), but `{table}` names {given}: give one name for each column",
            defaults.join("`, `")
        ))),
    }
}

/// Returns the column that holds an array below the `Unnest` node, and its items above it.
fn item(index: usize) -> Column {
    Column::new_unqualified(format!("__unnest_{index}"))
}

fn invalid(message: &str) -> DataFusionError {
    PlanError::new(SqlErrorCode::Invalid, message).about("UNNEST").into_datafusion()
}
