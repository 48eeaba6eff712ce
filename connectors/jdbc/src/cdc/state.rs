//! What a checkpoint stores of a log's reader: the log's position, and the progress of each snapshot.

use std::{collections::BTreeMap, sync::Arc};

use serde::{Deserialize, Serialize};
use thalweg_connector_core::{
    committable,
    error::{Error, Result},
    source::SplitPosition,
};
use thalweg_graph::table::Committable;

use super::{
    backfill::AddedColumns, checksums::ColumnChecksums, snapshot::SnapshotProgress, tables::DeclaredTable,
};
use crate::driver::change_log::LogPosition;

/// The name of the only position. Its number is the version of the format.
const SPLIT: &str = "log-1";

/// The state between two transactions.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReaderState {
    pub log: LogPosition,
    /// By the id of the captured table.
    pub tables: Arc<BTreeMap<String, TableState>>,
    /// By the same id. Only PostgreSQL's tables have them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub checksums: BTreeMap<Arc<str>, Arc<ColumnChecksums>>,
}

/// The state of one table in the database, as one declared table reads it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TableState {
    /// The id of the declared table.
    pub declared: String,
    /// The columns of the key in `progress`.
    pub key: Vec<String>,
    pub progress: SnapshotProgress,
    #[serde(default, skip_serializing_if = "AddedColumns::is_unused")]
    pub added: AddedColumns,
    /// Whether `sync_database` no longer reads it, while its copy may still have its rows.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_gone: bool,
}

impl ReaderState {
    /// Warns of the tables that none of `declared` reads any more, and returns the states to keep of them.
    pub fn gone_tables(&self, declared: &[DeclaredTable]) -> BTreeMap<String, TableState> {
        let mut gone = BTreeMap::new();
        for (id, table) in self.tables.iter() {
            if declared.iter().any(|other| other.id == table.declared) {
                continue;
            }
            if !table.is_gone {
                let name = table.declared.rsplit_once(' ').map_or(table.declared.as_str(), |it| it.0);
                tracing::warn!("the job no longer reads table `{name}`");
            }
            if !table.added.is_unused() {
                gone.insert(id.clone(), TableState { is_gone: true, ..table.clone() });
            }
        }
        gone
    }

    pub fn encode(&self) -> Result<SplitPosition> {
        Ok(SplitPosition { split: SPLIT.to_owned(), position: committable::encode(self)?.0 })
    }

    /// Returns `None` if the checkpoint was taken before the log was open.
    pub fn decode(positions: &[SplitPosition]) -> Result<Option<Self>> {
        let Some(stored) = positions.first() else { return Ok(None) };
        match committable::decode(&Committable(stored.position.clone())) {
            Ok(state) if stored.split == SPLIT => Ok(Some(state)),
            _ => Err(Error::Invalid(format!(
                "the position of `{}` is not one of a database's log that this release reads; restore with the \
                 tables and the release that the job had",
                stored.split
            ))),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stored_position_is_still_read() {
        let stored = r#"{"log":{"server":"1","name":"binlog.000002","offset":7,"gtids":null,"tables":{"t":{"oid":0,"partitions":[],"columns":[{"name":"id","type_name":"int","collation":null}],"is_assumed":false}}},"tables":{"t":{"declared":"d","key":["id"],"progress":{"through":["5"]}}}}"#;
        let position = SplitPosition { split: "log-1".to_owned(), position: stored.into() };
        let state = ReaderState::decode(std::slice::from_ref(&position)).unwrap().unwrap();
        assert_eq!(state.tables["t"].progress, SnapshotProgress::Through(vec!["5".to_owned()]));
        assert_eq!(state.encode().unwrap(), position);
        assert!(ReaderState::decode(&[SplitPosition { split: "t".to_owned(), ..position }]).is_err());
    }
}
