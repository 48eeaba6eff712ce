//! Binds a view that Hive or Spark has written.
//!
//! Their SQL looks like ours and often means something else: `7 / 2` is 3.5, arrays start at 0, and a backslash
//! escapes. So a view runs only if all of it is on a list of what means the same in all three. `text` checks
//! the tokens, `syntax` the syntax tree, and `types` the bound plan.

mod text;
mod syntax;
mod types;

use thalweg_graph::sql_error::SqlErrorCode;
use thalweg_plan::sql_type::SqlType;

use super::{program::parse_query, relations::references};
use crate::{
    catalog::{Catalogs, ColumnKind, Entry, View},
    error::PlanError,
    parser::{command::Query, words},
};

/// Translates the view's query. Its names are case-insensitive, so they get the spelling of the columns that
/// its inputs have in `catalogs`.
pub(super) fn query(catalogs: &Catalogs, view: &View) -> Result<Query, PlanError> {
    let lower_case = text::normalize(&view.query, &[])?;
    let mut columns = Vec::new();
    for mut name in references(&parsed(&lower_case)?.ast) {
        view.qualify(&mut name);
        match catalogs.get(&name) {
            Ok((_, Entry::Table(table))) => {
                for column in &table.columns {
                    if matches!(column.kind, ColumnKind::Physical { sql_type: SqlType::Char(_), .. })
                        && words(&lower_case).any(|word| word == column.name.to_lowercase())
                    {
                        return Err(differs(&format!("the CHAR column `{}`", column.name)));
                    }
                    columns.push(column.name.as_str());
                }
            }
            Ok((_, Entry::View(input))) => {
                columns.extend(input.columns.iter().map(|column| column.name.as_str()))
            }
            Err(_) => {}
        }
    }
    let mut query = parsed(&text::normalize(&view.query, &columns)?)?;
    syntax::translate(&mut query.ast)?;
    Ok(query)
}

fn parsed(text: &str) -> Result<Query, PlanError> {
    parse_query(text).map_err(|error| differs(&format!("syntax that cannot be read ({})", error.sql.message)))
}

fn differs(what: &str) -> PlanError {
    let message = format!(
        "it is in the SQL of Hive or Spark and uses {what}, which may mean something else here: see its query \
         with SHOW CREATE VIEW, and declare it again with CREATE TEMPORARY VIEW"
    );
    PlanError::new(SqlErrorCode::Unsupported, message)
}
