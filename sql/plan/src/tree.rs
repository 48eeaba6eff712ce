//! Walks of DataFusion's expressions and plans.
//!
//! DataFusion compiles a walk of every kind of node for each closure. These traits pass the closure as a trait
//! object, so that all callers share one copy of each walk.
#![expect(clippy::disallowed_methods, reason = "the only callers of DataFusion's walks")]

use datafusion::{
    common::{
        Result,
        tree_node::{Transformed, TreeNode, TreeNodeRecursion},
    },
    logical_expr::{Expr, LogicalPlan},
};

type Visited = Result<TreeNodeRecursion>;
type Rewritten<T> = Result<Transformed<T>>;

/// The methods of the same names in [`TreeNode`]. Import this trait instead of that one.
pub trait Tree: TreeNode {
    /// Visits each node before its children.
    fn apply<'n>(&'n self, mut visit: impl FnMut(&'n Self) -> Visited) -> Visited {
        TreeNode::apply(self, &mut visit as &mut dyn FnMut(&'n Self) -> Visited)
    }

    /// Visits the direct children of this node.
    fn apply_children<'n>(&'n self, mut visit: impl FnMut(&'n Self) -> Visited) -> Visited {
        TreeNode::apply_children(self, &mut visit as &mut dyn FnMut(&'n Self) -> Visited)
    }

    /// Returns whether `test` holds for some node.
    fn exists(&self, mut test: impl FnMut(&Self) -> Result<bool>) -> Result<bool> {
        TreeNode::exists(self, &mut test as &mut dyn FnMut(&Self) -> Result<bool>)
    }

    /// Rewrites each node after its children.
    fn transform_up(self, mut rewrite: impl FnMut(Self) -> Rewritten<Self>) -> Rewritten<Self> {
        TreeNode::transform_up(self, &mut rewrite as &mut dyn FnMut(Self) -> Rewritten<Self>)
    }

    /// Rewrites each node before its children.
    fn transform_down(self, mut rewrite: impl FnMut(Self) -> Rewritten<Self>) -> Rewritten<Self> {
        TreeNode::transform_down(self, &mut rewrite as &mut dyn FnMut(Self) -> Rewritten<Self>)
    }

    /// Rewrites the direct children of this node.
    fn map_children(self, mut rewrite: impl FnMut(Self) -> Rewritten<Self>) -> Rewritten<Self> {
        TreeNode::map_children(self, &mut rewrite as &mut dyn FnMut(Self) -> Rewritten<Self>)
    }
}

impl<T: TreeNode> Tree for T {}

/// The further walks of a [`LogicalPlan`]. Its own methods would hide any of the same names.
pub trait LogicalTree: Sized {
    /// Visits the expressions of this node, as `apply_expressions` does.
    fn visit_expressions(&self, visit: impl FnMut(&Expr) -> Visited) -> Visited;

    /// Visits the subqueries of this node, as `apply_subqueries` does.
    fn visit_subqueries(&self, visit: impl FnMut(&Self) -> Visited) -> Visited;

    /// Visits each node, also in subqueries, as `apply_with_subqueries` does.
    fn visit_plans(&self, visit: impl FnMut(&Self) -> Visited) -> Visited;

    /// Rewrites the expressions of this node, as `map_expressions` does.
    fn rewrite_expressions(self, rewrite: impl FnMut(Expr) -> Rewritten<Expr>) -> Rewritten<Self>;

    /// Rewrites the subqueries of this node, as `map_subqueries` does.
    fn rewrite_subqueries(self, rewrite: impl FnMut(Self) -> Rewritten<Self>) -> Rewritten<Self>;

    /// Rewrites from the leaves up, also in subqueries, as `transform_up_with_subqueries` does.
    fn rewrite_plans_up(self, rewrite: impl FnMut(Self) -> Rewritten<Self>) -> Rewritten<Self>;

    /// Rewrites from the root down, also in subqueries, as `transform_down_with_subqueries` does.
    fn rewrite_plans_down(self, rewrite: impl FnMut(Self) -> Rewritten<Self>) -> Rewritten<Self>;
}

impl LogicalTree for LogicalPlan {
    fn visit_expressions(&self, mut visit: impl FnMut(&Expr) -> Visited) -> Visited {
        self.apply_expressions(&mut visit as &mut dyn FnMut(&Expr) -> Visited)
    }

    fn visit_subqueries(&self, mut visit: impl FnMut(&Self) -> Visited) -> Visited {
        self.apply_subqueries(&mut visit as &mut dyn FnMut(&Self) -> Visited)
    }

    fn visit_plans(&self, mut visit: impl FnMut(&Self) -> Visited) -> Visited {
        self.apply_with_subqueries(&mut visit as &mut dyn FnMut(&Self) -> Visited)
    }

    fn rewrite_expressions(self, mut rewrite: impl FnMut(Expr) -> Rewritten<Expr>) -> Rewritten<Self> {
        self.map_expressions(&mut rewrite as &mut dyn FnMut(Expr) -> Rewritten<Expr>)
    }

    fn rewrite_subqueries(self, mut rewrite: impl FnMut(Self) -> Rewritten<Self>) -> Rewritten<Self> {
        self.map_subqueries(&mut rewrite as &mut dyn FnMut(Self) -> Rewritten<Self>)
    }

    fn rewrite_plans_up(self, mut rewrite: impl FnMut(Self) -> Rewritten<Self>) -> Rewritten<Self> {
        self.transform_up_with_subqueries(&mut rewrite as &mut dyn FnMut(Self) -> Rewritten<Self>)
    }

    fn rewrite_plans_down(self, mut rewrite: impl FnMut(Self) -> Rewritten<Self>) -> Rewritten<Self> {
        self.transform_down_with_subqueries(&mut rewrite as &mut dyn FnMut(Self) -> Rewritten<Self>)
    }
}
