//! Expands `* EXCLUDE (a) REPLACE (b + 1 AS b) RENAME (c AS d)` and `* ADD OR REPLACE (1 AS e)`. With these
//! clauses, the Table API changes some columns of a table without knowing the others.

use sqlparser::ast::{
    ExcludeSelectItem, Expr, Ident, RenameSelectItem, SelectItem, WildcardAdditionalOptions,
};
use thalweg_graph::{sql_error::SqlErrorCode, table::nearest};

use super::{fields, namespace::Namespace};
use crate::{bind::names, error::PlanError, parser::ADD_OR_REPLACE};

/// Returns whether the item is a `*` with any of the clauses.
pub fn has_clauses(item: &SelectItem) -> bool {
    let (SelectItem::Wildcard(clauses) | SelectItem::QualifiedWildcard(_, clauses)) = item else {
        return false;
    };
    clauses.opt_exclude.is_some() || clauses.opt_replace.is_some() || clauses.opt_rename.is_some()
}

/// Replaces each `*` that has clauses with its columns.
pub fn expand(items: &mut Vec<SelectItem>, namespace: &Namespace) -> Result<(), PlanError> {
    for mut item in std::mem::take(items) {
        let is_plain = !has_clauses(&item);
        let clauses = match &mut item {
            SelectItem::Wildcard(clauses) | SelectItem::QualifiedWildcard(_, clauses) if !is_plain => {
                std::mem::take(clauses)
            }
            _ => {
                items.push(item);
                continue;
            }
        };
        let mut columns = vec![item.clone()];
        if !fields::expand(&mut columns, &namespace.schema) {
            columns = namespace.expand(item);
        }
        // A `*` that is left names an unknown table, which DataFusion reports.
        if !columns.iter().any(names::is_wildcard) {
            names::name_items(&mut columns, true);
            apply(&mut columns, clauses)?;
        }
        items.extend(columns);
    }
    Ok(())
}

fn apply(columns: &mut Vec<SelectItem>, clauses: WildcardAdditionalOptions) -> Result<(), PlanError> {
    let excluded = match clauses.opt_exclude {
        Some(ExcludeSelectItem::Single(name)) => vec![name],
        Some(ExcludeSelectItem::Multiple(names)) => names,
        None => Vec::new(),
    };
    for name in excluded {
        let parts = Vec::from_iter(name.0.iter().filter_map(|part| Some(part.as_ident()?.value.as_str())));
        let at = position(columns, &parts.join("."))?;
        columns.remove(at);
    }
    let mut replacements = clauses.opt_replace.into_iter().flat_map(|replace| replace.items).peekable();
    let adds = replacements.next_if(|first| first.column_name.value == ADD_OR_REPLACE).is_some();
    for replacement in replacements {
        let found = position(columns, &replacement.column_name.value);
        let item = named(replacement.expr, &replacement.column_name);
        match found {
            Ok(at) => columns[at] = item,
            Err(_) if adds => columns.push(item),
            Err(error) => return Err(error),
        }
    }
    let renamed = match clauses.opt_rename {
        Some(RenameSelectItem::Single(one)) => vec![one],
        Some(RenameSelectItem::Multiple(all)) => all,
        None => Vec::new(),
    };
    // All are found first, so that two columns can swap their names.
    let positions: Vec<usize> =
        renamed.iter().map(|rename| position(columns, &rename.ident.value)).collect::<Result<_, _>>()?;
    for (at, rename) in positions.into_iter().zip(renamed) {
        if let SelectItem::UnnamedExpr(expr) | SelectItem::ExprWithAlias { expr, .. } = &columns[at] {
            columns[at] = named(expr.clone(), &rename.alias);
        }
    }
    if columns.is_empty() {
        let message = "`EXCLUDE` leaves no column: keep at least one";
        return Err(PlanError::new(SqlErrorCode::Invalid, message).about("EXCLUDE"));
    }
    Ok(())
}

fn named(expr: Expr, name: &Ident) -> SelectItem {
    SelectItem::ExprWithAlias { expr, alias: Ident::with_quote('`', &name.value) }
}

fn position(columns: &[SelectItem], name: &str) -> Result<usize, PlanError> {
    columns.iter().position(|column| names::given_name(column) == Some(name)).ok_or_else(|| {
        let suggestion = nearest(name, columns.iter().filter_map(names::given_name));
        let suggestion = suggestion.map(|known| format!(": did you mean `{known}`?")).unwrap_or_default();
        let message = format!("column `{name}` does not exist{suggestion}");
        PlanError::new(SqlErrorCode::UnknownColumn, message).about(name)
    })
}
