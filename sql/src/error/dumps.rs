//! Replaces the errors in which DataFusion dumps the struct of an expression. Most are about a place that
//! needs a constant.

use datafusion::error::DataFusionError;
use thalweg_graph::{SqlError, sql_error::SqlErrorCode};
use thalweg_plan::words::NOT_YET;

use super::{PlanError, syntax::lower_first};

const CONSTANT: &str = "must be a constant, without columns, subqueries, nondeterministic functions, or \
                        functions in Python, Java or Rust";
const LITERAL: &str = "takes a literal: write `n * INTERVAL '1' SECOND` to compute an interval";

/// The start of DataFusion's message, the subject, and the rule that the subject breaks.
const RULES: [(&str, &str, &str); 5] = [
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

/// Every dump of a syntax tree has this text, for the location of a name or a literal.
const SPAN: &str = "span: Span(";

/// Returns `None` if the error has no dump.
pub(super) fn replace(root: &DataFusionError) -> Option<PlanError> {
    use DataFusionError::{Execution, NotImplemented, Plan};
    let (NotImplemented(text) | Plan(text) | Execution(text)) = root else { return None };
    let message = match RULES.iter().find(|(start, ..)| text.starts_with(start)) {
        Some((_, subject, rule)) => format!("{subject} {rule}"),
        None if text.starts_with("Unsupported ast node") => format!("this kind of expression {NOT_YET}"),
        None if text.contains(SPAN) => {
            let (before, _variant) = text[..text.find(['(', '{'])?].trim_end().rsplit_once(' ')?;
            lower_first(before.trim_end_matches(':'))
        }
        None => return None,
    };
    Some(SqlError::new(SqlErrorCode::Unsupported, message).into())
}
