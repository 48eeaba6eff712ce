//! Decides from a query's filters which manifests, partitions and files may have matching rows.
//!
//! A filter that is not understood matches everything, and the query still applies every filter to the rows.

use datafusion::{
    common::ScalarValue,
    logical_expr::{BinaryExpr, Expr, Operator},
};
use serde::{Deserialize, Serialize};

use super::columns::ResolvedColumns;
use crate::{
    manifest::{
        entry::{Metrics, metric},
        list::Manifest,
    },
    spec::{
        datum::Datum,
        partition::{Partition, PartitionField, TypedSpec},
        schema::Primitive,
        transform::Transform,
    },
};

/// A condition on fields, which are named by id, or after [`Predicate::on_partitions`] by position.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Predicate {
    And(Vec<Predicate>),
    Or(Vec<Predicate>),
    Field(i32, Primitive, Condition),
}

/// A condition on the values of one field.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub enum Condition {
    IsNull,
    IsNotNull,
    Compare(Comparison, Datum),
}

/// The operators that can prune, with the field on the left.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub enum Comparison {
    Eq,
    NotEq,
    Lt,
    LtEq,
    Gt,
    GtEq,
}

impl Comparison {
    fn of(operator: Operator) -> Option<Self> {
        Some(match operator {
            Operator::Eq => Self::Eq,
            Operator::NotEq => Self::NotEq,
            Operator::Lt => Self::Lt,
            Operator::LtEq => Self::LtEq,
            Operator::Gt => Self::Gt,
            Operator::GtEq => Self::GtEq,
            _ => return None,
        })
    }
}

/// What is known of a field's values in some rows.
struct ValueRange {
    may_have_null: bool,
    may_have_value: bool,
    lower: Option<Datum>,
    upper: Option<Datum>,
}

impl Predicate {
    const ALWAYS: Self = Self::And(Vec::new());

    /// Converts filters that must all hold.
    pub fn of_filters(filters: &[Expr], columns: &ResolvedColumns) -> Self {
        Self::And(filters.iter().filter_map(|filter| Self::of(filter, columns)).collect())
    }

    fn of(filter: &Expr, columns: &ResolvedColumns) -> Option<Self> {
        let on_column = |column: &Expr, condition: Condition| {
            let field = columns.exact_field(&column.try_as_col()?.name)?;
            // The bounds leave out NaN, and tell -0.0 from 0.0.
            let primitive =
                field.primitive().filter(|own| !matches!(own, Primitive::Float | Primitive::Double))?;
            Some(Self::Field(field.id, primitive.clone(), condition))
        };
        let comparison = |column: &Expr, operator: Operator, literal: &Expr| {
            let (field, value) = (columns.exact_field(&column.try_as_col()?.name)?, literal.as_literal()?);
            let (own, given) = (field.to_arrow().ok()?, value.data_type());
            let is_comparable =
                *own.data_type() == given || (own.data_type().is_string() && given.is_string());
            let value = Datum::of_scalar(value).filter(|_| is_comparable)?;
            on_column(column, Condition::Compare(Comparison::of(operator)?, value))
        };
        match filter {
            Expr::BinaryExpr(BinaryExpr { left, op, right }) => match op {
                Operator::And => {
                    Some(Self::And([left, right].iter().filter_map(|side| Self::of(side, columns)).collect()))
                }
                Operator::Or => Some(Self::Or(vec![Self::of(left, columns)?, Self::of(right, columns)?])),
                _ => comparison(left, *op, right).or_else(|| comparison(right, op.swap()?, left)),
            },
            Expr::InList(list) if !list.negated => {
                let equalities = list.list.iter().map(|item| comparison(&list.expr, Operator::Eq, item));
                equalities.collect::<Option<_>>().map(Self::Or)
            }
            Expr::IsNull(column) => on_column(column, Condition::IsNull),
            Expr::IsNotNull(column) => on_column(column, Condition::IsNotNull),
            Expr::Column(_) => on_column(filter, Condition::Compare(Comparison::Eq, Datum::Integer(1))),
            _ => None,
        }
    }

    /// Returns a condition that the partition of every matching row meets: the "inclusive projection".
    pub fn on_partitions(&self, spec: &TypedSpec) -> Self {
        let all = |parts: &[Self]| parts.iter().map(|part| part.on_partitions(spec)).collect();
        match self {
            Self::And(parts) => Self::And(all(parts)),
            Self::Or(parts) => Self::Or(all(parts)),
            Self::Field(id, source, condition) => {
                let fields = (0..).zip(spec.fields()).filter(|(_, (field, _))| field.source_id == *id);
                let conditions = fields.map(|(position, (field, primitive))| {
                    // A column that was widened from `date` to a timestamp has other values in older files.
                    let primitive =
                        primitive.filter(|own| field.transform.result_type(source).as_ref() == Some(own))?;
                    let on_field = |condition: Condition| Self::Field(position, primitive.clone(), condition);
                    let projected = condition.transformed(field, source)?;
                    Some(match (&projected, wrapped_partition(field, source)) {
                        (Condition::Compare(Comparison::LtEq, _), Some(wrapped)) => Self::Or(vec![
                            on_field(projected),
                            on_field(Condition::Compare(Comparison::Eq, wrapped)),
                        ]),
                        _ => on_field(projected),
                    })
                });
                Self::And(conditions.map(|condition| condition.unwrap_or(Self::ALWAYS)).collect())
            }
        }
    }

    /// Tests a manifest's partition summaries against a condition on partitions.
    pub fn may_match_manifest(&self, manifest: &Manifest) -> bool {
        self.may_match(&|position, primitive| {
            let summary = manifest.partitions.get(position as usize)?;
            let decode = |bound: &Option<Vec<u8>>| Datum::of_bound(bound.as_ref()?, primitive);
            Some(ValueRange {
                may_have_null: summary.contains_null,
                may_have_value: summary.lower_bound.is_some() || !summary.contains_null,
                lower: decode(&summary.lower_bound),
                upper: decode(&summary.upper_bound),
            })
        })
    }

    /// Tests a file's partition against a condition on partitions.
    pub fn may_match_partition(&self, partition: &Partition) -> bool {
        self.may_match(&|position, _| {
            let value = partition.get(position as usize)?;
            let (lower, upper) = (value.clone(), value.clone());
            Some(ValueRange { may_have_null: value.is_none(), may_have_value: value.is_some(), lower, upper })
        })
    }

    /// Tests a data file's metrics against a condition on columns.
    pub fn may_match_file(&self, metrics: &Metrics) -> bool {
        self.may_match(&|id, primitive| {
            let nulls = metric(&metrics.nulls, id);
            let decode = |bounds: &[(i32, Vec<u8>)]| Datum::of_bound(metric(bounds, id)?, primitive);
            Some(ValueRange {
                may_have_null: nulls != Some(&0),
                may_have_value: nulls.is_none() || nulls != metric(&metrics.values, id),
                lower: decode(&metrics.lower_bounds),
                upper: decode(&metrics.upper_bounds),
            })
        })
    }

    fn may_match(&self, range_of: &dyn Fn(i32, &Primitive) -> Option<ValueRange>) -> bool {
        match self {
            Self::And(parts) => parts.iter().all(|part| part.may_match(range_of)),
            Self::Or(parts) => parts.iter().any(|part| part.may_match(range_of)),
            Self::Field(field, primitive, condition) => {
                range_of(*field, primitive).is_none_or(|range| condition.may_hold(&range))
            }
        }
    }
}

impl Condition {
    fn may_hold(&self, range: &ValueRange) -> bool {
        let (lower, upper) = (range.lower.as_ref(), range.upper.as_ref());
        match self {
            Self::IsNull => range.may_have_null,
            _ if !range.may_have_value => false,
            Self::IsNotNull => true,
            Self::Compare(Comparison::Lt, value) => lower.is_none_or(|lower| lower < value),
            Self::Compare(Comparison::LtEq, value) => lower.is_none_or(|lower| lower <= value),
            Self::Compare(Comparison::Gt, value) => upper.is_none_or(|upper| upper > value),
            Self::Compare(Comparison::GtEq, value) => upper.is_none_or(|upper| upper >= value),
            Self::Compare(Comparison::Eq, value) => {
                lower.is_none_or(|lower| lower <= value) && upper.is_none_or(|upper| upper >= value)
            }
            Self::Compare(Comparison::NotEq, value) => lower != Some(value) || upper != Some(value),
        }
    }

    /// Returns the condition on a partition field that follows from this one on its column, if there is one.
    fn transformed(&self, field: &PartitionField, source: &Primitive) -> Option<Self> {
        use Comparison::{Eq, Gt, GtEq, Lt, LtEq};
        let (operator, value) = match (&field.transform, self) {
            (Transform::Void, _) => return None,
            (Transform::Identity, _) | (_, Self::IsNull | Self::IsNotNull) => return Some(self.clone()),
            (_, Self::Compare(Eq, value)) => (Eq, value.clone()),
            (Transform::Bucket(_), _) => return None,
            (_, Self::Compare(Lt, Datum::Integer(value))) => (LtEq, Datum::Integer(value - 1)),
            (_, Self::Compare(Gt, Datum::Integer(value))) => (GtEq, Datum::Integer(value + 1)),
            (_, Self::Compare(Lt | LtEq, value)) => (LtEq, value.clone()),
            (_, Self::Compare(Gt | GtEq, value)) => (GtEq, value.clone()),
            _ => return None,
        };
        let partition = partition_of(&value, field, source)?;
        match field.transform {
            // The partition of the least integers wraps around, and so is no lower bound.
            Transform::Truncate(_) if matches!(operator, GtEq) && partition > value => None,
            // Iceberg 0.10 and older rounded times before 1970 up.
            _ if field.is_time() && partition < Datum::Integer(0) => None,
            _ => Some(Self::Compare(operator, partition)),
        }
    }
}

fn partition_of(value: &Datum, field: &PartitionField, source: &Primitive) -> Option<Datum> {
    let values = field.transform.apply(&value.to_scalar(source)?.to_array().ok()?, source).ok()?;
    Datum::of_scalar(&ScalarValue::try_from_array(&values, 0).ok()?)
}

/// Returns the partition of the least integers, which `truncate` may round down past the type's range. The
/// value then wraps around to a large one, in Java too.
fn wrapped_partition(field: &PartitionField, source: &Primitive) -> Option<Datum> {
    let least = match (&field.transform, source) {
        (Transform::Truncate(_), Primitive::Int) => i32::MIN.into(),
        (Transform::Truncate(_), Primitive::Long) => i64::MIN.into(),
        _ => return None,
    };
    partition_of(&Datum::Integer(least), field, source)
}
