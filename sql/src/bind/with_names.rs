//! Renames each `WITH` query that hides one of an enclosing query, because DataFusion refuses the second name.

use std::{collections::HashMap, ops::ControlFlow, ptr};

use sqlparser::ast::{
    Expr, FunctionArg, FunctionArgExpr, FunctionArguments, Ident, ObjectNamePart, Query, TableAlias,
    TableFactor, VisitorMut,
};
use thalweg_plan::walk;

use super::table_functions::table_argument;

/// Renames such queries and the references to them, which keep the written name as their alias.
pub fn separate(query: &mut Query) {
    let _: ControlFlow<()> = walk::nodes_mut(query, &mut Renamer::default());
}

#[derive(Default)]
struct Renamer {
    /// The `WITH` queries whose names are not visible yet, by their bodies.
    pending: HashMap<*const Query, Definition>,
    /// For each enclosing query, what its `WITH` clause has defined so far.
    scopes: Vec<Vec<Definition>>,
}

struct Definition {
    written: String,
    unique: String,
    is_recursive: bool,
}

impl Renamer {
    fn find(&self, name: &str) -> Option<&Definition> {
        self.scopes.iter().flatten().rfind(|known| known.written == name)
    }

    fn define(&mut self, body: &Query) {
        if let Some(scope) = self.scopes.last_mut() {
            scope.extend(self.pending.remove(&ptr::from_ref(body)));
        }
    }

    /// Returns the written name if it has changed.
    fn rename(&self, name: &mut Ident) -> Option<Ident> {
        let definition = self.find(&name.value).filter(|known| known.unique != known.written)?;
        let written = name.clone();
        name.value.clone_from(&definition.unique);
        Some(written)
    }
}

impl VisitorMut for Renamer {
    type Break = ();

    fn pre_visit_query(&mut self, query: &mut Query) -> ControlFlow<()> {
        if self.pending.get(&ptr::from_ref::<Query>(query)).is_some_and(|own| own.is_recursive) {
            self.define(query);
        }
        if let Some(with) = &mut query.with {
            for table in &mut with.cte_tables {
                let name = &mut table.alias.name.value;
                let written = name.clone();
                if self.find(name).is_some() {
                    // Equal names in one clause stay equal, and are refused later.
                    *name = format!("{written}#{}", self.scopes.len());
                }
                let definition = Definition { written, unique: name.clone(), is_recursive: with.recursive };
                self.pending.insert(ptr::from_ref(&*table.query), definition);
            }
        }
        self.scopes.push(Vec::new());
        ControlFlow::Continue(())
    }

    fn post_visit_query(&mut self, query: &mut Query) -> ControlFlow<()> {
        self.scopes.pop();
        self.define(query);
        ControlFlow::Continue(())
    }

    fn pre_visit_table_factor(&mut self, factor: &mut TableFactor) -> ControlFlow<()> {
        if let TableFactor::Table { name, alias, args: None, .. } = factor
            && let [ObjectNamePart::Identifier(name)] = &mut name.0[..]
            && let Some(name) = self.rename(name)
            && alias.is_none()
        {
            *alias = Some(TableAlias { explicit: true, name, columns: Vec::new(), at: None });
        }
        ControlFlow::Continue(())
    }

    fn pre_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
        if table_argument(expr).is_some()
            && let Expr::Function(call) = expr
            && let FunctionArguments::List(list) = &mut call.args
            && let Some(FunctionArg::Unnamed(FunctionArgExpr::Expr(table))) = list.args.first_mut()
            && let Expr::CompoundIdentifier(path) = table
            && let [name] = &mut path[..]
        {
            self.rename(name);
        }
        ControlFlow::Continue(())
    }
}
