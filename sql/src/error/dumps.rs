//! Replaces the errors in which DataFusion dumps a plan or the struct of an expression. Most are about a
//! place that needs a constant.

use datafusion::error::DataFusionError;
use thalweg_graph::{SqlError, sql_error::SqlErrorCode};
use thalweg_plan::words::NOT_YET;

use super::{PlanError, panics::defect, syntax::lower_first};

const CONSTANT: &str = "must be a constant, without columns, subqueries, nondeterministic functions, or \
                        functions in Python, Java or Rust";
const LITERAL: &str = "takes a literal: write `n * INTERVAL '1' SECOND` to compute an interval";

/// The start of DataFusion's message, the subject, and the rule that the subject breaks.
const RULES: [(&str, &str, &str); 6] = [
    (
        "Unsupported predicate type",
        "a join's condition",
        "cannot have an aggregate or a call with `OVER`: compute it in a subquery",
    ),
    ("Unsupported LIMIT expression", "`LIMIT`", CONSTANT),
    ("Unsupported OFFSET expression", "`OFFSET`", CONSTANT),
    (
        "There is only support Literal types",
        "the number or default of LAG, LEAD, NTH_VALUE or NTILE",
        CONSTANT,
    ),
    ("Unsupported interval argument", "`INTERVAL`", LITERAL),
    ("INTERVAL expression cannot be", "`INTERVAL` in a frame", "takes a literal"),
];

/// Starts the error for an expression that only some clauses can compute. Its variant follows.
const MISPLACED: &str = "Physical plan does not support logical expression ";
const PLACES: [(&str, &str); 4] = [
    (
        "AggregateFunction",
        "an aggregate function can stand only in the select list, `HAVING`, `QUALIFY` or `ORDER BY` of a \
         `SELECT`: compute it in a subquery",
    ),
    (
        "WindowFunction",
        "a call with `OVER` can stand only in the select list, `QUALIFY` or `ORDER BY` of a `SELECT`: \
         compute it in a subquery",
    ),
    ("GroupingSet", "`ROLLUP`, `CUBE` and `GROUPING SETS` can stand only in `GROUP BY`"),
    ("Wildcard", "`*` can be an argument only in `COUNT(*)`: list the columns"),
];

/// Every dump of a plan has one of these.
const PLAN_NODES: [&str; 6] =
    ["Exec: ", "Exec {", "TableScan: ", "Projection: ", "EmptyRelation", "DFSchema {"];

/// Every dump of a syntax tree has this text, for the location of a name or a literal.
const SPAN: &str = "span: Span(";

/// Returns `None` if the error has no dump.
pub(super) fn replace(root: &DataFusionError) -> Option<PlanError> {
    use DataFusionError::{Execution, Internal, NotImplemented, Plan};
    if let NotImplemented(text) = root
        && let Some(dump) = text.strip_prefix(MISPLACED)
    {
        return Some(match PLACES.iter().find(|(variant, _)| dump.starts_with(variant)) {
            Some((_, rule)) => PlanError::new(SqlErrorCode::Invalid, *rule),
            None => {
                let message = format!(
                    "a subquery, `UNNEST` or outer column {NOT_YET} in this place: compute it in `FROM`"
                );
                PlanError::new(SqlErrorCode::Unsupported, message)
            }
        });
    }
    let (NotImplemented(text) | Plan(text) | Execution(text) | Internal(text)) = root else { return None };
    let message = match RULES.iter().find(|(start, ..)| text.starts_with(start)) {
        Some((_, subject, rule)) => format!("{subject} {rule}"),
        None if text.starts_with("Unsupported ast node") => format!("this kind of expression {NOT_YET}"),
        None if text.contains(SPAN) => {
            let (before, _variant) = text[..text.find(['(', '{'])?].trim_end().rsplit_once(' ')?;
            lower_first(before.trim_end_matches(':'))
        }
        None if text.contains("but was used in [") => {
            format!("a subquery {NOT_YET} in this place: compute it in `FROM`")
        }
        None if PLAN_NODES.iter().any(|node| text.contains(node)) => {
            tracing::debug!(cause = %text, "planning failed");
            return Some(defect());
        }
        None => return None,
    };
    Some(SqlError::new(SqlErrorCode::Unsupported, message).into())
}
