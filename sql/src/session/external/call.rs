//! Plans `CALL catalog.system.procedure(..)`. A call is a batch job, and only its commit changes anything.
//! `sync_database` is the exception.

use std::collections::BTreeMap;

use arrow::array::Array as _;
use datafusion::{common::ScalarValue, execution::SessionState};
use thalweg_graph::{
    JobId, RuntimeMode,
    sql_error::SqlErrorCode,
    table::{TableDescriptor, nearest},
};
use thalweg_plan::{
    external_catalog::{LOCAL, ParameterType, Procedure},
    step::{DROP_SLOT, PROCEDURES, SYNC_DATABASE},
    target::Target,
};

use crate::{
    catalog::Name,
    error::PlanError,
    parser::{
        self,
        command::{Argument, Call},
    },
    planner::{Root, RootOutput},
    session::{Outcome, Session, step},
};

/// The database in which a catalog has its procedures.
const SYSTEM: &str = "system";
/// The first parameter of every procedure.
const TABLE: &str = "table";

impl Session {
    pub(in crate::session) async fn call_job(
        &mut self,
        call: &Call,
        text: &str,
        job: JobId,
    ) -> Result<Outcome, PlanError> {
        let state = self.state();
        if let Some((SYNC_DATABASE, parameters)) = step::find(&call.name) {
            let arguments = self.arguments(call, SYNC_DATABASE, parameters, &state).await?;
            let planned = Box::pin(self.sync_job(&arguments, text, job)).await;
            return planned.map_err(|error| at_call(error, call));
        }
        let root = self.call_root(call, &state).await?;
        let restarts = step::restart_options(&root);
        let mut graph = self.plan(vec![root], text, job, &state, RuntimeMode::Batch).await?;
        graph.options.0.extend(restarts);
        Ok(Outcome::Job(Box::new(graph)))
    }

    pub(in crate::session) async fn call_root(
        &mut self,
        call: &Call,
        state: &SessionState,
    ) -> Result<Root, PlanError> {
        let at = |error: PlanError| error.at(call.name.position);
        if let Some((name, parameters)) = step::find(&call.name) {
            let arguments = self.arguments(call, name, parameters, state).await?;
            return match name {
                SYNC_DATABASE => {
                    let message = "`sync_database` has no plan until it has created its tables";
                    Err(PlanError::new(SqlErrorCode::Unsupported, message))
                }
                DROP_SLOT => self.drop_slot_root(&arguments, state).await,
                _ => self.step_root(name, arguments, state).await,
            }
            .map_err(|error| at_call(error, call));
        }
        let (catalog, procedure) = self.procedure(&call.name)?;
        let parameters = [&[(TABLE, ParameterType::Text)], procedure.parameters].concat();
        let mut arguments = self.arguments(call, procedure.name, &parameters, state).await?;
        let Some(table) = arguments.remove(TABLE) else {
            let message =
                format!("`{}` lacks its argument `{TABLE}`, such as 'sales.orders'", procedure.name);
            return Err(call.name.error(SqlErrorCode::Invalid, message).into());
        };
        if arguments.get(LOCAL).is_some_and(|local| local == "true")
            && matches!(self.target, Target::Cluster { .. })
        {
            let message = "a cluster cannot read the client's LOCAL files: copy them to HDFS or a bucket and leave \
                           out LOCAL, or run the statement without a cluster";
            return Err(call.name.error(SqlErrorCode::Unsupported, message).into());
        }
        let table = self.called_table(&catalog, &table, call).await?;
        let planned = self.external_source(&catalog)?.plan_call(procedure.name, table, arguments).await;
        let planned = planned.map_err(|error| at(error.into()))?;
        let plan = self.binder(state, RuntimeMode::Batch).bind_procedure(&planned).await.map_err(at)?;
        Ok(Root { plan, output: RootOutput::Sink(Box::new(planned.sink)) })
    }

    /// Finds a procedure, and returns it with the name of its catalog.
    pub(in crate::session) fn procedure(
        &self,
        name: &Name,
    ) -> Result<(String, &'static Procedure), PlanError> {
        let catalog = match &name.parts[..] {
            [catalog, system, _] if system.eq_ignore_ascii_case(SYSTEM) => catalog,
            [system, _] if system.eq_ignore_ascii_case(SYSTEM) => &self.catalogs.current_catalog,
            _ => {
                let message =
                    format!("the name of a procedure has the form `catalog.{SYSTEM}.{}`", name.last());
                return Err(name.error(SqlErrorCode::Invalid, message).into());
            }
        };
        let procedures =
            match &self.catalogs.get_catalog(catalog).map_err(|error| error.at(name.position))?.external {
                Some(external) => external.source.clone()?.procedures(),
                None => &[],
            };
        if let Some(found) = procedures.iter().find(|known| known.name.eq_ignore_ascii_case(name.last())) {
            return Ok((catalog.clone(), found));
        }
        let advice = match procedures {
            [] if name.parts.len() == 2 => {
                one_of(name.last(), PROCEDURES.iter().map(|known| known.0).collect())
            }
            [] => "only Hive and Iceberg catalogs have procedures".to_owned(),
            _ => one_of(name.last(), procedures.iter().map(|known| known.name).collect()),
        };
        let message = format!("catalog `{catalog}` has no procedure `{}`: {advice}", name.last());
        Err(name.error(SqlErrorCode::UnknownFunction, message).into())
    }

    /// Evaluates the arguments, and leaves out those that are NULL.
    async fn arguments(
        &self,
        call: &Call,
        procedure: &str,
        parameters: &[(&'static str, ParameterType)],
        state: &SessionState,
    ) -> Result<BTreeMap<String, String>, PlanError> {
        let (mut arguments, mut given) = (BTreeMap::new(), Vec::new());
        for (index, Argument { name, value, position }) in call.arguments.iter().enumerate() {
            let invalid =
                |what| PlanError::new(SqlErrorCode::Invalid, format!("`{procedure}` {what}")).at(*position);
            let found = match name {
                Some(name) => {
                    parameters.iter().find(|(known, _)| known.eq_ignore_ascii_case(name)).ok_or_else(|| {
                        let advice = one_of(name, parameters.iter().map(|(known, _)| *known).collect());
                        invalid(format!("has no argument `{name}`: {advice}"))
                    })
                }
                None => {
                    parameters.get(index).ok_or_else(|| invalid("was given too many arguments".to_owned()))
                }
            };
            let (parameter, of_type) = *found?;
            if given.contains(&parameter) {
                return Err(invalid(format!("was given its argument `{parameter}` twice")));
            }
            given.push(parameter);
            let value = self.binder(state, RuntimeMode::Batch).constant(value, sql_type(of_type)).await;
            arguments.extend(as_text(parameter, value.map_err(|error| error.at(*position))?)?);
        }
        Ok(arguments)
    }

    /// Looks up the argument `table`, whose name is relative to the procedure's catalog.
    async fn called_table(
        &mut self,
        catalog: &str,
        text: &str,
        call: &Call,
    ) -> Result<TableDescriptor, PlanError> {
        let mut parts = parser::parse_name(text).map(|name| name.parts).unwrap_or_default();
        if parts.len() == 2 {
            parts.insert(0, catalog.to_owned());
        }
        let name = Name { parts, position: call.name.position };
        let path = self.catalogs.resolve(&name).ok();
        if !path.is_some_and(|path| path.catalog == catalog && self.catalogs.is_external_path(&path)) {
            let message = format!(
                "`{text}` is no table of catalog `{catalog}`: expected a name such as 'sales.orders'"
            );
            return Err(name.error(SqlErrorCode::Invalid, message).into());
        }
        self.read_tables(vec![name.clone()]).await;
        let (path, table) = self.catalogs.get_table(&name)?;
        Ok(table.descriptor(&path, &BTreeMap::new()))
    }
}

/// Replaces a position within the text of an argument.
fn at_call(mut error: PlanError, call: &Call) -> PlanError {
    error.sql.position = Some(call.name.position);
    error
}

fn one_of(given: &str, known: Vec<&str>) -> String {
    match nearest(given, known.iter().copied()) {
        Some(similar) => format!("did you mean `{similar}`?"),
        None => format!("expected one of `{}`", known.join("`, `")),
    }
}

fn sql_type(parameter: ParameterType) -> &'static str {
    match parameter {
        ParameterType::Text => "STRING",
        ParameterType::Integer => "BIGINT",
        ParameterType::Boolean => "BOOLEAN",
        ParameterType::Timestamp => "TIMESTAMP_LTZ(3)",
        ParameterType::Map => "MAP<STRING, STRING>",
        ParameterType::List => "ARRAY<STRING>",
    }
}

fn as_text(parameter: &str, value: ScalarValue) -> Result<Vec<(String, String)>, PlanError> {
    Ok(match value {
        _ if value.is_null() => Vec::new(),
        ScalarValue::TimestampMillisecond(Some(ms), _) => vec![(parameter.to_owned(), ms.to_string())],
        ScalarValue::List(list) => {
            let elements = list.value(0);
            if elements.null_count() > 0 {
                return Err(PlanError::new(
                    SqlErrorCode::Invalid,
                    format!("`{parameter}` cannot contain NULL"),
                ));
            }
            let mut arguments = Vec::new();
            for row in 0..elements.len() {
                let element = ScalarValue::try_from_array(&elements, row)?;
                arguments.push((format!("{parameter}.{row}"), element.to_string()));
            }
            arguments
        }
        ScalarValue::Map(map) => {
            let entries = map.value(0);
            let text = |column, row| ScalarValue::try_from_array(entries.column(column), row);
            let mut arguments = Vec::new();
            for row in (0..entries.len()).filter(|row| entries.column(1).is_valid(*row)) {
                arguments.push((format!("{parameter}.{}", text(0, row)?), text(1, row)?.to_string()));
            }
            arguments
        }
        value => vec![(parameter.to_owned(), value.to_string())],
    })
}
