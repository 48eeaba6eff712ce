//! Translates `FROM`: tables, subqueries, samples and lateral views.

use super::{
    environment::Environment,
    generator::Generator,
    join, pivot,
    relation::{Field, Relation, rename},
    rows::Rows,
    scope::RowScope,
    view_order,
};
use crate::{
    ast::{
        Expr, ExprKind, FromClause, FromStep, LateralView, Name, Query, QueryBody, Sample, TableRef,
        TableSource,
    },
    catalog::Table,
    error::{Error, Result},
    types::{Type, quote_text},
};

pub fn translate(from: &FromClause, environment: Environment) -> Result<Relation> {
    if let Some((shared, view)) = environment.shared
        && std::ptr::eq(shared, from)
    {
        return Ok(view.clone());
    }
    steps(table(&from.first, environment)?, &from.steps, environment)
}

/// Turns the `FROM` clause of several inserts into a view, so that all get the same rows. Returns the view's
/// declaration and the relation that reads it, or `None` if each insert can read the tables itself.
pub fn shared_source(query: &Query, environment: Environment) -> Result<Option<(String, Relation)>> {
    let QueryBody::Select(select) = &query.body else { return Ok(None) };
    let Some(from) = &select.from else { return Ok(None) };
    let is_table = matches!(from.first.source, TableSource::Table(_)) && from.first.sample.is_none();
    if is_table && from.steps.is_empty() && query.with.is_empty() {
        return Ok(None);
    }
    let translator = environment.translator;
    let rows = super::with_queries(&query.with, environment, |inner| translate(from, inner).map(Rows::of))?;
    let (sql, shape) = rows.into_table(translator);
    let view = translator.alias("insert$source");
    Ok(Some((
        format!("CREATE TEMPORARY VIEW {view} AS {sql}"),
        shape.read(&view, &translator.alias("source")),
    )))
}

fn steps(first: Relation, steps: &[FromStep], environment: Environment) -> Result<Relation> {
    steps.iter().try_fold(first, |input, step| match step {
        FromStep::Join(step) => {
            let right = table(&step.right, environment)?;
            join::translate(input, right, step, environment).map_err(|error| error.at(step.position))
        }
        FromStep::LateralView(step) => {
            lateral_view(input, step, environment).map_err(|error| error.at(step.position))
        }
        FromStep::Pivot(step) => {
            pivot::pivot(input, step, environment).map_err(|error| error.at(step.position))
        }
        FromStep::Unpivot(step) => {
            pivot::unpivot(input, step, environment).map_err(|error| error.at(step.position))
        }
    })
}

pub fn table(table: &TableRef, environment: Environment) -> Result<Relation> {
    let at = |error: Error| error.at(table.position);
    let mut relation = source(table, environment).map_err(at)?;
    if let Some(alias) = &table.alias {
        relation = relation.qualified(&[alias.to_string()]);
    }
    rename(relation.fields.iter_mut().map(|field| &mut field.name), &table.columns).map_err(at)?;
    match &table.sample {
        Some(sample) => sampled(relation, sample, environment).map_err(at),
        None => Ok(relation),
    }
}

fn source(table: &TableRef, environment: Environment) -> Result<Relation> {
    let translator = environment.translator;
    let alias = table.alias.as_ref().map(|alias| alias.text.as_str());
    match &table.source {
        TableSource::Table(name) => {
            named(name, &translator.alias(alias.unwrap_or(&name.last().text)), environment)
        }
        TableSource::Query(query) => Ok(environment
            .with_own_aliases(|| super::rows_of(query, environment))?
            .into_relation(alias.unwrap_or("q"), translator)
            .qualified(&[])),
        TableSource::Function(call) => {
            let mut relation = Relation::default();
            let generator = Generator::required(call, &RowScope::new(environment, &relation))?;
            relation.fields = generator.join(&mut relation, &[], translator)?;
            Ok(relation)
        }
        TableSource::Nested(from) => translate(from, environment),
    }
}

pub fn named(name: &Name, alias: &str, environment: Environment) -> Result<Relation> {
    if let [only] = &name.parts[..]
        && let Some((table, shape)) = environment.with_query(only)?
    {
        return Ok(shape.clone().read(table, alias).qualified(&name.texts()));
    }
    let table = environment.translator.table(name)?;
    let fields =
        table.columns.iter().map(|column| Field::of_table(alias, &column.name, column.data_type.clone()));
    let mut qualifier = name.texts();
    if qualifier.len() == 1 {
        qualifier.insert(0, environment.translator.catalog.current_database());
    }
    let sql = format!("{}{} AS {alias}", table.sql(), lengths_hint(&table));
    let fields = Vec::from_iter(fields);
    let order = view_order::of(&table, &fields, environment.translator.catalog);
    Ok(Relation { sql, fields, order, ..Relation::default() }.qualified(&qualifier))
}

/// Makes a scan of text outside a metastore cut CHAR and VARCHAR to their lengths, as the Hive catalog does.
fn lengths_hint(table: &Table) -> String {
    let is = |option: &str, value: &str| table.options.get(option).is_some_and(|given| given == value);
    if !is("connector", "filesystem") || !is("format", "hive-text") {
        return String::new();
    }
    let stored = table
        .columns
        .iter()
        .filter(|column| !column.is_computed && !table.partition_keys.contains(&column.name));
    let row = numbered_row(stored.map(|column| &column.data_type)).to_sql();
    if !row.contains("CHAR(") {
        return String::new();
    }
    format!(" /*+ OPTIONS('hive.row-type' = {}) */", quote_text(&row))
}

/// Replaces the names of all fields, which could end a hint.
fn numbered_row<'a>(fields: impl Iterator<Item = &'a Type>) -> Type {
    fn numbered(given: &Type) -> Type {
        match given {
            Type::Array(item) => Type::array(numbered(item)),
            Type::Map(key, value) => Type::map(numbered(key), numbered(value)),
            Type::Struct(_) => numbered_row(given.children().into_iter()),
            Type::Other(_) => Type::String,
            _ => given.clone(),
        }
    }
    Type::Struct(fields.enumerate().map(|(index, field)| (format!("c{index}"), numbered(field))).collect())
}

fn lateral_view(mut input: Relation, view: &LateralView, environment: Environment) -> Result<Relation> {
    let mut generator = Generator::required(&view.call, &RowScope::new(environment, &input))?;
    generator.is_outer |= view.outer;
    for field in generator.join(&mut input, &view.columns, environment.translator)? {
        input.fields.push(Field { qualifier: view.alias.iter().map(ToString::to_string).collect(), ..field });
    }
    Ok(input)
}

/// Takes the samples that are random or arbitrary in the dialect too. The others depend on its files.
fn sampled(input: Relation, sample: &Sample, environment: Environment) -> Result<Relation> {
    let samples_rows = environment.dialect().samples_rows();
    let is_rand = |on: &[Expr]| matches!(on, [Expr { kind: ExprKind::Call(call), .. }] if call.name.last().is("rand") && call.arguments.is_empty());
    let mut rows = Rows::of(input);
    match sample {
        Sample::Bucket { count: 1, .. } | Sample::Percent(100.0) => {}
        Sample::Bucket { count, on, .. } if is_rand(on) => {
            rows.clauses += &format!(" WHERE RAND() * {count} < 1")
        }
        Sample::Bucket { bucket, count, on } if samples_rows && on.is_empty() => {
            rows.clauses += &format!(" WHERE RAND() * {count} < {bucket}");
        }
        Sample::Percent(percent) if samples_rows => {
            rows.clauses += &format!(" WHERE RAND() * 100 < {percent:e}")
        }
        Sample::Rows(count) if samples_rows => rows.limit = format!(" LIMIT {count}"),
        _ => {
            let message = "`TABLESAMPLE` by buckets, blocks or splits is not supported; use `LIMIT`, or filter by `hash` or `rand`";
            return Err(Error::unsupported("TABLESAMPLE", message));
        }
    }
    Ok(rows.into_relation("sample", environment.translator))
}
