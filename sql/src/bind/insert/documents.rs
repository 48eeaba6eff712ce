//! The rules for copies between `mongodb` tables. SQL's types do not tell an ObjectId from a string, so the
//! target takes the BSON types that were inferred for the source, and the source checks that nothing is lost.

use std::collections::BTreeMap;

use datafusion::logical_expr::LogicalPlan;
use sqlparser::ast::{Expr, SelectItem, SetExpr, TableFactor};
use thalweg_graph::table::{TableDescriptor, TablePath};
use thalweg_plan::{
    connect::INFERRED_COLUMNS,
    inferred_columns::{IS_COPIED, IS_WRITTEN_BACK},
};

use crate::{
    bind::{Binder, relations::to_name},
    catalog::Table,
    error::PlanError,
    parser::command::Query,
};

type Options = BTreeMap<String, String>;

/// A query that only selects columns of a table whose columns were inferred.
struct DocumentCopy {
    source: TableDescriptor,
    has_all_columns: bool,
    has_all_rows: bool,
}

impl Binder<'_> {
    /// Binds the query that fills `target`. For a copy of documents, adds their types to the target's `options`.
    /// There is no `target` yet in `CREATE TABLE AS`.
    pub(crate) async fn bind_written_query(
        &self,
        query: &Query,
        target: Option<&Table>,
        options: &mut Options,
    ) -> Result<LogicalPlan, PlanError> {
        let copy = self.document_copy(query, options).filter(|copy| {
            target.is_none_or(|target| {
                let names = target.physical_columns().into_iter().map(|column| column.name);
                copy.has_all_columns
                    && names.eq(copy.source.columns.iter().map(|column| column.name.as_str()))
            })
        });
        let mut reader = *self;
        if let Some(copy) = &copy {
            for (name, fields) in &copy.source.options {
                // An existing collection's validator may demand the width of its own integers.
                if name.starts_with("bson.") && (target.is_none() || name != "bson.int32-fields") {
                    let own = options.get(name).map(|own| format!("{own},")).unwrap_or_default();
                    options.insert(name.clone(), format!("{own}{fields}"));
                }
            }
            reader.name_scope.copied = copy.has_all_columns.then_some((&copy.source.path, copy.has_all_rows));
        }
        reader.bind_query(query).await
    }

    /// Tells a `mongodb` source whether the statement writes its values to MongoDB again.
    pub(in crate::bind) fn mark_document_source(&self, path: &TablePath, options: &mut Options) {
        if let Some((_, has_all_rows)) = self.name_scope.copied.filter(|(copied, _)| *copied == path) {
            options.insert(IS_COPIED.to_owned(), has_all_rows.to_string());
        } else if is_mongodb(options) && self.name_scope.written == Some(path) {
            options.insert(IS_WRITTEN_BACK.to_owned(), true.to_string());
        }
    }

    fn document_copy(&self, query: &Query, target: &Options) -> Option<DocumentCopy> {
        if !is_mongodb(target) || query.ast.with.is_some() {
            return None;
        }
        let SetExpr::Select(select) = query.ast.body.as_ref() else { return None };
        let [from] = &select.from[..] else { return None };
        let TableFactor::Table { name, .. } = &from.relation else { return None };
        let (path, table) = self.catalogs.get_table(&to_name(name)).ok()?;
        let source = table.descriptor(&path, &Options::new());
        let has_all_columns =
            matches!(select.projection[..], [SelectItem::Wildcard(_) | SelectItem::QualifiedWildcard(..)]);
        let is_column = |item: &SelectItem| matches!(item, SelectItem::UnnamedExpr(Expr::Identifier(_)));
        let is_copy = is_mongodb(&source.options)
            && has_sampled_columns(&source)
            && from.joins.is_empty()
            && (has_all_columns || select.projection.iter().all(is_column))
            && ["uri", "database", "collection"]
                .into_iter()
                .any(|name| source.options.get(name) != target.get(name));
        let has_all_rows = select.selection.is_none()
            && select.qualify.is_none()
            && query.ast.limit_clause.is_none()
            && query.ast.fetch.is_none();
        is_copy.then_some(DocumentCopy { source, has_all_columns, has_all_rows })
    }
}

/// Returns whether the columns were inferred from a sample of a database that has no schema.
pub(super) fn has_sampled_columns(table: &TableDescriptor) -> bool {
    thalweg_plan::inferred_columns::is_schemaless(table)
        && table.options.get(INFERRED_COLUMNS).is_some_and(|value| value.eq_ignore_ascii_case("true"))
}

fn is_mongodb(options: &Options) -> bool {
    options.get("connector").is_some_and(|connector| connector == "mongodb")
}
