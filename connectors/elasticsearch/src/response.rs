//! Decodes the answers of the bulk API, and decides what each failure means for the job.

use std::collections::HashMap;

use serde::Deserialize;
use serde_json::Value;

/// The length at which the server's text is truncated in an error.
const REASON_CHARACTERS_MAX: usize = 600;

/// The answer to a request that the server has run.
#[derive(Deserialize)]
pub struct BulkResponse {
    /// In the order of the request. Each map has one entry, which is named for the operation.
    pub items: Vec<HashMap<String, ItemResult>>,
}

/// The outcome of one operation.
#[derive(Deserialize)]
pub struct ItemResult {
    pub status: u16,
    /// Absent after a success, and after the delete of a document that does not exist.
    pub error: Option<Value>,
}

/// An error of the server, for an operation or for a whole request.
#[derive(Debug)]
pub struct ServerError {
    pub status: u16,
    /// Such as `mapper_parsing_exception`.
    error_type: String,
    reason: String,
}

/// What a [`ServerError`] applies to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ErrorScope {
    /// The same operation may succeed later.
    Temporary,
    /// The index takes other documents, but not this one.
    Document,
    /// No document can be written until somebody acts, so skipping them would lose all.
    Index,
}

impl ServerError {
    /// Reads the field `error` of an answer.
    pub fn new(status: u16, error: &Value) -> Self {
        let causes = std::iter::successors(Some(error), |error| error.get("caused_by"));
        let reasons: Vec<_> =
            causes.filter_map(|error| error["reason"].as_str().or(error.as_str())).collect();
        let reason =
            reasons.join(": ").replace(char::is_control, " ").chars().take(REASON_CHARACTERS_MAX).collect();
        Self { status, error_type: error["type"].as_str().unwrap_or_default().to_owned(), reason }
    }

    /// Reads the body of a failed request, which may be a proxy's text.
    pub fn of_request(status: u16, body: &[u8]) -> Self {
        match serde_json::from_slice::<Value>(body) {
            Ok(answer) if answer.get("error").is_some() => Self::new(status, &answer["error"]),
            _ => Self::new(status, &String::from_utf8_lossy(body).into()),
        }
    }

    /// Classifies the error of one operation. Only known faults of a document allow skipping it.
    pub fn scope(&self) -> ErrorScope {
        match (self.status, self.error_type.as_str()) {
            // 409 means that another writer has updated the document meanwhile.
            (408 | 409 | 429 | 500.., _) => ErrorScope::Temporary,
            (400, "illegal_argument_exception")
                if self.reason.contains("write index") || self.reason.contains("data stream") =>
            {
                ErrorScope::Index
            }
            (
                400,
                "mapper_parsing_exception"
                | "document_parsing_exception"
                | "strict_dynamic_mapping_exception"
                | "illegal_argument_exception"
                | "invalid_index_name_exception",
            )
            | (413, _) => ErrorScope::Document,
            _ => ErrorScope::Index,
        }
    }

    fn advice(&self) -> &'static str {
        match (self.status, self.error_type.as_str()) {
            (_, "cluster_block_exception") => "ask the administrator to free disk space or lift the block",
            (_, "index_closed_exception") => "ask the administrator to open the index",
            (_, "index_not_found_exception") => {
                "ask the administrator to create the index, or to allow it in `action.auto_create_index`"
            }
            (_, "invalid_index_name_exception") => "correct the option `index`, or the column that it names",
            (401, _) => "check the options `username` and `password`",
            (403, _) => "ask the administrator for the privileges `write` and `create_index` on the index",
            (413, _) => "shorten the row, or ask the administrator to raise `http.max_content_length`",
            (429, _) => "lower the job's parallelism, or ask the administrator for more write capacity",
            (500.., _) => "ask the administrator to check the cluster's health",
            _ if self.scope() == ErrorScope::Document => {
                "correct the row, or ask the administrator to change the index's mapping"
            }
            (_, "") => "check the options `hosts` and `connection.path-prefix`",
            _ => "check the option `index`, or ask the administrator to check that index",
        }
    }
}

impl std::fmt::Display for ServerError {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let status = format!("HTTP {} {}", self.status, self.error_type);
        write!(out, "{} ({}); {}", self.reason, status.trim_end(), self.advice())
    }
}
