//! Formats a failed statement for the user: Flink's header line, the reason, and a caret for SQL errors.

use thalweg_client::client::JobError;
use thalweg_graph::{FailureKind, SqlError, escape, secret::masked_urls};
use thalweg_scheduler::job_master::split_resume_advice;

/// Formats the error of a statement. `script` supplies the source line for the caret.
pub fn statement_error(error: &anyhow::Error, script: &str) -> String {
    format!("[ERROR] Could not execute SQL statement. Reason:\n{}", escape::lines(&reason(error, script)))
}

/// Like [`statement_error`], for the script that the program `name` has compiled to.
#[doc(hidden)]
pub fn program_error(name: &str, error: &anyhow::Error, script: &str) -> String {
    format!("[ERROR] Program `{name}` has failed. Reason:\n{}", escape::lines(&reason(error, script)))
}

/// Formats an error with its causes. Control characters are escaped, and the passwords of URLs masked.
pub fn chain(error: &anyhow::Error) -> String {
    escape::lines(&masked_urls(&format!("{error:#}"))).into_owned()
}

/// Formats the error of a statement without the header line.
#[doc(hidden)]
pub fn reason(error: &anyhow::Error, script: &str) -> String {
    if let Some(error) = error.downcast_ref::<SqlError>() {
        return error.with_caret(script);
    }
    if let Some(JobError::Failed(failure)) = error.downcast_ref::<JobError>() {
        let place =
            failure.worker.as_ref().map(|worker| format!("\n(on worker {worker})")).unwrap_or_default();
        if failure.kind == FailureKind::PlanRejected
            && let Some(error) = SqlError::from_text(&failure.message)
        {
            return error.with_caret(script);
        }
        let (message, advice) = split_resume_advice(&failure.message);
        let advice = advice.map(|advice| format!("\n{advice}.")).unwrap_or_default();
        return match failure.kind {
            // The failure code and worker add nothing to these messages.
            FailureKind::Deterministic | FailureKind::NoSlots | FailureKind::CommitFailed => {
                format!("{message}{advice}")
            }
            // The exceptions of user code have this kind too, and the message of a panic says that it is one.
            FailureKind::Panic => format!("{message}{place}{advice}"),
            _ => format!("{message} [{}]{place}{advice}", failure.kind.code()),
        };
    }
    chain(error)
}

#[cfg(test)]
mod tests {
    use thalweg_graph::{
        Failure,
        sql_error::{Position, SqlErrorCode},
    };

    use super::*;

    #[test]
    fn sql_errors_have_a_caret_and_chains_say_each_thing_once() {
        let error =
            SqlError::new(SqlErrorCode::Syntax, "expected an expression").at(Position { line: 1, column: 8 });
        assert_eq!(
            statement_error(&error.into(), "SELECT FROM t"),
            "[ERROR] Could not execute SQL statement. Reason:\n\
             line 1, column 8: expected an expression\n  |\n1 | SELECT FROM t\n  |        ^"
        );
        let chain = anyhow::anyhow!("no such file").context("cannot read `x`");
        assert!(statement_error(&chain, "").ends_with("cannot read `x`: no such file"));
        let failure = JobError::Failed(Failure::new(FailureKind::Io, "disk is full"));
        assert!(statement_error(&failure.into(), "").ends_with("disk is full [io]"));
        let thrown = JobError::Failed(Failure::new(FailureKind::Panic, "function `f` failed: KeyError"));
        assert!(statement_error(&thrown.into(), "").ends_with("KeyError"));
        let planned = Failure::new(FailureKind::PlanRejected, "line 2, column 8: column `x` does not exist");
        let text = statement_error(&JobError::Failed(planned).into(), "\nSELECT x");
        assert!(text.ends_with("2 | SELECT x\n  |        ^"), "{text}");
    }
}
