//! Turns a panic while a statement is planned into that statement's error, so that its session goes on.

use std::panic::AssertUnwindSafe;

use futures::FutureExt as _;
use thalweg_graph::sql_error::SqlErrorCode;

use super::PlanError;

/// Runs the planning. The panic hook logs the cause, which can be the dump of a plan.
pub(crate) async fn catch_panic<T>(
    planning: impl Future<Output = Result<T, PlanError>>,
) -> Result<T, PlanError> {
    let result = AssertUnwindSafe(planning).catch_unwind().await;
    result.unwrap_or_else(|_| Err(defect()))
}

pub(super) fn defect() -> PlanError {
    let message = "the statement cannot be planned because of a defect in Thalweg: please report it, and \
                   try to write it another way";
    PlanError::new(SqlErrorCode::Internal, message)
}

#[cfg(test)]
mod tests {
    use datafusion::error::DataFusionError;

    use super::*;
    use crate::deep_stack;

    #[tokio::test]
    async fn a_panic_is_an_error() {
        let error = catch_panic::<()>(deep_stack::run(async { panic!("no such field") })).await.unwrap_err();
        assert_eq!(error.sql.message, defect().sql.message);
    }

    #[test]
    fn an_error_shows_no_plan() {
        let text = r#"Plan: ["SortExec: expr=[s@1 ASC]"] does not satisfy order requirements"#;
        assert_eq!(PlanError::from(DataFusionError::Plan(text.to_owned())).sql.message, defect().sql.message);
    }
}
