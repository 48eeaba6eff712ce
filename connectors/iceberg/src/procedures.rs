//! Plans the jobs of `CALL catalog.system.name(..)`. The names and parameters are those of Iceberg's Spark
//! procedures.

use std::{collections::BTreeMap, str::FromStr};

use thalweg_connector_core::{
    Environment,
    error::{Error, Result},
    sink::PROCEDURE,
};
use thalweg_graph::table::{SinkDescriptor, TableDescriptor};
use thalweg_plan::external_catalog::{ParameterType, Procedure, ProcedureJob};

use crate::{
    compaction::Compaction,
    definition::describe,
    expiry::{Expiry, check_owns_files},
    pin::{HiddenOption, PinnedSnapshot},
    table::Table,
};

const REWRITE_DATA_FILES: &str = "rewrite_data_files";
const INPUT_FILES_MIN: usize = 5;

/// The procedures, with the parameters that follow the table's name.
pub const PROCEDURES: &[Procedure] = &[
    Procedure { name: REWRITE_DATA_FILES, parameters: &[("options", ParameterType::Map)] },
    Procedure {
        name: "expire_snapshots",
        parameters: &[("older_than", ParameterType::Timestamp), ("retain_last", ParameterType::Integer)],
    },
];

/// Returns the job of one of the [`PROCEDURES`].
pub async fn plan(
    env: &Environment,
    procedure: &str,
    descriptor: TableDescriptor,
    arguments: BTreeMap<String, String>,
) -> Result<ProcedureJob> {
    let (table, mut arguments) = (Table::load(env, &descriptor).await?, Arguments(arguments));
    table.check_writable()?;
    let pin = PinnedSnapshot::select(&table, &descriptor, None)?;
    let mut descriptor = describe(&table, pin.schema(&table)?, descriptor)?.descriptor;
    let mut source = None;
    if procedure == REWRITE_DATA_FILES {
        let metadata = table.metadata();
        let target_file_bytes =
            arguments.take::<std::num::NonZeroU64>("options.target-file-size-bytes", "a positive number")?;
        let compaction = Compaction {
            pin,
            spec_id: metadata.default_spec_id,
            target_file_bytes: target_file_bytes.map_or(metadata.target_file_bytes(), u64::from),
            input_files_min: arguments
                .take("options.min-input-files", "a number")?
                .unwrap_or(INPUT_FILES_MIN),
            rewrites_all: arguments.take("options.rewrite-all", "`true` or `false`")?.unwrap_or(false),
        };
        if !compaction.groups(metadata, &table.all_entries(pin.snapshot).await?).is_empty() {
            pin.set(&mut descriptor);
            compaction.set(&mut descriptor);
            source = Some(descriptor.clone());
        }
    } else {
        check_owns_files(&table)?;
        let retain_last =
            arguments.take::<std::num::NonZeroUsize>("retain_last", "a positive number")?.map(usize::from);
        Expiry { older_than_ms: arguments.take("older_than", "a time")?, retain_last }.set(&mut descriptor);
    }
    if let Some(name) = arguments.0.keys().next() {
        return Err(Error::InvalidOption(format!(
            "`{procedure}` has no option `{}`; it has `target-file-size-bytes`, `min-input-files` and `rewrite-all`",
            name.trim_start_matches("options.")
        )));
    }
    descriptor.options.insert(PROCEDURE.to_owned(), procedure.to_owned());
    Ok(ProcedureJob {
        source,
        sink: SinkDescriptor { table: descriptor, overwrite: false, static_partition: BTreeMap::new() },
    })
}

/// The arguments that no parameter has taken yet. A map's entries are named `parameter.key`.
struct Arguments(BTreeMap<String, String>);

impl Arguments {
    fn take<T: FromStr>(&mut self, name: &str, expected: &str) -> Result<Option<T>> {
        let parse = |text: String| {
            let name = name.trim_start_matches("options.");
            text.to_ascii_lowercase().parse().map_err(|_| {
                Error::InvalidOption(format!("`{name}` cannot be `{text}`: expected {expected}"))
            })
        };
        self.0.remove(name).map(parse).transpose()
    }
}
