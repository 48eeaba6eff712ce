//! Selects the snapshot and the schema that a statement reads, and carries such choices in a table's options.

use serde::{Deserialize, Serialize, de::DeserializeOwned};
use thalweg_connector_core::{
    error::{Error, Result},
    options::TableOptions,
};
use thalweg_graph::table::TableDescriptor;

use crate::{
    options::snapshot_option,
    spec::{metadata::MAIN, schema::Schema},
    table::Table,
};

/// A value that planning hands to tasks and to the commit, as JSON in a table option.
pub trait HiddenOption: Serialize + DeserializeOwned {
    const NAME: &'static str;

    fn of(descriptor: &TableDescriptor) -> Result<Option<Self>> {
        let parsed = descriptor.options.get(Self::NAME).map(|json| serde_json::from_str(json)).transpose();
        parsed.map_err(|error| Error::InvalidOption(format!("option `{}` is not valid: {error}", Self::NAME)))
    }

    fn set(&self, descriptor: &mut TableDescriptor) {
        let json = serde_json::to_string(self).expect("all keys are strings");
        descriptor.options.insert(Self::NAME.to_owned(), json);
    }
}

/// A snapshot, with the schema by which it is read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct PinnedSnapshot {
    /// `None` if the table was never written.
    pub snapshot: Option<i64>,
    /// Files with a higher sequence number were added after the snapshot.
    pub sequence: i64,
    pub schema_id: i32,
}

impl HiddenOption for PinnedSnapshot {
    const NAME: &'static str = "$snapshot";
}

impl PinnedSnapshot {
    /// Selects the snapshot at `time_ms`, or else the one that the options name, or else the current one.
    pub fn select(table: &Table, descriptor: &TableDescriptor, time_ms: Option<i64>) -> Result<Self> {
        let given = TableOptions(&descriptor.options);
        let number =
            |name: &str| given.value::<u64>(name).map(|number| i64::try_from(number).unwrap_or(i64::MAX));
        if let Some(time_ms) = time_ms {
            if let Some(name) = snapshot_option(descriptor) {
                return Err(Error::InvalidOption(format!(
                    "option `{name}` excludes `FOR SYSTEM_TIME AS OF`"
                )));
            }
            return Self::past(table, current_at(table, time_ms)?);
        }
        if let Some(pin) = Self::of(descriptor)? {
            return Ok(pin);
        }
        let id = number("snapshot-id").or(number("end-snapshot-id"));
        match (id, number("as-of-timestamp"), given.text("tag").or(given.text("end-tag"))) {
            (Some(id), ..) => Self::past(table, id),
            (_, Some(time_ms), _) => Self::past(table, current_at(table, time_ms)?),
            (.., Some(tag)) => Self::past(table, reference(table, "tag", tag)?),
            _ => Self::with_current_schema(table, head(table, given.text("branch"))?),
        }
    }

    fn with_current_schema(table: &Table, snapshot: Option<i64>) -> Result<Self> {
        let sequence =
            snapshot.map(|id| table.snapshot(id)).transpose()?.map_or(0, |found| found.sequence_number);
        Ok(Self { snapshot, sequence, schema_id: table.metadata().current_schema_id })
    }

    /// Time travel reads a snapshot with the schema that it was written with.
    fn past(table: &Table, id: i64) -> Result<Self> {
        let pin = Self::with_current_schema(table, Some(id))?;
        Ok(Self { schema_id: table.snapshot(id)?.schema_id.unwrap_or(pin.schema_id), ..pin })
    }

    /// Finds the schema in a version of the table that may be newer than the snapshot.
    pub fn schema<'a>(&self, table: &'a Table) -> Result<&'a Schema> {
        table.metadata().schema(self.schema_id).ok_or_else(|| {
            Error::Invalid(format!(
                "the Iceberg table `{}` no longer has schema {}",
                table.name, self.schema_id
            ))
        })
    }
}

/// Returns the newest snapshot of a branch, by default of the main one.
pub fn head(table: &Table, branch: Option<&str>) -> Result<Option<i64>> {
    match branch {
        None | Some(MAIN) => Ok(table.metadata().current_snapshot_id),
        Some(branch) => reference(table, "branch", branch).map(Some),
    }
}

/// Returns the snapshot of a `tag` or a `branch`.
pub fn reference(table: &Table, kind: &str, name: &str) -> Result<i64> {
    let found = table.metadata().refs.get(name).filter(|reference| reference.kind == kind);
    let missing = || Error::Invalid(format!("the Iceberg table `{}` has no {kind} `{name}`", table.name));
    found.map(|reference| reference.snapshot_id).ok_or_else(missing)
}

fn current_at(table: &Table, time_ms: i64) -> Result<i64> {
    let entry = table.metadata().snapshot_log.iter().rfind(|entry| entry.timestamp_ms <= time_ms);
    entry.map(|entry| entry.snapshot_id).ok_or_else(|| {
        let time = chrono::DateTime::from_timestamp_millis(time_ms)
            .map_or(time_ms.to_string(), |time| time.to_string());
        let name = &table.name;
        Error::Invalid(format!(
            "the Iceberg table `{name}` has no snapshot as old as {time}; it may have expired"
        ))
    })
}
