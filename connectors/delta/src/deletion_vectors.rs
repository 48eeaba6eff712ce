//! Loads the deletion vector of a file in the task that reads the file.

use std::sync::Arc;

use async_trait::async_trait;
use delta_kernel::{
    Engine as _, KernelError,
    actions::deletion_vector::{DeletionVectorDescriptor, DeletionVectorStorageType},
};
use thalweg_connector_core::{
    error::{Error, Result},
    storage::{Location, file_name, parent, registry::FileSystems},
};
use thalweg_files::file_list::{DataFile, Deletes, LoadDeletes};
use url::Url;

use crate::{
    engine::{self, KernelEngine, ROOT},
    live_files::VACUUMED,
    uri,
};

/// Reads the deletion vectors of one table. A file's `deletes` is the JSON of its vector's descriptor.
pub struct DeletionVectors {
    pub file_systems: Arc<FileSystems>,
    pub table: Location,
}

#[async_trait]
impl LoadDeletes for DeletionVectors {
    async fn load(&self, file: &DataFile) -> Result<Deletes> {
        let malformed = |error: KernelError| unreadable(&file.url, error);
        let mut vector: DeletionVectorDescriptor =
            serde_json::from_str(file.deletes.as_deref().unwrap_or_default())
                .map_err(|error| malformed(error.into()))?;
        let root = Url::parse(ROOT).map_err(|error| malformed(error.into()))?;
        let mut folder = self.table.clone();
        // The file may be outside the table, as in a shallow clone. So it passes the allowlist, and the
        // kernel gets its directory as the root.
        if let Some(url) = vector.absolute_path(&root).map_err(malformed)? {
            let relative = url.as_str().strip_prefix(ROOT).unwrap_or(url.as_str());
            let Location { file_system, path } =
                self.file_systems.locate(&uri::resolve(&self.table, relative))?;
            vector.storage_type = DeletionVectorStorageType::PersistedAbsolute;
            vector.path_or_inline_dv = format!("{ROOT}{}", uri::encode(file_name(&path)));
            folder = Location { file_system, path: parent(&path).to_owned() };
        }
        let (url, cardinality) = (file.url.clone(), vector.cardinality);
        let read = move |engine: &KernelEngine| {
            vector.read(engine.storage_handler(), &root).map_err(|error| match error {
                KernelError::GenericError { .. } => error,
                other => engine::pass_through(unreadable(&url, other)),
            })
        };
        let positions = engine::run(&folder, read).await?;
        // An inline vector has no checksum.
        if i64::try_from(positions.len()) != Ok(cardinality) {
            let reason = format!("it has {} rows, but the log says {cardinality}", positions.len());
            return Err(malformed(KernelError::deletion_vector(reason)));
        }
        Ok(Deletes { positions: Arc::new(positions), filters: Vec::new() })
    }
}

fn unreadable(data_file: &str, error: KernelError) -> Error {
    let reason = match error {
        KernelError::FileNotFound(path) => format!("`{path}` {VACUUMED}"),
        KernelError::DeletionVector(reason) => reason.replace(ROOT, ""),
        other => other.to_string(),
    };
    Error::Invalid(format!("cannot read the deletion vector of `{data_file}`: {reason}"))
}
