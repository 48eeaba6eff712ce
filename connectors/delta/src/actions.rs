//! Builds the actions of a commit, in the JSON of the protocol.

use std::collections::BTreeMap;

use arrow::datatypes::DataType;
use serde_json::{Value, json};
use thalweg_formats::schema::children;
use uuid::Uuid;

use crate::{
    committable::{NewFile, NewFiles},
    live_files::LiveFile,
    schema::TableSchema,
    uri,
};

/// Describes a commit for the table's history. It must be the first action.
pub fn commit_info(now_ms: i64, in_commit_ms: Option<i64>, overwrites: bool, new: &[NewFiles]) -> Value {
    let added = NewFiles::outcome(new);
    let mut info = json!({
        "timestamp": now_ms,
        "operation": "WRITE",
        "operationParameters": {"mode": if overwrites { "Overwrite" } else { "Append" }},
        "operationMetrics": {
            "numFiles": added.files.to_string(),
            "numOutputRows": added.rows.to_string(),
            "numOutputBytes": added.bytes.to_string(),
        },
        "engineInfo": concat!("Thalweg/", env!("CARGO_PKG_VERSION")),
    });
    if let Some(in_commit_ms) = in_commit_ms {
        info["inCommitTimestamp"] = in_commit_ms.into();
    }
    json!({"commitInfo": info})
}

/// Creates a table, with the oldest protocol that has its types.
pub fn create(now_ms: i64, schema: &TableSchema) -> [Value; 2] {
    fn has_local_time(data_type: &DataType) -> bool {
        matches!(data_type, DataType::Timestamp(_, None))
            || children(data_type).iter().any(|part| has_local_time(part.data_type()))
    }
    let protocol = match schema.logical.fields().iter().any(|column| has_local_time(column.data_type())) {
        true => json!({
            "minReaderVersion": 3,
            "minWriterVersion": 7,
            "readerFeatures": ["timestampNtz"],
            "writerFeatures": ["appendOnly", "invariants", "timestampNtz"],
        }),
        false => json!({"minReaderVersion": 1, "minWriterVersion": 2}),
    };
    let metadata = json!({
        "id": Uuid::new_v4().to_string(),
        "format": {"provider": "parquet", "options": {}},
        "schemaString": json!(schema.delta.as_ref()).to_string(),
        "partitionColumns": schema.partition_keys(),
        "configuration": {},
        "createdTime": now_ms,
    });
    [json!({"protocol": protocol}), json!({"metaData": metadata})]
}

/// Records the newest version of each transaction id.
pub fn transactions(now_ms: i64, new: &[NewFiles]) -> impl Iterator<Item = Value> {
    let mut versions = BTreeMap::new();
    for NewFiles { transaction, .. } in new {
        let version = versions.entry(&transaction.app_id).or_insert(transaction.version);
        *version = transaction.version.max(*version);
    }
    versions
        .into_iter()
        .map(move |(id, version)| json!({"txn": {"appId": id, "version": version, "lastUpdated": now_ms}}))
}

/// Adds a file that a job has written.
pub fn add(file: &NewFile) -> Value {
    json!({"add": {
        "path": uri::encode(&file.path),
        "partitionValues": file.partition_values,
        "size": file.bytes,
        "modificationTime": file.modified_ms,
        "dataChange": true,
        "stats": file.statistics,
    }})
}

/// Removes a file. The log identifies a file by its path together with its deletion vector.
pub fn remove(now_ms: i64, file: &LiveFile) -> Value {
    json!({"remove": {
        "path": file.uri,
        "deletionVector": file.deletion_vector,
        "deletionTimestamp": now_ms,
        "dataChange": true,
        "extendedFileMetadata": true,
        "partitionValues": file.partition_values,
        "size": file.bytes,
    }})
}
