//! The JSON bodies of Flink's gateway protocol.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::values::RowFormat;

#[derive(Serialize, JsonSchema)]
pub struct GatewayVersions {
    pub versions: [&'static str; 4],
}

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct GatewayProduct {
    pub product_name: &'static str,
    pub version: &'static str,
}

/// Flink's `sessionName` is accepted and not used.
#[derive(Default, Deserialize, JsonSchema)]
pub struct OpenSessionRequest {
    /// Options, which override the cluster's.
    pub properties: Option<BTreeMap<String, String>>,
}

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct OpenedSession {
    pub session_handle: String,
}

#[derive(Serialize, JsonSchema)]
pub struct GatewaySessions {
    pub sessions: Vec<GatewaySession>,
}

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct GatewaySession {
    pub session_handle: String,
    /// The caller who has opened it, as in the audit log.
    pub owner: String,
    /// In milliseconds since the Unix epoch.
    pub opened: u64,
    pub running_operations: usize,
}

#[derive(Serialize, JsonSchema)]
pub struct SessionOptions {
    /// Secrets are masked.
    pub properties: BTreeMap<String, String>,
}

#[derive(Serialize, JsonSchema)]
pub struct Acknowledgement {}

#[derive(Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct StatementRequest {
    pub statement: String,
    /// Milliseconds after which the statement is cancelled. 0 means never.
    pub execution_timeout: Option<u64>,
    /// Options for this statement's job alone.
    pub execution_config: Option<BTreeMap<String, String>>,
    /// Whether an `INSERT` of bounded input waits for its job. Flink has no such field.
    #[serde(default)]
    pub await_bounded: bool,
}

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct StartedOperation {
    pub operation_handle: String,
}

#[derive(Deserialize, JsonSchema)]
pub struct CompletionRequest {
    pub statement: String,
    /// The cursor, in UTF-16 code units from the start of the statement.
    pub position: usize,
}

#[derive(Serialize, JsonSchema)]
pub struct Completions {
    pub candidates: Vec<String>,
    /// A candidate replaces the text from here to the cursor. Flink does not have this field.
    pub start: usize,
}

#[derive(Serialize, JsonSchema)]
pub struct GatewayStatus {
    /// `RUNNING`, `FINISHED`, `CANCELED`, `TIMEOUT`, `ERROR` or `CLOSED`. A query is `FINISHED` once its rows
    /// can be fetched.
    pub status: &'static str,
}

#[derive(Default, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct GatewayResultPage {
    /// `NOT_READY`, `PAYLOAD` or `EOS`.
    pub result_type: &'static str,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next_result_uri: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub is_query_result: Option<bool>,
    #[serde(rename = "jobID", skip_serializing_if = "Option::is_none")]
    pub job_id: Option<String>,
    /// `SUCCESS` or `SUCCESS_WITH_CONTENT`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub result_kind: Option<&'static str>,
    /// The warnings of planning, on the first page. Flink does not have this field.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub warnings: Option<Vec<String>>,
    // Last, like `data` within it, so that encoded rows can be appended to the text.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub results: Option<GatewayRows>,
}

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct GatewayRows {
    pub columns: Vec<GatewayColumn>,
    pub row_format: RowFormat,
    /// Objects with a `kind`, such as `INSERT` or `UPDATE_BEFORE`, and the values in `fields`.
    pub data: Vec<Value>,
}

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct GatewayColumn {
    pub name: String,
    /// Flink's JSON of a type, with `type`, `nullable` and what else the type has.
    pub logical_type: Value,
    pub comment: Option<String>,
}
