//! The gateway's errors are those of the REST API. Each protocol writes them in its own form.

use std::{fmt::Display, io};

use axum::http::StatusCode;
use thalweg_client::client::JobError;
use thalweg_graph::{SqlError, options::Key, secret::masked_urls};
use thalweg_scheduler::dispatcher;
pub use thalweg_scheduler::rest::ApiError as Error;

pub type Result<T> = std::result::Result<T, Error>;

/// The code of a statement that was cancelled, or whose job was.
pub const CANCELED: &str = "job-canceled";
/// The code of a statement that ran longer than its client allowed.
pub const TIMED_OUT: &str = "statement-timeout";
/// The code of a text that ends within a statement set, a string or a comment.
pub const INCOMPLETE: &str = "sql-incomplete";

pub fn internal(cause: impl Display) -> Error {
    Error::internal(cause.to_string())
}

pub fn canceled() -> Error {
    Error::new(StatusCode::CONFLICT, CANCELED, "the statement was cancelled")
}

/// Refuses one more of something that `option` limits to `max`.
pub fn too_many(code: &str, max: usize, what: &str, option: &Key<u32>, advice: &str) -> Error {
    let text = format!("there are {max} {what}, the most that `{}` allows: {advice}", option.name);
    Error::new(StatusCode::TOO_MANY_REQUESTS, code, text)
}

/// Converts an error of the SQL client.
pub fn of_client(error: anyhow::Error) -> Error {
    if let Some(error) = error.downcast_ref::<SqlError>() {
        return error.clone().into();
    }
    if let Some(error) = error.downcast_ref::<dispatcher::Error>() {
        return error.clone().into();
    }
    let code = match error.downcast_ref() {
        Some(JobError::Canceled(_)) => CANCELED,
        Some(JobError::Failed(_)) => "job-failed",
        None => "statement-failed",
    };
    Error::new(StatusCode::CONFLICT, code, masked_urls(&format!("{error:#}")))
}

/// Converts the error that ends the stream of a job's result.
pub fn of_result(error: io::Error) -> Error {
    error.downcast::<dispatcher::Error>().map_or_else(internal, Error::from)
}
