//! Reduces the spellings of `UNNEST` and of table function calls in `FROM` to those that the planners expect.

use std::ops::ControlFlow;

use sqlparser::ast::{Expr, FunctionArg, FunctionArgExpr, Ident, Query, TableAlias, TableFactor, VisitorMut};
use thalweg_plan::walk;

/// The prefix of the alias of an `UNNEST` that was written without one.
pub const ANONYMOUS: &str = "__unnested_";

/// Removes each redundant `LATERAL`, and gives each `UNNEST` an alias.
pub fn normalize(query: &mut Query) {
    let _: ControlFlow<()> = walk::nodes_mut(query, &mut Normalizer { named: 0 });
}

struct Normalizer {
    named: usize,
}

impl VisitorMut for Normalizer {
    type Break = ();

    fn pre_visit_table_factor(&mut self, factor: &mut TableFactor) -> ControlFlow<()> {
        if let Some(plain) = without_lateral(factor) {
            *factor = plain;
        }
        if let TableFactor::UNNEST { alias: alias @ None, .. } = factor {
            let name = Ident::with_quote('`', format!("{ANONYMOUS}{}", self.named));
            *alias = Some(TableAlias { explicit: true, name, columns: Vec::new(), at: None });
            self.named += 1;
        }
        ControlFlow::Continue(())
    }
}

/// Returns the name that qualifies a table's columns.
pub fn table_name(table: &TableFactor) -> Option<&str> {
    match table {
        TableFactor::Table { alias: Some(alias), .. }
        | TableFactor::Derived { alias: Some(alias), .. }
        | TableFactor::UNNEST { alias: Some(alias), .. }
        | TableFactor::TableFunction { alias: Some(alias), .. } => Some(&alias.name.value),
        TableFactor::Table { name, .. } => Some(&name.0.last()?.as_ident()?.value),
        _ => None,
    }
}

/// `UNNEST` is always lateral, and the window table functions cannot read the row on their left.
fn without_lateral(factor: &TableFactor) -> Option<TableFactor> {
    let TableFactor::Function { name, args, with_ordinality, alias, .. } = factor else { return None };
    let arguments = args.iter().map(|argument| match argument {
        FunctionArg::Unnamed(FunctionArgExpr::Expr(value)) => Some(value.clone()),
        _ => None,
    });
    let arguments: Vec<Expr> = arguments.collect::<Option<_>>()?;
    match (name.to_string().to_ascii_uppercase().as_str(), &arguments[..]) {
        ("TABLE", [call]) => Some(TableFactor::TableFunction { expr: call.clone(), alias: alias.clone() }),
        ("UNNEST", [_, ..]) => Some(TableFactor::UNNEST {
            alias: alias.clone(),
            array_exprs: arguments,
            with_offset: false,
            with_offset_alias: None,
            with_ordinality: *with_ordinality,
        }),
        _ => None,
    }
}
