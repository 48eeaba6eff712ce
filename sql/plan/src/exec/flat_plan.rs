//! Encodes a plan as a list of operators, because Protobuf cannot decode a chain of about 45 nested ones.
//! An operator refers to each input by its position in the list.

use std::{cell::RefCell, collections::HashMap, sync::Arc};

use arrow::datatypes::Schema;
use datafusion::{
    common::{Result, plan_err},
    physical_expr::PhysicalExprRef,
    physical_plan::ExecutionPlan,
};
use datafusion_proto::{
    physical_plan::{
        DeduplicatingProtoConverter, PhysicalExtensionCodec, PhysicalPlanDecodeContext,
        PhysicalPlanNodeExt as _, PhysicalProtoConverterExtension,
    },
    protobuf::{
        PhysicalExprNode, PhysicalExtensionNode, PhysicalPlanNode, physical_plan_node::PhysicalPlanType,
    },
};

/// Precedes the position in a reference. No Protobuf message starts with this byte.
const REFERENCE: u8 = 0;

/// The converter for one plan.
#[derive(Default)]
pub(super) struct FlatPlan {
    pub operators: RefCell<Vec<PhysicalPlanNode>>,
    /// The decoded expressions that have an id. The copies of a runtime filter must share their state.
    expressions: RefCell<HashMap<u64, PhysicalExprRef>>,
}

impl FlatPlan {
    /// Prepares to decode references to `operators`.
    pub fn of(operators: Vec<PhysicalPlanNode>) -> Self {
        Self { operators: RefCell::new(operators), expressions: RefCell::default() }
    }
}

impl PhysicalProtoConverterExtension for FlatPlan {
    fn execution_plan_to_proto(
        &self,
        plan: &Arc<dyn ExecutionPlan>,
        codec: &dyn PhysicalExtensionCodec,
    ) -> Result<PhysicalPlanNode> {
        let operator =
            PhysicalPlanNode::try_from_physical_plan_with_converter(Arc::clone(plan), codec, self)?;
        let mut operators = self.operators.borrow_mut();
        let mut node = vec![REFERENCE];
        node.extend((operators.len() as u32).to_le_bytes());
        operators.push(operator);
        let reference = PhysicalExtensionNode { node, inputs: Vec::new() };
        Ok(PhysicalPlanNode { physical_plan_type: Some(PhysicalPlanType::Extension(reference)) })
    }

    fn proto_to_execution_plan(
        &self,
        node: &PhysicalPlanNode,
        context: &PhysicalPlanDecodeContext<'_>,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let Some(position) = position(node) else {
            return self.default_proto_to_execution_plan(node, context);
        };
        // Each operator is taken once, so that damaged references cannot form a cycle.
        let operator = self.operators.borrow_mut().get_mut(position).map(std::mem::take);
        match &operator {
            Some(operator) => self.default_proto_to_execution_plan(operator, context),
            None => plan_err!("an encoded fragment lacks its operator {position}"),
        }
    }

    fn physical_expr_to_proto(
        &self,
        expr: &PhysicalExprRef,
        codec: &dyn PhysicalExtensionCodec,
    ) -> Result<PhysicalExprNode> {
        DeduplicatingProtoConverter {}.physical_expr_to_proto(expr, codec)
    }

    fn proto_to_physical_expr(
        &self,
        node: &PhysicalExprNode,
        schema: &Schema,
        context: &PhysicalPlanDecodeContext<'_>,
    ) -> Result<PhysicalExprRef> {
        let expr = self.default_proto_to_physical_expr(node, schema, context)?;
        let Some(id) = node.expr_id else { return Ok(expr) };
        let first = Arc::clone(self.expressions.borrow_mut().entry(id).or_insert_with(|| Arc::clone(&expr)));
        if Arc::ptr_eq(&first, &expr) {
            return Ok(expr);
        }
        first.with_new_children(expr.children().into_iter().cloned().collect())
    }
}

fn position(node: &PhysicalPlanNode) -> Option<usize> {
    let Some(PhysicalPlanType::Extension(extension)) = &node.physical_plan_type else { return None };
    let bytes = extension.node.strip_prefix(&[REFERENCE])?;
    Some(u32::from_le_bytes(bytes.try_into().ok()?) as usize)
}
