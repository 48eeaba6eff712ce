//! Converts between the gateway's errors and those of gRPC.

use std::fmt::Display;

use axum::http::StatusCode;
use tonic::{Code, Status};

use crate::error::{self, Error};

pub fn of(error: Error) -> Status {
    let code = match (error.status().as_u16(), error.code()) {
        (_, error::CANCELED) => Code::Cancelled,
        (_, "sql-already-exists") => Code::AlreadyExists,
        (_, "internal") => Code::Internal,
        (400, _) => Code::InvalidArgument,
        (401, _) => Code::Unauthenticated,
        (403, _) => Code::PermissionDenied,
        (404 | 410, _) => Code::NotFound,
        (409, _) => Code::FailedPrecondition,
        (413 | 429, _) => Code::ResourceExhausted,
        (501, _) => Code::Unimplemented,
        (307 | 503, _) => Code::Unavailable,
        _ => Code::Internal,
    };
    Status::new(code, error.to_string())
}

pub fn malformed(cause: impl Display) -> Error {
    Error::bad_request("malformed-body", format!("the request is not as Flight SQL defines it: {cause}"))
}

pub fn unsupported(what: impl Display) -> Error {
    Error::new(StatusCode::NOT_IMPLEMENTED, "unsupported", format!("{what} is not supported"))
}
