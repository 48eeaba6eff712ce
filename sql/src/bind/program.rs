//! Binds the tables that stand for a program's operators, and the queries that the operators read.

use std::{collections::BTreeMap, sync::Arc};

use arrow::datatypes::{DataType, Field, Schema};
use datafusion::{
    catalog::{TableProvider, view::ViewTable},
    common::{DFSchema, tree_node::TreeNodeRecursion},
    logical_expr::{Expr, LogicalPlan, LogicalPlanBuilder},
};
use thalweg_graph::{
    Options, parameters,
    sql_error::SqlErrorCode,
    table::{TableDescriptor, nearest},
};
use thalweg_plan::{
    functions::zone::Zone,
    program::{self, OperatorDefinition, OperatorInput, ProgramNode, fits},
    sql_type::SqlType,
    tree::LogicalTree as _,
};

use super::{Binder, type_name};
use crate::{
    error::PlanError,
    parser::{self, Command, Source, command::Query},
};

/// A program's operator with the plans that it reads.
pub struct BoundOperator {
    pub node: ProgramNode,
    /// The broadcast input, if there is one, and the main input.
    pub inputs: Vec<LogicalPlan>,
    /// How often the job's plans read the operator.
    pub uses: usize,
}

impl Binder<'_> {
    /// Returns the rows of the operator that the table stands for, if it stands for one. A program's source
    /// is scanned like any table, and gets the session's options that its reader needs.
    pub(super) fn operator(
        &self,
        table: &mut TableDescriptor,
        schema: &Schema,
    ) -> Result<Option<Arc<dyn TableProvider>>, PlanError> {
        if table.connector() != program::CONNECTOR {
            return Ok(None);
        }
        let definition = OperatorDefinition::of(table).map_err(invalid)?;
        if definition.input().is_none() {
            let options = self.state.config().get_extension::<Options>().unwrap_or_default();
            let is_needed =
                |name: &str| name.starts_with(parameters::PREFIX) || name.starts_with("user-code.");
            table.options.extend(options.0.clone().into_iter().filter(|(name, _)| is_needed(name)));
            return Ok(None);
        }
        let schema = Arc::new(DFSchema::try_from(schema.clone())?);
        let node = ProgramNode { definition: Arc::new(definition), schema, inputs: Vec::new() };
        Ok(Some(Arc::new(ViewTable::new(node.into_plan(), None))))
    }

    /// Binds the inputs of all operators that the plans read, directly or not. Returns producers first.
    pub(crate) async fn bind_operators(
        &self,
        plans: &[&LogicalPlan],
    ) -> Result<Vec<BoundOperator>, PlanError> {
        let (mut waiting, mut bound) = (BTreeMap::new(), Vec::new());
        plans.iter().try_for_each(|plan| note_operators(plan, &mut waiting))?;
        while let Some((id, mut operator)) = waiting.pop_last() {
            let definition = Arc::clone(&operator.node.definition);
            let in_operator = |error: PlanError| {
                let step = definition.steps.first().map_or("an operator", String::as_str);
                let place = format!("the input of {step} of program `{}`", definition.program);
                PlanError::new(error.sql.code, format!("{place}: {}", error.sql.message))
            };
            if let Some(input) = definition.input() {
                operator.inputs = self.bind_inputs(input).await.map_err(in_operator)?;
            }
            operator.inputs.iter().try_for_each(|plan| note_operators(plan, &mut waiting))?;
            if waiting.last_key_value().is_some_and(|(last, _)| *last >= id) {
                return Err(invalid(format!(
                    "{definition} reads its own rows: a program cannot have a cycle"
                )));
            }
            bound.push(operator);
        }
        bound.reverse();
        Ok(bound)
    }

    async fn bind_inputs(&self, input: &OperatorInput) -> Result<Vec<LogicalPlan>, PlanError> {
        let mut plans = Vec::new();
        for text in input.broadcast.iter().chain([&input.query]) {
            plans.push(self.bind_query(&parse_query(text)?).await?);
        }
        let zone = Zone::of_session(self.state.config_options());
        let main = plans.pop().map(|plan| select_columns(plan, input, zone)).transpose()?;
        plans.extend(main);
        Ok(plans)
    }
}

pub(super) fn parse_query(text: &str) -> Result<Query, PlanError> {
    match parser::parse(Source::new(text))? {
        Command::Query(query) => Ok(query),
        _ => Err(invalid("an operator must read a query".to_owned())),
    }
}

fn note_operators(plan: &LogicalPlan, found: &mut BTreeMap<u32, BoundOperator>) -> Result<(), PlanError> {
    plan.visit_plans(|plan| {
        if let Some(node) = ProgramNode::of(plan) {
            let new = || BoundOperator { node: node.clone(), inputs: Vec::new(), uses: 0 };
            found.entry(node.definition.id).or_insert_with(new).uses += 1;
        }
        Ok(TreeNodeRecursion::Continue)
    })?;
    Ok(())
}

/// Selects the columns that the operator's row type has. They keep their types, because a cast would end a time
/// attribute; the operator converts them.
fn select_columns(plan: LogicalPlan, input: &OperatorInput, zone: Zone) -> Result<LogicalPlan, PlanError> {
    let Ok(DataType::Struct(wanted)) = input.columns.parse().map(|row: SqlType| row.to_arrow()) else {
        return Err(invalid(format!("`{}` is not a row type", input.columns)));
    };
    let schema = Arc::clone(plan.schema());
    if input.is_positional && wanted.len() != schema.fields().len() {
        let (found, wanted) = (schema.fields().len(), wanted.len());
        return Err(invalid(format!("the query has {found} columns, but the row type takes {wanted}")));
    }
    let mut columns = Vec::with_capacity(wanted.len());
    for (position, field) in wanted.iter().enumerate() {
        let names = || schema.fields().iter().map(|column| column.name().as_str());
        let found =
            if input.is_positional { Some(position) } else { names().position(|name| name == field.name()) };
        let Some(found) = found else {
            let advice = match nearest(field.name(), names()) {
                Some(near) => format!("did you mean `{near}`?"),
                None => "select it, or remove the field".to_owned(),
            };
            return Err(invalid(format!(
                "the query has no column for the field `{}`: {advice}",
                field.name()
            )));
        };
        check_type(schema.field(found), field, zone)?;
        columns.push(Expr::Column(schema.qualified_field(found).into()).alias(field.name()));
    }
    Ok(LogicalPlanBuilder::from(plan).project(columns)?.build()?)
}

fn check_type(column: &Field, field: &Field, zone: Zone) -> Result<(), PlanError> {
    if fits(column.data_type(), field.data_type()) {
        return Ok(());
    }
    let mut advice = "change the field's type, or cast the column";
    if let DataType::Timestamp(unit, Some(_)) = column.data_type()
        && fits(&DataType::Timestamp(*unit, None), field.data_type())
    {
        // The field gets the time in UTC. In another zone, writing it back would give another instant.
        if ["Z", "UTC", "GMT", "Etc/UTC"].map(Zone::named).contains(&Some(zone)) {
            return Ok(());
        }
        advice = "make the field a `DateTime<Utc>`, or set `table.local-time-zone` to `UTC`";
    }
    Err(invalid(format!(
        "column `{}` is {}, which the field `{}` of type {} cannot hold: {advice}",
        column.name(),
        type_name(column.data_type()),
        field.name(),
        type_name(field.data_type())
    )))
}

fn invalid(message: String) -> PlanError {
    PlanError::new(SqlErrorCode::Invalid, message)
}
