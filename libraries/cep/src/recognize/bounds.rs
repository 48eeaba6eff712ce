//! Weakens conditions so that one test covers the partial matches from all starting rows.
//!
//! `B.price > A.price` becomes `B.price > MIN(A.price)`, over the rows that any partial match has taken as `A`.
//! A part of a condition that has no such bound becomes true.

use arrow::datatypes::DataType;

use super::{
    definition::{Aggregate, Definition, Reference},
    expression::Expression,
    registers::Layout,
    value::Kind,
};

/// Conditions that hold whenever the query's conditions hold for some partial match.
pub struct ConditionBounds {
    /// For each variable. `None` is true.
    pub conditions: Vec<Option<Expression>>,
    pub layout: Layout,
}

impl ConditionBounds {
    /// Returns `None` if a compared column has no minimum or maximum.
    pub fn new(
        definition: &Definition,
        conditions: &[Option<Expression>],
        columns: &[DataType],
        time: &DataType,
    ) -> Option<Self> {
        let mut rewriter = ConditionRewriter { operands: &definition.operands, references: Vec::new() };
        let conditions = conditions.iter().map(|it| it.as_ref().map(|it| rewriter.weaken(it))).collect();
        let layout = Layout::new(&rewriter.references, columns, time, &definition.variables).ok()?;
        Some(Self { conditions, layout })
    }
}

struct ConditionRewriter<'a> {
    operands: &'a [Reference],
    /// The operands of the new conditions.
    references: Vec<Reference>,
}

impl ConditionRewriter<'_> {
    fn weaken(&mut self, condition: &Expression) -> Expression {
        let weaker = match condition {
            Expression::And(sides) => Some(Expression::And(self.weaken_both(sides))),
            Expression::Or(sides) => Some(Expression::Or(self.weaken_both(sides))),
            Expression::Compare(results @ [if_less, _, if_greater], sides) if if_less != if_greater => {
                let sides = self.bound(&sides[0], *if_greater).zip(self.bound(&sides[1], *if_less));
                sides.map(|(left, right)| Expression::Compare(*results, Box::new([left, right])))
            }
            _ => self.bound(condition, true),
        };
        weaker.unwrap_or_else(|| Expression::Constant(Kind::Integer, Some(vec![u8::from(true)])))
    }

    fn weaken_both(&mut self, sides: &[Expression; 2]) -> Box<[Expression; 2]> {
        Box::new([self.weaken(&sides[0]), self.weaken(&sides[1])])
    }

    /// Returns an upper or a lower bound of a value.
    fn bound(&mut self, value: &Expression, is_upper: bool) -> Option<Expression> {
        Some(match value {
            Expression::Constant(kind, bytes) => Expression::Constant(*kind, bytes.clone()),
            Expression::Rescale(factor, value) => {
                Expression::Rescale(*factor, Box::new(self.bound(value, is_upper)?))
            }
            Expression::ToDouble(value) => Expression::ToDouble(Box::new(self.bound(value, is_upper)?)),
            Expression::Operand(index) => {
                let reference = match self.operands[*index] {
                    current @ Reference::Current { .. } => current,
                    Reference::Column { column, row } if row.shift == 0 => {
                        let function = if is_upper { Aggregate::Max } else { Aggregate::Min };
                        Reference::Aggregate { function, column, variables: row.variables, is_final: false }
                    }
                    _ => return None,
                };
                self.references.push(reference);
                Expression::Operand(self.references.len() - 1)
            }
            _ => return None,
        })
    }
}
