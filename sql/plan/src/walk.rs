//! Walks of the SQL syntax tree.
//!
//! `sqlparser` compiles a walk of the whole grammar for each type of visitor, about a megabyte of code each
//! time. These functions hide the visitor's type, so that all callers share one walk that reads and one that
//! rewrites.
#![expect(clippy::disallowed_methods, reason = "the only callers of sqlparser's walks")]

use std::ops::ControlFlow;

use sqlparser::ast::{
    Expr, ObjectName, Query, Select, Statement, TableFactor, ValueWithSpan, Visit, VisitMut, Visitor,
    VisitorMut,
};

/// Shows each node of `tree` to `visitor`.
pub fn nodes<V: Visitor>(tree: &impl Visit, visitor: &mut V) -> ControlFlow<V::Break> {
    let mut recorder = Recorder { visitor, outcome: ControlFlow::Continue(()) };
    let _ = tree.visit(&mut Erased::<dyn Visitor<Break = ()>> { visitor: &mut recorder });
    recorder.outcome
}

/// Lets `visitor` rewrite each node of `tree`.
pub fn nodes_mut<V: VisitorMut>(tree: &mut impl VisitMut, visitor: &mut V) -> ControlFlow<V::Break> {
    let mut recorder = Recorder { visitor, outcome: ControlFlow::Continue(()) };
    let _ = tree.visit(&mut Erased::<dyn VisitorMut<Break = ()>> { visitor: &mut recorder });
    recorder.outcome
}

/// Calls `visit` on each expression, before its operands.
pub fn expressions<B>(tree: &impl Visit, visit: impl FnMut(&Expr) -> ControlFlow<B>) -> ControlFlow<B> {
    nodes(tree, &mut Expressions(visit))
}

/// Calls `rewrite` on each expression, after its operands.
pub fn expressions_mut<B>(
    tree: &mut impl VisitMut,
    rewrite: impl FnMut(&mut Expr) -> ControlFlow<B>,
) -> ControlFlow<B> {
    nodes_mut(tree, &mut Expressions(rewrite))
}

struct Expressions<F>(F);

impl<B, F: FnMut(&Expr) -> ControlFlow<B>> Visitor for Expressions<F> {
    type Break = B;

    fn pre_visit_expr(&mut self, expr: &Expr) -> ControlFlow<B> {
        self.0(expr)
    }
}

impl<B, F: FnMut(&mut Expr) -> ControlFlow<B>> VisitorMut for Expressions<F> {
    type Break = B;

    fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<B> {
        self.0(expr)
    }
}

/// Keeps the value that a visitor breaks with, so that the walk does not depend on its type.
struct Recorder<'a, V, B> {
    visitor: &'a mut V,
    outcome: ControlFlow<B>,
}

struct Erased<'a, V: ?Sized> {
    visitor: &'a mut V,
}

macro_rules! forward_hooks {
    ($($node:ty => $pre:ident, $post:ident;)*) => {
        forward_hooks!(@impl Visitor $($pre(&$node) $post(&$node))*);
        forward_hooks!(@impl VisitorMut $($pre(&mut $node) $post(&mut $node))*);
    };
    (@impl $trait:ident $($hook:ident($node:ty))*) => {
        impl<V: $trait> $trait for Recorder<'_, V, V::Break> {
            type Break = ();

            $(fn $hook(&mut self, node: $node) -> ControlFlow<()> {
                self.visitor.$hook(node).map_break(|value| self.outcome = ControlFlow::Break(value))
            })*
        }

        impl<V: $trait + ?Sized> $trait for Erased<'_, V> {
            type Break = V::Break;

            $(fn $hook(&mut self, node: $node) -> ControlFlow<V::Break> {
                self.visitor.$hook(node)
            })*
        }
    };
}

forward_hooks! {
    Statement => pre_visit_statement, post_visit_statement;
    Query => pre_visit_query, post_visit_query;
    Select => pre_visit_select, post_visit_select;
    TableFactor => pre_visit_table_factor, post_visit_table_factor;
    ObjectName => pre_visit_relation, post_visit_relation;
    Expr => pre_visit_expr, post_visit_expr;
    ValueWithSpan => pre_visit_value, post_visit_value;
}
