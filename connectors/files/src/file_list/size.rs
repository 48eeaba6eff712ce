//! Explains a failed read of a file whose size is not the one that the table's metadata records.

use thalweg_connector_core::{
    error::Error,
    storage::{Location, registry::FileSystems},
};

use super::description::DataFile;

/// Replaces `error` if it is about one of the `files`, and that file has another size.
pub(super) async fn explain_size(file_systems: &FileSystems, files: Vec<&DataFile>, error: Error) -> Error {
    let (Error::Io { path: url, .. } | Error::DamagedFile { path: url, .. }) = &error else { return error };
    let Ok(Location { file_system, path }) = file_systems.locate(url) else { return error };
    let Some(file) = files.into_iter().find(|file| file.url.ends_with(path.as_str())) else { return error };
    match file_system.status(&path).await {
        Ok(Some(status)) if status.bytes != file.bytes => Error::Invalid(format!(
            "`{}` has {} bytes, but the table lists it with {}, so it was replaced or cut; restore the file, or \
             add it to the table again",
            file.url, status.bytes, file.bytes
        )),
        _ => error,
    }
}
